// Package account turns names of users and groups into numbers and back, as the host's other programs do.
//
// A static binary cannot load the modules of the name service switch, so package os/user knows only /etc/passwd and
// /etc/group there. For what these lack (LDAP, SSSD, winbind, systemd-homed) this package runs getent(1).
//
// The tools and the supervisor of a master call it; the master itself uses a Cache. A Database and a Cache each own
// their names, under one lock.
package account

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	defaultTimeout = 10 * time.Second // for each getent, which waits for a directory server
	keysPerProcess = 500
	exitNotFound   = 2 // getent's exit status if a key is unknown; it still prints the others
)

// ErrUnknown is the error for a name that the host does not know.
var ErrUnknown = errors.New("unknown on this host")

// Entry is a user or a group.
type Entry struct {
	Name string
	ID   uint32
	GID  uint32 // of a user: the primary group
}

// Database is the host's users or its groups. It caches the name of each ID forever, and also that an ID has none.
type Database struct {
	name    string // for getent
	noun    string // for messages
	byName  func(name string) (Entry, error)
	byID    func(id string) (Entry, error)
	timeout time.Duration

	mu     sync.Mutex
	names  map[uint32]string // "": the ID has no name
	failed bool              // getent did not answer: listings do not wait for it again
}

// Users returns the database passwd, with an empty cache.
func Users() *Database {
	with := func(find func(string) (*user.User, error)) func(string) (Entry, error) {
		return func(key string) (Entry, error) {
			u, err := find(key)
			if err != nil {
				return Entry{}, err
			}
			return newEntry(u.Username, u.Uid, u.Gid)
		}
	}
	return &Database{name: "passwd", noun: "user", byName: with(user.Lookup), byID: with(user.LookupId),
		timeout: defaultTimeout, names: map[uint32]string{}}
}

// Groups returns the database group, with an empty cache.
func Groups() *Database {
	with := func(find func(string) (*user.Group, error)) func(string) (Entry, error) {
		return func(key string) (Entry, error) {
			g, err := find(key)
			if err != nil {
				return Entry{}, err
			}
			return newEntry(g.Name, g.Gid, g.Gid)
		}
	}
	return &Database{name: "group", noun: "group", byName: with(user.LookupGroup), byID: with(user.LookupGroupId),
		timeout: defaultTimeout, names: map[uint32]string{}}
}

func newEntry(name, id, gid string) (Entry, error) {
	n, err := strconv.ParseUint(id, 10, 32)
	g, gidErr := strconv.ParseUint(gid, 10, 32)
	return Entry{Name: name, ID: uint32(n), GID: uint32(g)}, errors.Join(err, gidErr)
}

// Lookup finds the entry of a name, or else of a number.
func (d *Database) Lookup(name string) (Entry, error) {
	if e, err := d.byName(name); err == nil {
		return e, nil
	}
	var found []Entry
	if name != "" && name[0] != '-' { // getent would take a leading - for an option
		var err error
		if found, err = d.getent([]string{name}); err != nil {
			return Entry{}, fmt.Errorf("%s %q: %w", d.noun, name, err)
		}
	}
	if len(found) == 0 {
		return Entry{}, fmt.Errorf("%s %q is %w", d.noun, name, ErrUnknown)
	}
	return found[0], nil
}

// ID parses a name or a number as people type it. A number needs no entry. As for chown(1), a local name that looks
// like a number takes precedence.
func (d *Database) ID(text string) (uint32, error) {
	text = strings.TrimSpace(text)
	if id, err := strconv.ParseUint(text, 10, 32); !errors.Is(err, strconv.ErrSyntax) {
		if e, err := d.byName(text); err == nil {
			return e.ID, nil
		}
		if err != nil {
			return 0, fmt.Errorf("%s %s: the number is too large", d.noun, text)
		}
		return uint32(id), nil
	}
	e, err := d.Lookup(text)
	if err != nil {
		return 0, fmt.Errorf("%w; give the number instead", err)
	}
	return e.ID, nil
}

// Name is the name of a number, or the number if it has none.
func (d *Database) Name(id uint32) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.names[id]; !ok {
		d.fetch([]uint32{id})
	}
	if name := d.names[id]; name != "" {
		return name
	}
	return decimal(id)
}

// Prefetch looks up the numbers that a listing is about to ask Name for, with one process for hundreds of them.
func (d *Database) Prefetch(ids []uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fetch(ids)
}

// fetch looks up the names of ids, and caches them. mu is held.
func (d *Database) fetch(ids []uint32) {
	missing := map[string]bool{}
	for _, id := range ids {
		if _, ok := d.names[id]; ok {
			continue
		}
		d.names[id] = ""
		if e, err := d.byID(decimal(id)); err == nil {
			d.names[id] = e.Name
		} else {
			missing[decimal(id)] = true
		}
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(missing)), keysPerProcess) {
		if d.failed {
			return
		}
		found, err := d.getent(keys)
		d.failed = err != nil
		for _, e := range found {
			d.names[e.ID] = e.Name
		}
	}
}

func decimal(id uint32) string { return strconv.FormatUint(uint64(id), 10) }

// getent runs getent(1), and returns the entries of those keys that have one. If the program is missing it returns
// none: the host then has no other sources than its files.
func (d *Database) getent(keys []string) ([]Entry, error) {
	program, err := exec.LookPath("getent")
	if err != nil { // cron and mount(8) may leave no PATH
		if program, err = exec.LookPath("/usr/bin/getent"); err != nil {
			return nil, nil
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.timeout)
	defer cancel()
	c := exec.CommandContext(ctx, program, append([]string{d.name}, keys...)...)
	c.WaitDelay = time.Second
	out, err := c.Output()
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("'getent %s' did not answer within %v", d.name, d.timeout)
	case err != nil && c.ProcessState.ExitCode() != exitNotFound:
		return nil, fmt.Errorf("getent %s: %w", d.name, err)
	}
	var found []Entry
	for line := range strings.Lines(string(out)) {
		f := strings.SplitN(line, ":", 5) // NAME:PASSWORD:UID:GID:... or NAME:PASSWORD:GID:MEMBERS
		if len(f) < 4 {
			continue
		}
		gid := f[2]
		if d.name == "passwd" {
			gid = f[3]
		}
		if e, err := newEntry(f[0], f[2], gid); err == nil {
			found = append(found, e)
		}
	}
	return found, nil
}

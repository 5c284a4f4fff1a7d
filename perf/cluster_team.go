package perf

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// The hosts of a run talk through files, so they need no port, and any shared file system will do. The run's directory
// has the workloads' files, and a directory "team" with these:
//
//	host.RANK    made exclusively by each host, which appends a byte every beat
//	STEP.RANK    what a host brings to a step; host 0 gathers them
//	STEP         what all have brought, from host 0: the others wait for it
//	abort        why the run ends early
//	left.RANK    the host touches nothing any more, so that host 0 can remove it all
const (
	teamPoll = 5 * time.Millisecond
	teamBeat = 500 * time.Millisecond
	// teamGoodbye is how long host 0 waits for a silent host before it cleans up.
	teamGoodbye = 5 * time.Second
)

// team is one host's view of a run.
type team struct {
	top   string // the run's directory
	rank  int
	names []string // of all hosts; the number of one that has not introduced itself
	wait  time.Duration
	step  int

	stop    func() // ends the beats, and waits for that
	orphans bool   // host 0 is silent
}

func (t *team) file(name string, numbers ...int) string {
	for _, n := range numbers {
		name += "." + strconv.Itoa(n)
	}
	return filepath.Join(t.top, "team", name)
}

// joinTeam returns when all hosts have come. The context ends when any of them aborts the run.
func joinTeam(ctx context.Context, o ClusterOptions) (*team, context.Context, error) {
	t := &team{top: filepath.Join(o.Dir, "perf-cluster"+o.Run), wait: o.Wait, names: make([]string, o.Hosts)}
	for i := range t.names {
		t.names[i] = fmt.Sprint("host number ", i+1)
	}
	beats, err := t.takeRank(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	t.names[t.rank] = o.Name
	ctx = t.beat(ctx, beats)
	o.Progress(fmt.Sprintf("%s is host %d of %d", o.Name, t.rank+1, o.Hosts))
	all, err := t.exchange(ctx, share{Load: &o.ClusterLoad})
	for i := 0; err == nil && i < len(all); i++ {
		t.names[i] = all[i].Host
	}
	if err != nil {
		return nil, nil, t.leave(ctx, err)
	}
	return t, ctx, nil
}

// takeRank makes this host's file, with the first free rank unless a launcher has chosen one.
func (t *team) takeRank(ctx context.Context, o ClusterOptions) (*os.File, error) {
	if o.Rank == 0 {
		for _, dir := range []string{t.top, t.file("")} {
			if err := namedScratchDir(ctx, dir); err != nil {
				return nil, err
			}
		}
	}
	for t.rank = o.Rank; t.rank < o.Hosts; t.rank++ {
		revalidate(o.Dir)
		f, err := os.OpenFile(t.file("host", t.rank), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s is not the directory that the first host has: is the file system mounted here?", o.Dir)
		}
		if !errors.Is(err, fs.ErrExist) {
			return f, err
		}
	}
	return nil, fmt.Errorf("%d hosts are at work in %s already; if that run was killed, remove the directory", o.Hosts, t.top)
}

// revalidate makes a client of NFS forget that names in a directory were absent.
func revalidate(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = d.Close()
	}
}

// read returns nil for a file that is not there yet.
func (t *team) read(name string) ([]byte, error) {
	revalidate(t.file(""))
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// publish makes a file appear whole.
func (t *team) publish(name string, b []byte) error {
	draft := t.file("draft", t.rank)
	if err := os.WriteFile(draft, b, 0o644); err != nil {
		return err
	}
	return os.Rename(draft, name)
}

// beat shows the others that this host lives, and looks whether one has aborted.
func (t *team) beat(parent context.Context, f *os.File) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	stop, stopped := make(chan struct{}), make(chan struct{})
	t.stop = func() { close(stop); <-stopped; cancel(nil) }
	go func() {
		defer close(stopped)
		defer f.Close()
		for {
			if _, err := f.WriteString("."); err == nil {
				_ = f.Sync() // some file systems show the byte only then; if it fails, the others find this host silent
			}
			if why, _ := t.read(t.file("abort")); why != nil {
				cancel(abortedElsewhere(why))
			}
			select {
			case <-stop:
				return
			case <-time.After(teamBeat):
			}
		}
	}()
	return ctx
}

// abortedElsewhere has the name and the error of another host.
type abortedElsewhere string

func (e abortedElsewhere) Error() string { return string(e) }

// await waits for a file of another host, for as long as that beats.
func (t *team) await(ctx context.Context, rank int, name string, patience time.Duration) ([]byte, error) {
	beats, heard := 0, time.Now()
	for looked := heard; ; time.Sleep(teamPoll) {
		if b, err := t.read(name); b != nil || err != nil || ctx.Err() != nil {
			return b, cmp.Or(err, context.Cause(ctx))
		}
		if time.Since(looked) < teamBeat {
			continue
		}
		b, err := t.read(t.file("host", rank))
		switch looked = time.Now(); {
		case err != nil:
			return nil, err
		case len(b) != beats:
			beats, heard = len(b), looked
		case looked.Sub(heard) > patience && b == nil:
			return nil, fmt.Errorf("only %s came to %s within %v: start the same command on %d hosts that have this directory",
				strings.Join(t.names[:rank], ", "), filepath.Dir(t.top), patience, len(t.names))
		case looked.Sub(heard) > patience:
			t.orphans = rank == 0
			return nil, fmt.Errorf("%s has been silent for %v", t.names[rank], patience)
		}
	}
}

// exchange is a barrier at which each host brings its share and gets those of all, by rank.
func (t *team) exchange(ctx context.Context, own share) (all []share, err error) {
	t.step++
	own.Host = t.names[t.rank]
	if t.rank != 0 {
		b, err := json.Marshal(own)
		if err = cmp.Or(err, t.publish(t.file("step", t.step, t.rank), b)); err == nil {
			b, err = t.await(ctx, 0, t.file("step", t.step), t.wait)
		}
		if err == nil {
			err = json.Unmarshal(b, &all)
		}
		return all, err
	}
	all = make([]share, len(t.names))
	all[0] = own
	for rank := 1; rank < len(all); rank++ {
		b, err := t.await(ctx, rank, t.file("step", t.step, rank), t.wait)
		if err = cmp.Or(err, json.Unmarshal(b, &all[rank])); err != nil {
			return nil, err
		}
		if t.names[rank] = all[rank].Host; !reflect.DeepEqual(all[rank].Load, own.Load) {
			return nil, fmt.Errorf("%s and %s were started with different options", all[rank].Host, own.Host)
		}
	}
	b, err := json.Marshal(all)
	return all, cmp.Or(err, t.publish(t.file("step", t.step), b))
}

// leave ends this host's share with err, and returns the cause. Host 0 removes the run's directory.
func (t *team) leave(ctx context.Context, err error) error {
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	t.stop()
	if _, elsewhere := errors.AsType[abortedElsewhere](err); err != nil && !elsewhere {
		_ = t.publish(t.file("abort"), fmt.Appendf(nil, "%s: %v", t.names[t.rank], err)) // else they find it silent
	}
	if t.rank != 0 && !t.orphans {
		return cmp.Or(err, os.WriteFile(t.file("left", t.rank), []byte("."), 0o644))
	}
	for rank := 1; rank < len(t.names) && t.rank == 0; rank++ {
		if came, _ := t.read(t.file("host", rank)); came != nil {
			_, _ = t.await(context.WithoutCancel(ctx), rank, t.file("left", rank), teamGoodbye)
		}
	}
	over := t.top + "-" + rand.Text()[:8] // a host that comes just now must not make files while they are removed
	if moved := os.Rename(t.top, over); moved != nil {
		return cmp.Or(err, moved)
	}
	if os.RemoveAll(over) == nil {
		return err
	}
	time.Sleep(teamBeat) // for a call that was under way
	return cmp.Or(err, os.RemoveAll(over))
}

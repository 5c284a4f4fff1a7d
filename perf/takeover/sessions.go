package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// sessionsVariable makes this program the process that holds the sessions of --sessions; its value is the cluster key.
// They share one process: hundreds of them would leave the masters no processor.
const sessionsVariable = "TAKEOVER_SESSIONS"

const (
	filesPerDir = 500

	reuse = 10 * time.Second // less than the time after which a mount gives an idle capability back

	refreshLimit = 90 * time.Second

	warmedAtOnce = 32
	heapLimit    = 14 << 30
)

// startSessions opens the sessions on the client's host, and waits until they are warm. They end with that host.
func (b *bench) startSessions() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c := exec.Command(self, os.Args[1:]...)
	c.Env, c.Stderr = append(os.Environ(), sessionsVariable+"="+hex.EncodeToString(b.Key)), os.Stderr
	said, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	ask, err := c.StdinPipe()
	if err != nil {
		return err
	}
	if err := b.Hosts["client"].Start(c); err != nil {
		return err
	}
	refresh := func() error {
		_, err := fmt.Fprintln(ask)
		if err == nil {
			_, err = io.ReadFull(said, make([]byte, 1))
		}
		if err != nil {
			return fmt.Errorf("the further sessions have ended: %w", err)
		}
		return nil
	}
	b.refresh = func() error {
		late := time.AfterFunc(refreshLimit, func() { _ = said.Close() })
		if err := refresh(); late.Stop() {
			return err
		}
		return fmt.Errorf("the further sessions have not listed their files within %v; is the machine idle?", refreshLimit)
	}
	return refresh()
}

// holdSessions opens the sessions, and warms them. For each line of its input they use their caches again, and it
// answers with a line. In between they leave the processors to the masters, as they would on hosts of their own.
func holdSessions(key string) (err error) {
	cfg := client.Config{Credential: "/etc/varve/client.credential"}
	if *keyed {
		cfg = client.Config{Masters: []string{"mfsmaster:9421", "master1:9421", "master2:9421"}}
		if *what == single {
			cfg.Masters = cfg.Masters[1:2]
		}
		if cfg.Key, err = hex.DecodeString(key); err != nil {
			return err
		}
	}
	// To collect the heap of all sessions takes seconds. On a thousand hosts that would hold no failover up.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(heapLimit)
	var t tree
	if *sessions > 0 {
		if err := t.build(cfg); err != nil {
			return err
		}
	}
	var all errgroup.Group
	all.SetLimit(warmedAtOnce)
	clients, used := make([]*client.Client, *sessions), time.Now()
	for i := range clients {
		if time.Since(used) > reuse {
			err, used = errors.Join(all.Wait(), t.reuse(clients[:i])), time.Now()
		}
		if err != nil {
			return err
		}
		all.Go(func() (err error) {
			if clients[i], err = client.Connect(context.Background(), cfg); err != nil {
				return err
			}
			return t.warm(clients[i], i)
		})
	}
	if err := errors.Join(all.Wait(), t.reuse(clients)); err != nil {
		return err
	}
	time.Sleep(*rest)
	runtime.GC()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println() {
		if err := t.reuse(clients); err != nil {
			return err
		}
	}
	return nil
}

// reuse has sessions list the files that they keep using.
func (t *tree) reuse(clients []*client.Client) error {
	var all errgroup.Group
	all.SetLimit(warmedAtOnce)
	for _, c := range clients {
		all.Go(func() error { return list(c, t.dirs[:min(len(t.dirs), *inUse/filesPerDir)]) })
	}
	return all.Wait()
}

// tree is what the sessions use.
type tree struct{ dirs, files []inode.Ino }

func (t *tree) build(cfg client.Config) error {
	ctx := context.Background()
	intents, err := os.MkdirTemp("", "takeover-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(intents)
	cfg.Intents = intents + "/intents"
	c, err := client.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	create := func(parent inode.Ino, name string, what inode.Kind) (ino inode.Ino) {
		if err == nil {
			var n client.Node
			n, err = c.Make(ctx, wire.Make{Parent: parent, Name: name, What: what, Mode: 0o777})
			ino = n.Attr.Ino
		}
		return ino
	}
	top := create(c.Root(), "used", inode.Dir)
	for i := range *files {
		if i%filesPerDir == 0 {
			t.dirs = append(t.dirs, create(top, fmt.Sprint(len(t.dirs)), inode.Dir))
		}
		t.files = append(t.files, create(t.dirs[len(t.dirs)-1], fmt.Sprint(i), inode.File))
	}
	if err != nil {
		return err
	}
	return c.Close(ctx)
}

// warm has the session with a number list all files, and open and lock some.
func (t *tree) warm(c *client.Client, number int) error {
	ctx := context.Background()
	if err := list(c, t.dirs); err != nil {
		return err
	}
	for i := range min(*opened, len(t.files)) {
		f, err := c.OpenFile(ctx, t.files[(number**opened+i)%len(t.files)], syscall.O_RDONLY)
		for k := i; err == nil && k < *locked; k += *opened {
			at := 2 * uint64(number**locked+k) // so that no two join
			_, err = f.Lock(ctx, wire.Lock{Owner: 1, Type: wire.LockRead, Start: at, End: at})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func list(c *client.Client, dirs []inode.Ino) error {
	for _, ino := range dirs {
		d, err := c.OpenDir(context.Background(), ino)
		if err != nil {
			return err
		}
		d.KeepAtime()
		err = d.Read(context.Background(), 0, func(client.DirEntry) bool { return true })
		if _ = d.Close(); err != nil {
			return err
		}
	}
	return nil
}

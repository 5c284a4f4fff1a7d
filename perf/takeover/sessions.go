package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// sessionsVariable makes this program the process that holds the sessions of --sessions; its value is the cluster key.
// They share one process: hundreds of them would leave the masters no processor.
const sessionsVariable = "TAKEOVER_SESSIONS"

const (
	filesPerDir = 500

	// inUse is how many cached files all sessions together keep using: nearly all that the default of master.capabilities
	// allows before it has mounts give some back.
	inUse = 2_800_000
	reuse = 12 * time.Second // less than the time after which a mount gives an idle capability back

	heapLimit = 7 << 30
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
	if err := b.Hosts["client"].Start(c); err != nil {
		return err
	}
	if _, err := io.ReadFull(said, make([]byte, 1)); err != nil {
		return fmt.Errorf("the further sessions did not begin: %w", err)
	}
	return nil
}

// holdSessions opens the sessions, warms them, says so, and keeps them for ever.
func holdSessions(key string) (err error) {
	cfg := client.Config{Credential: "/etc/varve/client.credential"}
	if *keyed {
		cfg = client.Config{Masters: []string{"mfsmaster:9421", "master1:9421", "master2:9421"}}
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
	for i := range *sessions {
		c, err := client.Connect(context.Background(), cfg)
		if err == nil {
			err = t.warm(c, i)
		}
		if err != nil {
			return fmt.Errorf("session %d: %w", i, err)
		}
	}
	runtime.GC()
	fmt.Println()
	select {}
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

// warm has the session with a number list all files, and open and lock some. It then goes on listing as many as it may keep.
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
	kept := t.dirs[max(0, len(t.dirs) - inUse / *sessions / filesPerDir):]
	go func() {
		for range time.Tick(reuse) {
			if err := list(c, kept); err != nil {
				fmt.Fprintln(os.Stderr, "takeover:", err)
			}
		}
	}()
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

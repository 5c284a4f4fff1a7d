package client

import (
	"errors"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestOwnChangeAnsweredAfterTheLease: the capabilities are good again with the next Ping, and nothing revokes them for a
// change of the mount's own. So what they back must follow that change.
func TestOwnChangeAnsweredAfterTheLease(t *testing.T) {
	changes := map[string]func(c *Client, dir, file inode.Ino) error{
		"chmod": func(c *Client, _, file inode.Ino) error {
			_, err := c.SetAttr(bg, file, wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
			return err
		},
		"mkdir": func(c *Client, dir, _ inode.Ino) error {
			_, err := c.Make(bg, wire.Make{Parent: dir, Name: "new", What: inode.Dir, Mode: 0o755})
			return err
		},
		"link": func(c *Client, dir, file inode.Ino) error {
			_, err := c.Link(bg, file, dir, "new")
			return err
		},
		"remove": func(c *Client, dir, _ inode.Ino) error { return c.Remove(bg, dir, "old", false) },
		"rename": func(c *Client, dir, _ inode.Ino) error { return c.Rename(bg, dir, "old", dir, "new", 0) },
	}
	view := func(t *testing.T, c *Client, dir inode.Ino) (all [3]string) {
		t.Helper()
		a := attr(t, c, dir)
		all[2] = showAttr(&a)
		for i, name := range []string{"old", "new"} {
			n, err := c.Lookup(bg, dir, name)
			if all[i] = showAttr(&n.Attr); err != nil && !errors.Is(err, status.NotFound) {
				t.Fatal(err)
			}
		}
		return all
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cl := newLeased(t, 1, false, nil, time.Second)
			p := startProxy(t, cl.ClientAddr)
			c := cl.connect(func(c *Config) { c.Masters, c.Intents = []string{p.ln.Addr().String()}, "" })
			dir := mkdir(t, c, c.Root(), "d")
			f, err := createIn(c, dir, "old")
			noError(t, err)
			noError(t, f.Close())
			view(t, c, dir)

			p.late.Lock()
			done := make(chan error)
			go func() { done <- change(c, dir, f.Ino()) }()
			eventually(t, "the lease has run out", func() bool { return !c.ses.Alive() })
			p.late.Unlock()
			noError(t, <-done)
			eventually(t, "the lease is renewed", c.ses.Alive)
			if here, there := view(t, c, dir), view(t, cl.connect(nil), dir); here != there {
				t.Errorf("the mount shows\n%q\nand another\n%q", here, there)
			}
		})
	}
}

// An answer that comes after the lease has the master's size, which lacks what the mount has written since.
func TestOwnWriteIsSeenAfterTheLease(t *testing.T) {
	t.Parallel()
	cl := newLeased(t, 1, false, nil, time.Second)
	p := startProxy(t, cl.ClientAddr)
	c := cl.connect(func(c *Config) { c.Masters, c.Intents = []string{p.ln.Addr().String()}, "" })
	f, err := createIn(c, c.Root(), "old")
	noError(t, err)
	defer f.Close()
	_, err = f.WriteAt(bg, []byte("dirty"), 0, WriteFlags{})
	noError(t, err)

	p.late.Lock()
	var linked Node
	done := make(chan error)
	go func() {
		var err error
		linked, err = c.Link(bg, f.Ino(), c.Root(), "new")
		done <- err
	}()
	eventually(t, "the lease has run out", func() bool { return !c.ses.Alive() })
	p.late.Unlock()
	if noError(t, <-done); linked.Attr.Size != 5 || linked.Attr.Nlink != 2 {
		t.Errorf("the link has %s", showAttr(&linked.Attr))
	}
}

package client

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A mount is cut off, and another one changes its files. It reports a loss for exactly those with an unsynced write.
func TestSyncedWriterLosesNothing(t *testing.T) {
	t.Parallel()
	cl := newLeased(t, 2, false, nil, time.Second)
	b := cl.connect(func(c *Config) { c.Intents = "" })
	a, p := noting(t, cl)
	set := func(g *File, m wire.SetAttr) {
		_, err := g.SetAttr(bg, m)
		noError(t, err)
	}
	cases := []struct {
		name, want string
		change     func(g *File)
		synced     *File
		unsynced   *File
	}{
		{name: "extended", want: "mine too", change: func(g *File) { writeSynced(t, g, []byte(" too"), 4) }},
		{name: "overwritten", want: "nine", change: func(g *File) { writeSynced(t, g, []byte("n"), 0) }},
		{name: "emptied", change: func(g *File) { set(g, wire.SetAttr{Valid: wire.SetSize}) }},
		{name: "backdated", want: "mine", change: func(g *File) { set(g, wire.SetAttr{Valid: wire.SetMtime, Mtime: 1}) }},
		{name: "immutable", want: "mine", change: func(g *File) { setExtra(t, b, g.Ino(), inode.Immutable, 0) }},
	}
	prepare := func(name string) *File {
		f := create(t, a, name)
		t.Cleanup(func() { _ = f.Close() })
		rewrite(t, a, f, []byte("mi"))
		rewrite(t, a, f, []byte("mine"))
		return f
	}
	for i := range cases {
		c := &cases[i]
		c.synced, c.unsynced = prepare(c.name), prepare(c.name+", unsynced")
		write(t, c.unsynced, make([]byte, 128<<10), 0) // too much to be sent ahead of the next sync
	}
	p.part(true)
	for _, c := range cases {
		for _, name := range []string{c.name, c.name + ", unsynced"} {
			g := open(t, b, name)
			c.change(g)
			noError(t, g.Close())
		}
	}
	p.heal()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			for range 2 { // before the mount has asked for W again, and after
				if got := read(t, c.synced, 0, 20); string(got) != c.want {
					t.Errorf("the file has %q, want %q", got, c.want)
				}
				noError(t, c.synced.Sync(bg, false))
			}
			if c.unsynced.Sync(bg, false) == nil {
				t.Error("the loss of an unsynced write is not reported")
			}
		})
	}
}

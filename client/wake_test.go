package client

import (
	"syscall"
	"testing"

	"github.com/varvefs/varve/wire"
)

// When a host has slept for longer than the lease, its kernel forgets all that it was told: its own clock for
// names and attributes stood still meanwhile.
func TestWake(t *testing.T) {
	k := &slowKernel{}
	a := startCluster(t, 1, false).connect(func(c *Config) { c.Notify = k })
	d := mkdir(t, a, a.Root(), "d")
	_, f, err := a.Create(bg, wire.Make{Parent: d, Name: "x", Mode: 0o644}, syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write(t, f, []byte("12345"), 0)
	if n, err := a.Lookup(bg, d, "x"); err != nil || n.EntryTTL <= 0 {
		t.Fatalf("%+v, %v", n, err)
	}
	sessionOwner{a}.Woke(false)
	sessionOwner{a}.lapsed()
	eventually(t, "the kernel forgets names, attributes and bytes", func() bool {
		return k.entries.Load() > 0 && k.attrs.Load() > 0 && k.data.Load() > 0
	})
}

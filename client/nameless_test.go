package client

import (
	"bytes"
	"syscall"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// namelessLineage is a mount that can make a file without a name in the root at once. Without an intent log it is as with
// dirsync.
func namelessLineage(t *testing.T, c *cluster, intents bool) *lineage {
	l := c.lineage(t, func(cfg *Config) {
		if !intents {
			cfg.Intents = ""
		}
	})
	attr(t, l.Client, l.Root())
	eventually(t, "inode numbers are reserved", func() bool { _, ok := l.async.number(); return ok })
	return l
}

func makeNameless(t *testing.T, c *Client) *File {
	t.Helper()
	_, f, err := c.Create(bg, wire.Make{Parent: c.Root(), Mode: 0o600}, syscall.O_RDWR)
	noError(t, err)
	return f
}

func TestNamelessWaitsOnlyForItsLink(t *testing.T) {
	c := startLongLeased(t, 1)
	l := namelessLineage(t, c, false)
	l.proxy.late.Lock() // a call that waits for the master never returns
	f := makeNameless(t, l.Client)
	_, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetMode, Mode: 0o640})
	write(t, f, freshBytes, 0)
	noError(t, err, l.SetXattr(bg, f.Ino(), "user.a", []byte("value"), 0, false))
	_, err = f.SetAttr(bg, wire.SetAttr{Valid: wire.SetUid | wire.SetMtime, Uid: 7, Mtime: 1e9})
	noError(t, err)
	l.proxy.late.Unlock()
	_, err = l.Link(bg, f.Ino(), l.Root(), "f")
	noError(t, err)
	if a := atMaster(t, l.Client, l.Root(), "f").Attr; a.Mode != 0o640 || a.Uid != 7 || a.Mtime != 1e9 || a.Size != uint64(len(freshBytes)) {
		t.Errorf("the master has %+v", a)
	}
	early := l.met.early.Get()
	if noError(t, l.SetXattr(bg, f.Ino(), "user.b", nil, 0, false)); l.met.early.Get() != early {
		t.Error("a change of the named file is async without an intent log")
	}
	l.restart(&f)
	if value, err := l.GetXattr(bg, f.Ino(), "user.a"); string(value) != "value" || !bytes.Equal(read(t, f, 0, 9000), freshBytes) {
		t.Errorf("after a crash the bytes differ, or the attribute: %q, %v", value, err)
	}
	noError(t, f.Sync(bg, false), f.Close())
}

// After a crash a file gets its first name with all its changes, or not at all.
func TestNamelessAfterACrash(t *testing.T) {
	c := startLongLeased(t, 1)
	changes := map[string]func(*lineage, *File) *File{
		"creation": func(l *lineage, f *File) *File {
			noError(t, f.Close())
			return makeNameless(t, l.Client)
		},
		"mode": func(_ *lineage, f *File) *File {
			_, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetMode, Mode: 0o640})
			noError(t, err)
			return f
		},
		"attribute": func(l *lineage, f *File) *File {
			noError(t, l.SetXattr(bg, f.Ino(), "user.a", nil, 0, false))
			return f
		},
	}
	for what, change := range changes {
		for _, end := range []string{"crash", "crash with an intent log", "reload"} {
			l := namelessLineage(t, c, end == "crash with an intent log")
			f := makeNameless(t, l.Client)
			noError(t, f.Sync(bg, false))
			l.proxy.mute.Store(end != "reload")
			f = change(l, f)
			want := attr(t, l.Client, f.Ino())
			if end == "reload" {
				l.upgrade(&f)
			} else {
				l.restart(&f)
			}
			got, err := l.Link(bg, f.Ino(), l.Root(), what+end)
			if end == "crash" {
				_, again := l.Link(bg, f.Ino(), l.Root(), what+end)
				wantError(t, ErrWritesLost, err, again)
			} else if err != nil || got.Attr.Mode != want.Mode || (got.Attr.Flags^want.Flags)&inode.HasXattr != 0 {
				t.Errorf("%s, %s: %+v, %v; want %+v", what, end, got.Attr, err, want)
			}
			noError(t, f.Close(), l.Close(bg))
		}
	}
}

func TestRefusedCreationFailsTheLink(t *testing.T) {
	l := namelessLineage(t, startLongLeased(t, 1), false)
	l.async.mu.Lock()
	l.async.numbers.left[0] += 1 << 20 // which the master has not reserved
	l.async.mu.Unlock()
	f := makeNameless(t, l.Client)
	_, err := l.Link(bg, f.Ino(), l.Root(), "f")
	if wantError(t, ErrWritesLost, err); f.FlushDurable(bg) == nil || f.Sync(bg, false) == nil {
		t.Error("close or fsync succeeds")
	}
	noError(t, f.Close())
}

// Programs fall back to another directory if the open fails, so it must not succeed where the master will refuse.
func TestNamelessInAMirrorWaitsForTheMaster(t *testing.T) {
	l := namelessLineage(t, startLongLeased(t, 1), false)
	root := l.table.get(l.Root())
	defer root.unpin()
	root.mu.Lock()
	root.attr.Flags |= inode.MirrorRoot
	root.mu.Unlock()
	early := l.met.early.Get()
	if noError(t, makeNameless(t, l.Client).Close()); l.met.early.Get() != early {
		t.Error("the creation is async")
	}
}

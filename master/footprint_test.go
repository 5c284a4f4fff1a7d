package master

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func xattrOfSize(ino inode.Ino, name string, size int) *wire.SetXattr {
	return &wire.SetXattr{Ino: ino, Name: name, Value: make([]byte, size-inode.XattrSize(len(name), 0))}
}

func TestAttributesAndLinksCountAsInodes(t *testing.T) {
	const unit = inode.XattrBytesPerInode
	a := newTwoSides(t, nil).keyed
	d, outside := a.mkdir(inode.Root, "d").Ino, a.mkdir(inode.Root, "outside").Ino
	f, sub := a.mkfile(d, "f").Ino, a.mkdir(d, "sub").Ino
	a.limit(d, map[string]int64{"inodes": 5})
	a.fails(xattrOfSize(f, "user.a", 4*unit), status.QuotaExceeded)
	a.must(xattrOfSize(f, "user.a", 2*unit), nil)
	if used := a.limit(d, nil).Used["inodes"]; used != 4 {
		t.Fatalf("%d inodes are used", used)
	}
	a.must(xattrOfSize(outside, "user.a", 2*unit), nil)
	for name, source := range map[string]inode.Ino{"clone": f, "sub": outside} {
		args := wire.CopyArgs{Source: uint64(source), Parent: uint64(d), Name: name, Replace: true, Time: int64(source)}
		a.fails(asking(wire.AskCopyTree, args), status.QuotaExceeded)
	}
	a.fails(&wire.Rename{Parent: inode.Root, Name: "outside", NewParent: d, NewName: "in"}, status.QuotaExceeded)
	for i := range 2*inode.LinksPerInode - 2 {
		a.must(&wire.Link{Ino: f, Parent: d, Name: fmt.Sprint(i)}, nil)
	}
	a.fails(&wire.Link{Ino: f, Parent: d, Name: "more"}, status.QuotaExceeded)
	a.must(xattrOfSize(sub, "user.a", unit-1), nil)
	a.must(&wire.RemoveXattr{Ino: f, Name: "user.a"}, nil)
	a.must(&wire.Link{Ino: f, Parent: d, Name: "more"}, nil)
}

// What an earlier version has logged beyond the limits of a file can be read, replaced and removed.
func TestAttributesFromBeforeTheLimits(t *testing.T) {
	x := newTwoSides(t, nil)
	a, f := x.guest(t, wire.CredentialArgs{}), x.own.file
	onLoop(x.m, func(l *loop) {
		for i := range 300 {
			l.log1(&state.SetXattr{Ino: f, Name: fmt.Sprint("user.", i), Value: make([]byte, 1000)}, nil)
		}
	})
	a.must(&wire.RemoveXattr{Ino: f, Name: "user.0"}, nil)
	a.must(&wire.GetXattr{Ino: f, Name: "user.299"}, nil)
	a.must(&wire.SetXattr{Ino: f, Name: "user.1", Value: make([]byte, 1000)}, nil)
	a.fails(&wire.SetXattr{Ino: f, Name: "user.1", Value: make([]byte, 1001)}, status.NoSpace)
	a.fails(&wire.SetXattr{Ino: f, Name: "user.0"}, status.NoSpace)
	x.keyed.must(&wire.SetXattr{Ino: f, Name: "user.0"}, nil)
}

func TestWhatOldMountsAcknowledgeIsNotRefused(t *testing.T) {
	x := newTwoSides(t, nil)
	old := dialMountWithout(t, x.m, wire.Footprints)
	old.must(&wire.SessionOpen{}, &old.session)
	x.keyed.limit(x.own.dir, map[string]int64{"inodes": 1})
	for i := range inode.LinksPerInode {
		old.must(&wire.Link{Ino: x.own.file, Parent: x.own.dir, Name: fmt.Sprint(i)}, nil)
	}
	old.must(&wire.SetXattr{Ino: x.own.file, Name: "user.1", Value: make([]byte, 8<<10)}, nil)
	old.fails(&wire.SetXattr{Ino: x.own.file, Name: "user.2", Value: make([]byte, 8<<10+1)}, status.QuotaExceeded)
}

func TestRefusalsNameTheirLimit(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, f := x.guest(t, wire.CredentialArgs{}), x.keyed.mkfile(x.own.dir, "full").Ino
	for i := range 256 {
		x.keyed.must(&wire.SetXattr{Ino: f, Name: fmt.Sprintf("user.%0250d", i)}, nil)
	}
	for end, err := range map[string]error{
		"64 KiB; remove some":      x.keyed.call(&wire.SetXattr{Ino: f, Name: "user.a"}, nil),
		"together; remove some":    guest.call(&wire.SetXattr{Ino: f, Name: "user.a"}, nil),
		"numbers; use those first": guest.call(&wire.Reserve{Count: state.MaxReserved + 1}, nil),
	} {
		if !strings.HasSuffix(fmt.Sprint(err), end) {
			t.Errorf("%v, want ...%s", err, end)
		}
	}
}

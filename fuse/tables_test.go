package fuse

import (
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func TestSetAttrTranslation(t *testing.T) {
	var in gofuse.SetAttrIn
	in.Valid = gofuse.FATTR_MODE | gofuse.FATTR_ATIME | gofuse.FATTR_ATIME_NOW | gofuse.FATTR_MTIME | gofuse.FATTR_SIZE | gofuse.FATTR_KILL_SUIDGID | gofuse.FATTR_FH
	in.Mode, in.Size, in.Mtime, in.Mtimensec = 0o104755, 12, 7, 8
	got := setAttr(&in)
	if want := uint32(wire.SetMode | wire.SetAtimeNow | wire.SetMtime | wire.SetSize | wire.SetKill); got.Valid != want {
		t.Errorf("valid %#x, want %#x", got.Valid, want)
	}
	if got.Mode != 0o4755 || got.Size != 12 || got.Mtime != 7e9+8 {
		t.Errorf("translated to %+v", got)
	}
}

func TestXattrNames(t *testing.T) {
	for name, want := range map[string]gofuse.Status{
		"user.a": gofuse.OK, "security.capability": gofuse.OK, "trusted.x": gofuse.OK,
		"system.posix_acl_access": gofuse.OK, "system.posix_acl_default": gofuse.OK,
		"user.": gofuse.EINVAL, "user": gofuse.EINVAL, "system.nfs4_acl": notSupported, "plain": notSupported, "": notSupported,
	} {
		if got := checkXattrName(name); got != want {
			t.Errorf("%q: %v, want %v", name, got, want)
		}
	}
}

func TestMayOpen(t *testing.T) {
	a := inode.Attr{Kind: inode.File, Mode: 0o640, Uid: 10, Gid: 20}
	f := func(uid, flags uint32, want bool) {
		t.Helper()
		if got := mayOpen(&a, uid, flags); got != want {
			t.Errorf("uid %d flags %#o mode %o: %v", uid, flags, a.Mode, got)
		}
	}
	const rdonly, wronly, rdwr, trunc = 0, 1, 2, 0o1000
	f(0, rdwr, true)
	f(10, rdwr, true)
	f(11, rdonly, false) // the group may, others may not: for the kernel to decide
	a.Mode = 0o644
	f(11, rdonly, true)
	f(11, rdonly|trunc, false)
	f(11, wronly, false)
	a.Flags = inode.HasACL
	f(11, rdonly, false)
	a.Kind = inode.Symlink
	f(0, rdonly, false)
}

// TestHandles: a RELEASE that is repeated must not close the next file in the same slot.
func TestHandles(t *testing.T) {
	store, _ := state.Open(nil)
	tab := handles{saved: store.Handles}
	a, b := new(handle), new(handle)
	fa, fb := tab.add(a), tab.add(b)
	if fa == 0 || fa == fb || tab.get(fa) != a || tab.get(fb) != b || tab.get(0) != nil || tab.get(99) != nil {
		t.Fatal("handles get mixed up")
	}
	if tab.file(fa) != nil {
		t.Error("a handle without a file is taken for a file")
	}
	if tab.remove(a); tab.add(new(handle)) == fa || tab.get(fa) != nil {
		t.Error("a removed handle is still there")
	}
	if tab.len() != 2 || len(tab.all()) != 2 || len(tab.table()) != 3 || tab.table()[2].Load() != nil {
		t.Errorf("%d handles in %d slots instead of 2", tab.len(), len(tab.table()))
	}
}

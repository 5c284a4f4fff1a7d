package writeback

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// syncedAttr is a file after syncedFile, and laterAttr after a write of another mount.
var syncedAttr, laterAttr = inode.Attr{Size: 100, Mtime: 5, Ctime: 5}, inode.Attr{Size: 7, Mtime: 9, Ctime: 9}

func syncedFile(t *testing.T) *File {
	f, w := leased(100)
	f.Base(0, 3)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	f.Secure(f.Changes())
	return f
}

func TestOnlySecuredFilesAreSuperseded(t *testing.T) {
	commit := func(f *File, err error) {
		m := &wire.CommitFile{Size: 100, Mtime: 5}
		f.Compose(2, CommitNews, false, m)
		f.Committed(2, m, err)
	}
	for name, c := range map[string]struct {
		then func(*File)
		want bool
	}{
		"nothing":               {func(*File) {}, true},
		"a refused Commit":      {func(f *File) { commit(f, status.NoLease) }, true},
		"a committed size":      {func(f *File) { f.Changed(2, true); commit(f, nil); commit(f, status.NoLease) }, true},
		"a refused size":        {func(f *File) { f.Changed(2, true); commit(f, status.NoLease) }, false},
		"a size":                {func(f *File) { f.Changed(2, true) }, false},
		"a write":               {func(f *File) { f.Write(2, 0, []byte{1}, false); commit(f, nil) }, false},
		"a mode, and fdatasync": {func(f *File) { f.Set(2, wire.SetMode, false, 1); f.Secure(f.Changes()) }, false},
		"a time, and fdatasync": {func(f *File) { f.Set(2, 0, false, 1); f.Secure(f.Changes()) }, false},
	} {
		f := syncedFile(t)
		c.then(f)
		f.LostW()
		if got := f.Supersede(&syncedAttr, &laterAttr); got != c.want || f.Pending() == got || f.errs > 0 {
			t.Errorf("after %s: superseded %v, pending %v, %d failures", name, got, f.Pending(), f.errs)
		}
	}
}

// A master that lacks what was synced is not taken for another writer.
func TestLossOfSyncedWritesIsReported(t *testing.T) {
	for name, master := range map[string]inode.Attr{
		"no note":       {Mtime: 3, Ctime: 9},
		"an older note": {Size: 50, Mtime: 4, Ctime: 9},
		"a backup":      {Size: 100, Mtime: 2, Ctime: 2},
	} {
		f := syncedFile(t)
		f.LostW()
		if f.Resign(&syncedAttr, &master) || f.RegainedW(master.Size, master.Mtime, true) || f.errs == 0 {
			t.Errorf("the master has %s, and no loss is reported", name)
		}
	}
}

func TestLostLockSparesSyncedWrites(t *testing.T) {
	f := syncedFile(t)
	f.LostW()
	if f.LostLock(); !f.RegainedW(100, 5, true) {
		t.Error("what was synced is reported as lost")
	}
}

package posix_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
)

// Under the flag noowner, a chown to the owners that the user sees changes nothing, even right after the flag is
// cleared.
func TestChownUnderNoOwner(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	path, other := filepath.Join(c.Mount(t), "file"), c.Client(t)
	f := open(t, path, os.O_RDONLY|os.O_CREATE)
	must(t, f.Chown(1000, 1000))
	n, err := other.Lookup(t.Context(), inode.Root, "file")
	must(t, err)
	look := func() error { return unix.Fstat(int(f.Fd()), new(unix.Stat_t)) }
	for _, cleared := range []inode.Extra{0, inode.NoOwner} {
		must(t, other.SetExtra(t.Context(), n.Attr.Ino, inode.NoOwner, 0))
		must(t, as(1000, 3000, look))
		// The real owner, to whom the file shows the caller's own group.
		must(t, as(1000, 3000, func() error { return f.Chown(1000, 3000) }))
		must(t, as(2000, 2000, look))
		must(t, other.SetExtra(t.Context(), n.Attr.Ino, 0, cleared))
		if err := as(2000, 2000, func() error { return f.Chown(2000, 2000) }); cleared == 0 {
			must(t, err)
		} else {
			wantDenied(t, "without the flag", err)
		}
		want(t, "the owner", stat(t, path).Uid, 1000)
		want(t, "the group", stat(t, path).Gid, 1000)
	}
}

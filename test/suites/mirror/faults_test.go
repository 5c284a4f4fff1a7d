package mirror

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/wire"
)

type fault = func(*delta.Record, *delta.Extent)

func ofRecord(op delta.Op, name string, edit func(*delta.Record)) fault {
	return func(r *delta.Record, _ *delta.Extent) {
		if r.Op == op && r.Name == name {
			edit(r)
		}
	}
}

func ofExtent(hole bool, with []byte) fault {
	return func(_ *delta.Record, e *delta.Extent) {
		if id, off := e.ID, e.Off; e.Len > 0 && hole == (e.Encoding == delta.Hole) {
			*e = zip.Pack(with)
			e.ID, e.Off = id, off
		}
	}
}

// block returns a block of data that depends on fill. All these blocks have the same CRC32C.
func block(fill byte) []byte {
	b := bytes.Repeat([]byte{fill}, chunk.Block-4)
	return binary.LittleEndian.AppendUint32(b, chunk.Sum(b))
}

// faults are what a sender or receiver could do wrong without a checksum noticing, and the path that is then wrong.
var faults = map[string]struct {
	path string
	do   fault
}{
	"none":                 {"", func(*delta.Record, *delta.Extent) {}},
	"a block is not sent":  {"file", ofExtent(false, nil)},
	"other bytes":          {"file", ofExtent(false, block(3))},
	"a hole is not sent":   {"file", ofExtent(true, nil)},
	"a name stays":         {"gone", ofRecord(delta.Remove, "gone", func(r *delta.Record) { r.Name = "moved" })},
	"a name is recoded":    {"\xff", ofRecord(delta.Link, "\xff", func(r *delta.Record) { r.Name = "\ufffd" })},
	"a link to its twin":   {"twin2", ofRecord(delta.Bind, "twin1", func(r *delta.Record) { r.Name = "twin2" })},
	"another target":       {"symlink", ofRecord(delta.Make, "symlink", func(r *delta.Record) { r.Value = "y" })},
	"another device":       {"device", ofRecord(delta.Make, "device", func(r *delta.Record) { r.Rdev++ })},
	"an attribute is cut":  {"file", ofRecord(delta.Xattr, "trusted.a", func(r *delta.Record) { r.Value = "" })},
	"an ACL is not set":    {"file", ofRecord(delta.Xattr, inode.XattrAccess, func(r *delta.Record) { r.Name = "user.acl" })},
	"suid is dropped":      {"file", ofRecord(delta.Set, "", func(r *delta.Record) { r.Attr.Mode &= 0o777 })},
	"another owner":        {"file", ofRecord(delta.Set, "", func(r *delta.Record) { r.Attr.Uid++ })},
	"another flag":         {"file", ofRecord(delta.Set, "", func(r *delta.Record) { r.Attr.Extra |= inode.Undeletable })},
	"an mtime is rounded":  {"file", ofRecord(delta.Set, "", func(r *delta.Record) { r.Attr.Mtime-- })},
	"a btime is not moved": {"file", ofRecord(delta.Set, "", func(r *delta.Record) { r.Attr.Btime = r.Attr.Ctime })},
}

func TestVerifyFindsFaults(t *testing.T) {
	t.Parallel()
	top := newSite(t)
	from := top.mkdir(t, "source")
	at := func(name string) string { return from.path + "/" + name }
	for _, name := range []string{"file", "gone", "moved", "twin1", "twin2"} {
		check(t, os.WriteFile(at(name), bytes.Repeat(block(1), 8), 0o644))
	}
	base := from.snap(t, "base")
	f, err := os.OpenFile(at("file"), os.O_RDWR, 0)
	check(t, err)
	_, err = f.Write(block(2))
	check(t, err, unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 8192, 8192), f.Close(),
		unix.Setxattr(at("file"), "trusted.a", []byte("v"), 0), unix.Setxattr(at("file"), inode.XattrAccess, someACL, 0),
		unix.Chmod(at("file"), 0o4750), os.Remove(at("gone")), os.Rename(at("moved"), at("\xff")), os.Link(at("twin1"), at("link")),
		os.Symlink("x", at("symlink")), unix.Mknod(at("device"), unix.S_IFCHR, 60<<8))
	snap := from.snap(t, "next")

	for name, fault := range faults {
		to, ctx := top.mkdir(t, name), t.Context()
		err := cmp.Or(receive.Set(ctx, to.Dir, wire.MirrorSettings{}),
			transfer{Snap: base}.run(ctx, from.Dir, to.Dir, faults["none"].do),
			transfer{Base: base, Snap: snap}.run(ctx, from.Dir, to.Dir, fault.do))
		if err != nil {
			t.Fatal(name, ": ", err)
		}
		var found []string
		_, err = verify.Compare(ctx, from.in(snap), to.in(to.newest(t)), verify.Options{Sample: 1},
			func(d verify.Difference) { found = append(found, d.Path) })
		if err != nil || !slices.Contains(found, fault.path) && (fault.path != "" || len(found) > 0) {
			t.Errorf("%s: verify finds %q, %v", name, found, err)
		}
	}
}

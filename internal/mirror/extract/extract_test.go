package extract

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/delta/zip"
)

type script []delta.Record

func named(op delta.Op, id, dir delta.ID, name string) script {
	return script{{Op: op, ID: id, Dir: dir, Name: name, Kind: inode.File}}
}

func set(id delta.ID) delta.Record {
	return delta.Record{Op: delta.Set, ID: id, Size: 4, Attr: delta.Attr{Mode: 0o750, Mtime: 7e9}}
}

func made(id, dir delta.ID, name string, kind inode.Kind, target string) script {
	r := delta.Record{Op: delta.Make, ID: id, Dir: dir, Name: name, Kind: kind, Value: target}
	if kind == inode.File {
		return script{r, {Op: delta.Chunk, ID: id, Size: 4}, set(id)}
	}
	return script{r, set(id)}
}

// play gives each chunk two bytes.
func (s script) play(sink delta.Sink) (err error) {
	for _, r := range s {
		if err = cmp.Or(err, sink.Record(r)); r.Op == delta.Chunk {
			e := zip.Pack([]byte("ab"))
			e.ID, e.Off = r.ID, 1
			err = cmp.Or(err, sink.Extent(e))
		}
	}
	return cmp.Or(err, sink.End(0))
}

// extract returns a line for each failure, and for each name that was written.
func (s script) extract(t *testing.T, top string) string {
	x, sink := NewIndex()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var out strings.Builder
	e := x.Extract(top, root, func(p string, _ error) { fmt.Fprintln(&out, "failed", p) })
	err = cmp.Or(s.play(sink), s.play(e), fs.WalkDir(root.FS(), ".", func(p string, d fs.DirEntry, err error) error {
		if info, _ := d.Info(); info.Mode().IsRegular() {
			b, _ := root.ReadFile(p)
			fmt.Fprintf(&out, "%s %q %d links\n", p, b, info.Sys().(*syscall.Stat_t).Nlink)
		} else if info.ModTime().Unix() == 7 {
			fmt.Fprintln(&out, p, info.Mode())
		}
		return err
	}))
	if err != nil {
		return err.Error()
	}
	return out.String()
}

// changes adds to "old" before it says that this has moved, and has the bytes of a hard link elsewhere.
var changes = slices.Concat(
	named(delta.Remove, 0, 0, "old"), named(delta.Bind, 1, 0, "old"), made(2, 1, "f", inode.File, ""),
	named(delta.Bind, 3, 1, "db"), script{{Op: delta.Chunk, ID: 3, Size: 4, Common: 4}, set(3)},
	made(4, 0, "new", inode.Dir, ""), named(delta.Link, 1, 4, "moved"),
	made(5, 0, "old", inode.Dir, ""), made(6, 5, "fifo", inode.FIFO, ""),
	slices.Insert(made(7, 5, "bad", inode.File, ""), 2, delta.Record{Op: delta.Lose, ID: 7}),
	named(delta.Make, 2, 5, "g"), named(delta.Make, 2, 5, "h"),
)

func TestList(t *testing.T) {
	x, sink := NewIndex()
	var got []string
	err := cmp.Or(changes.play(sink), changes.play(x.List(func(e Entry) error {
		got = append(got, strings.TrimSpace(e.What+" "+e.Path+" "+e.From))
		return nil
	})))
	want := "removed old, added new/moved/f, added old/g, added old/h, changed new/moved/db, added new, " +
		"linked new/moved old, added old, added old/fifo, lost old/bad"
	if err != nil || strings.Join(got, ", ") != want {
		t.Errorf("%v: %q", err, got)
	}
}

func TestExtract(t *testing.T) {
	const bytes = ` "\x00ab\x00" `
	for top, want := range map[string]string{
		"/old/": "failed old/bad\nold drwxr-x---\nold/fifo prwxr-x---\nold/g" + bytes + "2 links\nold/h" + bytes + "2 links\n",
		"./new": "failed new/moved/db\nfailed new/moved\nnew drwxr-x---\nnew/moved/f" + bytes + "1 links\n",
		"ol":    "",
	} {
		if got := changes.extract(t, top); got != want {
			t.Errorf("%s gives\n%s", top, got)
		}
	}
}

func TestStaysInside(t *testing.T) {
	outside := t.TempDir()
	before, _ := os.Stat(outside)
	s := slices.Concat(made(1, 0, "a", inode.Symlink, outside), made(2, 0, "a", inode.Dir, ""), made(3, 2, "f", inode.File, ""))
	got := s.extract(t, ".")
	if after, _ := os.Stat(outside); got != "failed a/f\nfailed a\na Lrwxrwxrwx\n" || after.ModTime() != before.ModTime() {
		t.Errorf("outside has %+v after\n%s", after, got)
	}
	if got := made(1, 1, "circle", inode.Dir, "").extract(t, "."); !strings.Contains(got, "no path") {
		t.Error(got)
	}
}

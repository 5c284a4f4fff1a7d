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
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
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

// gap stands for lost records.
var gap = script{{}}

// play gives each chunk two bytes: its Value at 2, or else "ab" at 1. The Value "hole" is one.
func (s script) play(sink Sink) (err error) {
	for _, r := range s {
		if r.Op == 0 {
			sink.Gap(errGap)
		} else if err = cmp.Or(err, sink.Record(r)); r.Op == delta.Chunk {
			e := zip.Pack([]byte(cmp.Or(r.Value, "ab")))
			if r.Value == "hole" {
				e = delta.Extent{Len: 2}
			}
			e.ID, e.Off = r.ID, uint64(1+min(1, len(r.Value)))
			err = cmp.Or(err, sink.Extent(e))
		}
	}
	return err
}

// extract returns a line for each failure, and for each name that was written.
func (s script) extract(t *testing.T, top string, later ...script) string {
	x, chain := NewIndex(), []Reader{}
	for _, s := range append([]script{s}, later...) {
		if err := x.Add(s.play, true); err != nil {
			t.Fatal(err)
		}
		chain = append(chain, s.play)
	}
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var out strings.Builder
	e := Extraction{Root: root, Top: top, Failed: func(p string, _ error) { fmt.Fprintln(&out, "failed", p) }}
	e.Gap = func(_ int, after string, _ error) { fmt.Fprintln(&out, "gap after", after) }
	err = cmp.Or(e.Run(x, chain), fs.WalkDir(root.FS(), ".", func(p string, d fs.DirEntry, err error) error {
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
	x := NewIndex()
	var got []string
	err := cmp.Or(x.Add(changes.play, true), x.List(changes.play, func(e Entry) error {
		got = append(got, strings.TrimSpace(e.What+" "+e.Path+" "+e.From))
		return nil
	}, nil))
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

func patched(id, dir delta.ID, name, text string) script {
	return append(named(delta.Bind, id, dir, name), delta.Record{Op: delta.Chunk, ID: id, Size: 4, Common: 4, Value: text}, set(id))
}

func file(id, dir delta.ID, name string) script { return made(id, dir, name, inode.File, "") }

func TestChains(t *testing.T) {
	full := slices.Concat(made(1, 0, "d", inode.Dir, ""), file(2, 1, "f"), file(3, 0, "g"), named(delta.Make, 3, 1, "link"))
	bindDir := named(delta.Bind, 1, 0, "d")
	move := slices.Concat(named(delta.Remove, 0, 0, "d"), bindDir, named(delta.Link, 1, 0, "e"))
	rewritten := slices.Concat(named(delta.Bind, 5, 0, "g"), script{{Op: delta.Truncate, ID: 5}, {Op: delta.Chunk, ID: 5, Size: 4, Value: "zz"}, set(5)})
	for _, c := range []struct {
		name, top, want string
		chain           []script
	}{
		{"changed by another name", "e", "e/f _ab_ 1, e/link _axy 1", []script{full, patched(9, 0, "g", "xy"), move}},
		{"hole", "g", "g _a__ 1", []script{full, slices.Concat(bindDir, patched(9, 1, "link", "hole"))}},
		{"replaced", "", "d/f _ab_ 1, d/link _ab_ 1, g _axy 1",
			[]script{full, slices.Concat(named(delta.Remove, 0, 0, "g"), file(4, 0, "g")), patched(1, 0, "g", "xy")}},
		{"saved from a removed directory", "", "g _ab_ 1, h _ab_ 1",
			[]script{full, slices.Concat(move[:2], named(delta.Bind, 2, 1, "f"), named(delta.Link, 2, 0, "h"))}},
		{"gap in a file", "", "failed d/f, gap after d/f, d/link _ab_ 2, g _ab_ 2", []script{slices.Insert(slices.Clone(full), 4, gap...)}},
		{"directory in a gap", "", "gap after , lost+found/1-1/f _ab_ 1", []script{slices.Concat(gap, full[2:5])}},
		{"move in a gap", "lost+found/2-1-d/f", "gap after , lost+found/2-1-d/f _ab_ 1", []script{full, slices.Concat(move[:2], gap)}},
		{"first chunks in a gap", "g", "gap after , failed g", []script{full, slices.Concat(gap, patched(9, 0, "g", "xy"))}},
		{"changed behind a gap", "g", "gap after , failed g", []script{full, gap, patched(9, 0, "g", "xy")}},
		{"rotated behind a gap", "old", "gap after , old _axy 1",
			[]script{full, patched(9, 0, "g", "xy"), slices.Concat(gap, file(4, 0, "g"), named(delta.Bind, 5, 0, "g"), named(delta.Link, 5, 0, "old"))}},
		{"rotated without a node", "", "gap after , g _ab_ 1, old _ab_ 1",
			[]script{file(3, 0, "g"), slices.Concat(gap, file(4, 0, "g"), named(delta.Bind, 5, 0, "g"), named(delta.Link, 5, 0, "old"))}},
		{"hard link perhaps replaced in a gap", "d/link", "gap after , failed d/link", []script{full, gap, rewritten}},
		{"directory perhaps replaced in a gap", "", "gap after , failed d",
			[]script{full[:2], gap, slices.Concat(bindDir, script{{Op: delta.Set, ID: 1, Attr: delta.Attr{Mode: 0o777}}})}},
		{"changed under a lost name, and then under a known one", "g", "gap after g, failed g",
			[]script{slices.Concat(file(3, 0, "g"), full[:1], gap), patched(3, 0, "link", "xy"), patched(3, 0, "g", "z")}},
		{"last changed under a lost name", "g", "failed g, gap after g, g _ab_ 1",
			[]script{slices.Concat(file(3, 0, "g"), full[:1], gap), patched(3, 0, "link", "xy")}},
		{"changed and replaced in one damaged delta", "g", "gap after g, failed g",
			[]script{full, slices.Concat(patched(3, 0, "g", "xy"), gap), patched(4, 0, "g", "z")}},
		{"rewritten behind a gap", "g", "gap after g, g __zz 1", []script{slices.Concat(full[:7], gap), rewritten}},
	} {
		text := strings.NewReplacer(`\x00`, "_", `"`, "", " links", "").Replace(c.chain[0].extract(t, c.top, c.chain[1:]...))
		lines := slices.DeleteFunc(strings.Split(text, "\n"), func(l string) bool { return l == "" || strings.Contains(l, "drwx") })
		if got := strings.Join(lines, ", "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestStaysInside(t *testing.T) {
	outside := t.TempDir()
	before, _ := os.Stat(outside)
	s := slices.Concat(made(1, 0, "a", inode.Symlink, outside), named(delta.Make, 1, 0, "b"), made(2, 1, "d", inode.Dir, ""), file(3, 1, "f"))
	got := s.extract(t, ".")
	if after, _ := os.Stat(outside); !strings.Contains(got, "failed") || after.ModTime() != before.ModTime() {
		t.Errorf("outside has %+v after\n%s", after, got)
	}
	if got := made(1, 1, "circle", inode.Dir, "").extract(t, "."); !strings.Contains(got, "no path") {
		t.Error(got)
	}
}

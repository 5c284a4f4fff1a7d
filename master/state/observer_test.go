package state

import (
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

// pathModel is a tree as the changes of an Observer describe it.
type pathModel map[string]modelled

type modelled struct {
	ino            inode.Ino
	kind           inode.Kind
	mode, uid, gid uint32
	size           uint64
}

func modelOf(a *inode.Attr) modelled {
	m := modelled{a.Ino, a.Kind, a.Mode, a.Uid, a.Gid, a.Size}
	if a.Kind != inode.File {
		m.size = 0
	}
	return m
}

// cut takes a tree out, and returns it by the rest of its paths.
func (m pathModel) cut(top string) pathModel {
	tree := pathModel{}
	for p, n := range m {
		if p == top || strings.HasPrefix(p, top+"/") {
			tree[p[len(top):]] = n
			delete(m, p)
		}
	}
	return tree
}

func (m pathModel) put(top string, tree pathModel) {
	for rest, n := range tree {
		m[top+rest] = n
	}
}

// apply refuses a change that does not fit the tree.
func (m pathModel) apply(top string, c Change) error {
	old, exists := m[c.Path.Text]
	adds := c.Kind < NameRemoved || c.Kind == NameRenamed
	switch {
	case adds == exists, adds && c.Path.Text != top && m[path.Dir(c.Path.Text)].kind != inode.Dir:
		return fmt.Errorf("%s exists: %t", c.Path.Text, exists)
	case c.From.Text != "" && m[c.From.Text].ino != c.Attr.Ino, c.From.Text == "" && exists && old.ino != c.Attr.Ino:
		return fmt.Errorf("%s or %q is another inode", c.Path.Text, c.From.Text)
	case c.Kind == NameRemoved:
		m.cut(c.Path.Text)
	case c.From.Text != "":
		moved, other := m.cut(c.From.Text), m.cut(c.Path.Text)
		m.put(c.Path.Text, moved)
		m.put(c.From.Text, other)
	default:
		m[c.Path.Text] = modelOf(&c.Attr)
	}
	return nil
}

func (m pathModel) walk(s *State, o *Observer, p string, ino inode.Ino) pathModel {
	if ino == o.Skip {
		return m
	}
	if a, _ := s.Attr(ino); o.Top == "/" || p == o.Top || strings.HasPrefix(p, o.Top+"/") {
		m[p] = modelOf(&a)
	}
	s.ReadDir(ino, 0, 0, func(name string, _ uint64, child inode.Ino) bool {
		m.walk(s, o, path.Join(p, name), child)
		return true
	})
	return m
}

// followLog replays a changelog under an observer, and compares its model with a walk after each entry.
func followLog(t *testing.T, log []Entry, o *Observer, kinds map[ChangeKind]int) *State {
	s := New(0)
	m := pathModel{}.walk(s, o, "/", inode.Root)
	for _, e := range log {
		o.Report = func(c Change) {
			kinds[c.Kind]++
			if err := m.apply(o.Top, c); err != nil {
				t.Fatalf("%s under %s: kind %d: %v", &e, o.Top, c.Kind, err)
			}
		}
		decoded, _, _ := DecodeEntry(AppendEntry(nil, &e))
		o.Apply(s, &decoded)
		if want := (pathModel{}).walk(s, o, "/", inode.Root); !maps.Equal(m, want) {
			t.Fatalf("after %s under %s the changes give\n%v\nand not\n%v", &e, o.Top, m, want)
		}
	}
	return s
}

func TestObserverAtRandom(t *testing.T) {
	kinds := map[ChangeKind]int{}
	for seed := range seeds.Of(t, seeds.Count(12, 600)) {
		x := newSnapMachine(t, seed)
		x.trusted = true
		skip := x.at("/a/a")
		for len(x.log) < 400 {
			x.step(2)
		}
		for _, o := range []*Observer{{Top: "/"}, {Top: "/a", Skip: skip}, {Top: "/b/a"}} {
			if s := followLog(t, x.log, o, kinds); x.kept.copying == nil && !slices.EqualFunc(saved(t, s), saved(t, x.kept), sameBlock) {
				t.Fatal("the observer has changed the state")
			}
		}
	}
	if len(kinds) != int(AttrChanged) && !seeds.Replay() {
		t.Errorf("not all kinds were reported: %v", kinds)
	}
}

func TestObserverOfAMirror(t *testing.T) {
	for seed := range seeds.Of(t, seeds.Count(3, 200)) {
		x, y := newSnapMachine(t, seed), &mirrorMachine{snapMachine: newSnapMachine(t, ^seed)}
		x.trusted, y.trusted = true, true
		y.close(y.at("/b"))
		sent, got := inode.SnapID(0), y.rollBack(0)
		for range 3 {
			next, records := x.nextDelta(sent)
			y.begin(got, 0)
			y.feed(records, x, next)
			sent, got = next, y.end()
		}
		followLog(t, y.log, &Observer{Top: "/"}, map[ChangeKind]int{})
	}
}

// TestObserverReports checks what a model cannot: the kinds, the actors, and what is no change.
func TestObserverReports(t *testing.T) {
	c := newScene(t, true)
	c.make("/in/", "/in/d/", "/in/d/f", "/out/", "/out/t/", "/out/t/g")
	c.link("/in/d/f", "/in/l")
	session := c.do(&SessionOpen{Host: "h"}).Session
	var lines []string
	o, s := &Observer{Top: "/in"}, loaded(t, saved(t, c.kept))
	o.Report = func(c Change) {
		line := strings.Fields("- create link clone restore remove rename exchange write attr")[c.Kind] + " " + c.Path.Text
		if c.By.Known {
			line += fmt.Sprintf(" %d@%s", c.By.Uid, c.By.Host)
		}
		lines = append(lines, line)
	}
	expect := func(op Op, want ...string) Result {
		t.Helper()
		lines = nil
		r := c.tryAs(session, op)
		if o.Apply(s, &c.log[len(c.log)-1]); r.Code != 0 || !slices.Equal(lines, want) {
			t.Fatalf("%s: %v, %q; want %q", op, r.Code, lines, want)
		}
		return r
	}
	in, f, by := c.at("/in"), c.at("/in/d/f"), Remover{Known: true, Uid: 7, Pid: 1}
	expect(&Make{Parent: in, Name: "n", What: inode.File, Uid: 5}, "create /in/n 5@h")
	expect(&SetAttr{Ino: f, Valid: inode.SetAtime, Atime: 9})
	expect(&SetAttr{Ino: in, Valid: inode.SetMtime, Mtime: 9}, "attr /in")
	expect(&SetXattr{Ino: f, Name: "user.a", Value: []byte("1")}, "attr /in/d/f", "attr /in/l")
	expect(&Link{Ino: f, Parent: c.at("/out"), Name: "l"})
	k := expect(&Lease{Ino: f, Count: 1}).Chunks[0]
	expect(&Commit{[]CommitFile{{Ino: f, Size: 9, Mtime: 5}}}, "write /in/d/f", "write /in/l")
	ended := []LeaseEnd{{Chunk: k.ID, Version: k.Version, Written: true}} // an overwrite whose mtime was put back
	expect(&Commit{[]CommitFile{{Ino: f, Size: 9, Mtime: 5, Ended: ended}}}, "write /in/d/f", "write /in/l")
	expect(&Rename{Parent: c.at("/out"), Name: "t", NewParent: in, NewName: "t"}, "create /in/t", "create /in/t/g")
	expect(&ReplaceBy{Rename{Parent: in, Name: "l", NewParent: in, NewName: "n"}, by}, "remove /in/n 7@h", "rename /in/n 7@h")
	expect(&Recover{Entries: []TrashPlace{c.entry("~/in/n").TrashPlace}, To: c.at("/in/t"), Uid: 8}, "restore /in/t/n 8@h")
	expect(&Snapshot{Source: c.at("/in/d"), Parent: in, Name: "c", Most: 100})
	expect(&SnapshotEnd{}, "clone /in/c 0@h", "clone /in/c/f 0@h")
	expect(&Rename{Parent: inode.Root, Name: "in", NewParent: inode.Root, NewName: "gone"}, "remove /in")
}

// TestObserverOfADeepTree: neither paths nor memory grow with the square of the depth.
func TestObserverOfADeepTree(t *testing.T) {
	const depth = 10_000
	name := strings.Repeat("n", 255)
	var changes []Change
	s := New(0)
	mkdir := func(parent inode.Ino, name string) inode.Ino {
		return s.Apply(&Entry{Op: &Make{Parent: parent, Name: name, What: inode.Dir}}).Ino
	}
	dirs := []inode.Ino{mkdir(inode.Root, "out")}
	for range depth {
		dirs = append(dirs, mkdir(dirs[len(dirs)-1], name))
	}
	observe := func(top string, op Op) {
		changes = changes[:0]
		o := &Observer{Top: top, Report: func(c Change) { changes = append(changes, c) }}
		if r := o.Apply(s, &Entry{Op: op}); r.Code != 0 {
			t.Fatal(r.Code)
		}
	}
	top, longest := "/"+name, strings.Repeat("/"+name, MaxObservedPath/256)
	cut := ObservedPath{Text: longest, Cut: true}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	observe(top, &Rename{Parent: dirs[0], Name: name, NewParent: inode.Root, NewName: name})
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; len(changes) != depth || used > 1<<30 {
		t.Fatalf("%d changes in %d bytes", len(changes), used)
	}
	for i, c := range changes {
		want := cut
		if size := (i + 1) * 256; size <= MaxObservedPath {
			want = ObservedPath{Text: longest[:size]}
		}
		if c.Path != want || c.Attr.Ino != dirs[i+1] {
			t.Fatalf("level %d: %+v", i, c)
		}
	}
	observe(top, &Rename{Parent: dirs[depth-1], Name: name, NewParent: dirs[1], NewName: "up"})
	if len(changes) != 1 || changes[0].From != cut || changes[0].Path != (ObservedPath{Text: top + "/up"}) {
		t.Errorf("a rename from the depth: %+v", changes)
	}

	// What is left of a path beside Top is that of a directory above Top.
	beside := mkdir(dirs[15], "b")
	mkdir(mkdir(beside, name), "top")
	observe(longest[:15*256]+"/b/top", &Rename{Parent: beside, Name: name, NewParent: beside, NewName: "m" + name[1:]})
	if len(changes) != 0 {
		t.Errorf("a rename outside: %+v", changes)
	}
}

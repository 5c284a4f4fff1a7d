package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/inode"
)

// sketch describes the tree below a directory: all that stat(2) and others show but inode numbers and what
// ignore takes away. Names of one inode are told apart from copies.
func sketch(s *State, dir inode.Ino, ignore func(*inode.Attr)) []string {
	var lines []string
	first := map[inode.Ino]string{}
	var walk func(dir inode.Ino, at string)
	walk = func(dir inode.Ino, at string) {
		names := map[string]inode.Ino{}
		s.ReadDir(dir, 0, 0, func(name string, _ uint64, ino inode.Ino) bool { names[name] = ino; return true })
		for _, name := range slices.Sorted(maps.Keys(names)) {
			ino, path := names[name], at+"/"+name
			a, _ := s.Attr(ino)
			same := first[ino]
			if same == "" {
				first[ino] = path
			}
			a.Ino, a.Gen = 0, 0
			ignore(&a)
			target, _ := s.Target(ino)
			lines = append(lines, fmt.Sprintf("%s = %q %+v %q %q", path, same, a, target, s.Xattrs(ino)))
			if a.Kind == inode.Dir {
				walk(ino, path)
			}
		}
	}
	walk(dir, "")
	return lines
}

// twins are a state with a trash and one without. Ops name paths, since inode numbers differ.
type twins struct {
	plain, kept *State
	now         int64
	log         []Entry // of kept
}

func newTwins(t failer) *twins {
	x := &twins{plain: New(0), kept: New(0)}
	x.keep(&SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 50})
	x.both(t, func(*State) Op { return &SessionOpen{} })
	return x
}

func (x *twins) keep(op Op) Result { return x.keepAs(0, op) }

func (x *twins) keepAs(session uint64, op Op) Result {
	e := Entry{Time: x.now, Session: session, Op: op}
	x.log = append(x.log, e)
	return x.kept.Apply(&e)
}

// must is keep for what cannot fail.
func (x *twins) must(t failer, op Op) Result {
	t.Helper()
	r := x.keep(op)
	if r.Code != 0 {
		t.Fatalf("%s: %v", op, r.Code)
	}
	return r
}

// both applies what make makes for a state to both of them, which must agree.
func (x *twins) both(t failer, make func(s *State) Op) {
	t.Helper()
	x.now += 1e9
	want := x.plain.Apply(&Entry{Time: x.now, Op: make(x.plain)})
	op := make(x.kept)
	switch o := op.(type) {
	case *Remove:
		op = &Discard{*o}
	case *Rename:
		op = &Replace{*o}
	}
	got := x.keep(op)
	if got.Code != want.Code || got.Orphan != want.Orphan || got.Last.Nlink != want.Last.Nlink {
		t.Fatalf("%s: %v %v %+v; without a trash %v %v %+v", op, got.Code, got.Orphan, got.Last, want.Code, want.Orphan, want.Last)
	}
}

// at finds a path.
func at(s *State, path string) inode.Ino {
	ino := inode.Root
	for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
		ino, _ = s.Lookup(ino, name)
	}
	return ino
}

// TestTrashUnseen does the same to a tree with a trash and to one without: but for the trash nobody can tell them apart.
// What is in the trash is restored, purged or given up now and then, which only the consistency check sees.
func TestTrashUnseen(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := newTwins(t)
		dirs := []string{"/", "/a", "/b", "/a/b", "/a/c", "/a/b/a"}
		path := func(label string) (string, string) {
			return rapid.SampledFrom(dirs).Draw(t, label+" dir"), rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, label+" name")
		}
		hold := func() []uint64 { return [][]uint64{nil, nil, {1}}[rapid.IntRange(0, 2).Draw(t, "open")] }
		t.Repeat(map[string]func(*rapid.T){
			"": func(t *rapid.T) {
				for _, s := range []*State{x.plain, x.kept} {
					if err := s.Check(); err != nil {
						t.Fatal(err)
					}
				}
				forget := func(a *inode.Attr) { a.Trash = 0 }
				if a, b := sketch(x.plain, inode.Root, forget), sketch(x.kept, inode.Root, forget); !slices.Equal(a, b) {
					t.Fatalf("without a trash\n%s\nwith one\n%s", strings.Join(a, "\n"), strings.Join(b, "\n"))
				}
			},
			"make": func(t *rapid.T) {
				dir, name := path("new")
				what := rapid.SampledFrom([]inode.Kind{1, 2, 2, 3}).Draw(t, "kind")
				x.both(t, func(s *State) Op {
					o := &Make{Parent: at(s, dir), Name: name, What: what, Mode: 0o755}
					if what == inode.Symlink {
						o.Target = "x"
					}
					return o
				})
			},
			"remove": func(t *rapid.T) {
				dir, name := path("old")
				isDir, holds := rapid.Bool().Draw(t, "rmdir"), hold()
				x.both(t, func(s *State) Op { return &Remove{Parent: at(s, dir), Name: name, Dir: isDir, Hold: holds} })
			},
			"rename": func(t *rapid.T) {
				dir, name := path("old")
				to, target := path("new")
				flags, holds := rapid.SampledFrom([]uint32{0, 0, 2}).Draw(t, "flags"), hold()
				x.both(t, func(s *State) Op {
					return &Rename{Parent: at(s, dir), Name: name, NewParent: at(s, to), NewName: target, Flags: flags, Hold: holds}
				})
			},
			"link": func(t *rapid.T) {
				dir, name := path("old")
				to, target := path("new")
				x.both(t, func(s *State) Op { return &Link{Ino: at(s, dir+"/"+name), Parent: at(s, to), Name: target} })
			},
			"setattr": func(t *rapid.T) {
				dir, name := path("old")
				x.both(t, func(s *State) Op {
					return &SetAttr{Ino: at(s, dir+"/"+name), Valid: inode.SetMode | inode.SetMtime, Mode: 0o700, Mtime: 3}
				})
			},
			"setxattr": func(t *rapid.T) {
				dir, name := path("old")
				x.both(t, func(s *State) Op { return &SetXattr{Ino: at(s, dir+"/"+name), Name: "user.x", Value: []byte("y")} })
			},
			"release": func(*rapid.T) {
				for _, s := range []*State{x.plain, x.kept} {
					var all []inode.Ino
					s.Orphans(func(ino inode.Ino, _ []uint64) bool { all = append(all, ino); return true })
					e := Entry{Time: x.now, Session: 1, Op: &ReleaseHold{Inos: all}}
					s.Apply(&e)
					if s == x.kept {
						x.log = append(x.log, e)
					}
				}
			},
			"expire": func(t *rapid.T) {
				x.keep(&Expire{Until: x.now + rapid.Int64Range(-10, 60).Draw(t, "until")*1e9, Max: rapid.Uint32Range(1, 5).Draw(t, "max")})
			},
			"write": func(t *rapid.T) {
				if dir, name := someTrash(t, x.kept); dir != 0 {
					ino, _ := x.kept.Lookup(dir, name)
					if a, _ := x.kept.Attr(ino); a.Nlink == 0 || !x.named(ino) {
						x.keep(&Commit{Files: []CommitFile{{Ino: ino, Mtime: x.now + rapid.Int64Range(-3, 3).Draw(t, "ahead")*1e9}}})
					}
				}
			},
			"purge": func(t *rapid.T) {
				if dir, name := someTrash(t, x.kept); dir != 0 {
					x.keep(&Purge{Parent: dir, Name: name, Max: rapid.Uint32Range(0, 3).Draw(t, "max")})
				}
			},
			"upgrade": func(t *rapid.T) {
				if rapid.IntRange(0, 2).Draw(t, "now") == 0 {
					x.must(t, &UpgradeTrash{})
				}
			},
			"reload": func(t *rapid.T) {
				before := saved(t, x.kept)
				x.kept = loaded(t, before)
				if !slices.EqualFunc(before, saved(t, x.kept), sameBlock) {
					t.Fatal("a loaded state is saved differently")
				}
			},
		})
		s := New(0)
		for i := range x.log {
			s.Apply(&x.log[i])
		}
		if !slices.EqualFunc(saved(t, s), saved(t, x.kept), sameBlock) {
			t.Fatal("the changelog gives another state")
		}
	})
}

// named tells whether an inode has a name outside the trash.
func (x *twins) named(ino inode.Ino) bool { return !x.kept.InTrash(ino) }

// someTrash draws a name in the trash, 0: it is empty.
func someTrash(t *rapid.T, s *State) (dir inode.Ino, name string) {
	type entry struct {
		dir  inode.Ino
		name string
	}
	var all []entry
	var walk func(inode.Ino)
	walk = func(dir inode.Ino) {
		s.ReadDir(dir, 0, 0, func(name string, _ uint64, ino inode.Ino) bool {
			all = append(all, entry{dir, name})
			walk(ino)
			return true
		})
	}
	walk(s.TrashTop())
	if len(all) == 0 {
		return 0, ""
	}
	e := rapid.SampledFrom(all).Draw(t, "trash")
	return e.dir, e.name
}

// TestTrashRestored makes a tree, removes all of it in some order, while other things happen to the trash, and restores it: all is
// as it was, but for the time of the last change of attributes.
func TestTrashRestored(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := newTwins(t)
		x.must(t, &Make{Parent: inode.Root, Name: "top", What: inode.Dir, Mode: 0o755})
		dirs, files := []inode.Ino{at(x.kept, "/top")}, []inode.Ino(nil)
		for i := range rapid.IntRange(1, 30).Draw(t, "inodes") {
			x.now += 1e9
			dir, name := rapid.SampledFrom(dirs).Draw(t, "in"), fmt.Sprintf("n%d", i)
			what := rapid.SampledFrom([]inode.Kind{1, 1, 2, 3, 4}).Draw(t, "kind")
			if len(files) > 0 && rapid.IntRange(0, 3).Draw(t, "link") == 0 {
				x.must(t, &Link{Ino: rapid.SampledFrom(files).Draw(t, "linked"), Parent: dir, Name: name})
				continue
			}
			o := &Make{Parent: dir, Name: name, What: what, Mode: rapid.Uint32Range(0, 0o7777).Draw(t, "mode"), Uid: uint32(i)}
			if what == inode.Symlink {
				o.Target = "somewhere"
			}
			r := x.keep(o)
			if what == inode.Dir {
				dirs = append(dirs, r.Ino)
			} else {
				files = append(files, r.Ino)
			}
			if rapid.Bool().Draw(t, "xattr") {
				x.keep(&SetXattr{Ino: r.Ino, Name: "user.x", Value: []byte(name)})
			}
		}
		forget := func(a *inode.Attr) { a.Ctime = 0 }
		want := sketch(x.kept, inode.Root, forget)
		var remove func(dir inode.Ino, name string)
		remove = func(dir inode.Ino, name string) {
			ino, _ := x.kept.Lookup(dir, name)
			var names []string
			x.kept.ReadDir(ino, 0, 0, func(name string, _ uint64, _ inode.Ino) bool { names = append(names, name); return true })
			if len(names) > 1 {
				names = rapid.Permutation(names).Draw(t, "order")
			}
			for _, name := range names {
				remove(ino, name)
			}
			x.now += 1e6
			a, _ := x.kept.Attr(ino)
			x.must(t, &Discard{Remove{Parent: dir, Name: name, Dir: a.Kind == inode.Dir}})
			x.keep(&Expire{Until: x.now, Max: 10})
		}
		upgrade := rapid.SampledFrom([]string{"never", "before", "between", "after"}).Draw(t, "upgrade")
		upgradeIf := func(when string) {
			if upgrade == when {
				x.must(t, &UpgradeTrash{})
			}
		}
		upgradeIf("before")
		remove(inode.Root, "top")
		upgradeIf("between")
		if left := sketch(x.kept, inode.Root, forget); len(left) > 0 {
			t.Fatalf("left: %v", left)
		}
		if rapid.Bool().Draw(t, "rename") {
			x.must(t, &Replace{Rename{Parent: x.kept.TrashTop(), Name: "top", NewParent: inode.Root, NewName: "top"}})
		} else {
			x.must(t, &Restore{Parent: x.kept.TrashTop(), Name: "top"})
		}
		upgradeIf("after")
		for more := true; more; {
			if err := x.kept.Check(); err != nil {
				t.Fatal(err)
			}
			if got := sketch(x.kept, inode.Root, forget); !slices.Equal(got, want) {
				t.Fatalf("restored\n%s\nwas\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
			if more = x.kept.Returning(); more {
				x.keep(&Expire{Until: x.now, Max: 1})
			}
		}
		x.now += 1e12
		for x.keep(&Expire{Until: x.now, Max: 3}).More {
		}
		if c, _ := x.kept.Counters(x.kept.TrashTop()); c.Inodes != 0 {
			t.Fatalf("never given up: %+v", c)
		}
	})
}

// TestTrashReturns moves a directory out of the trash while its files are linked, open and owned by somebody, and changes it before all of it
// was looked at: links, owners and orphans are right at any time.
func TestTrashReturns(t *testing.T) {
	x := newTwins(t)
	x.must(t, &Make{Parent: inode.Root, Name: "d", What: inode.Dir, Mode: 0o755})
	x.must(t, &Make{Parent: at(x.kept, "/d"), Name: "e", What: inode.Dir, Mode: 0o755})
	for _, dir := range []string{"/d", "/d/e"} {
		for i := range 20 {
			x.must(t, &Make{Parent: at(x.kept, dir), Name: fmt.Sprint(i), What: inode.File, Uid: 7})
		}
	}
	linked, open := at(x.kept, "/d/e/3"), at(x.kept, "/d/e/4")
	x.must(t, &Link{Ino: linked, Parent: inode.Root, Name: "other"})
	for _, dir := range []string{"/d/e", "/d"} {
		for i := range 20 {
			x.must(t, &Discard{Remove{Parent: at(x.kept, dir), Name: fmt.Sprint(i), Hold: []uint64{1}[:i/4%2]}})
		}
		x.must(t, &Discard{Remove{Parent: at(x.kept, dir[:len(dir)-2]), Name: dir[len(dir)-1:], Dir: true}})
	}
	if n := x.kept.Used(QuotaOf{UserQuota, 7})[inode.UsedInodes]; n != 1 {
		t.Fatalf("%d files count, of which all but one were removed", n)
	}
	x.must(t, &Restore{Parent: x.kept.TrashTop(), Name: "d"})
	if a, _ := x.kept.Attr(linked); !x.kept.Returning() || a.Nlink != 2 || a.Flags&inode.Trashed != 0 {
		t.Fatalf("back, with nothing left to do: %v, %+v", !x.kept.Returning(), a)
	}
	if a, _ := x.kept.Attr(open); a.Nlink != 1 {
		t.Fatalf("an open file is back: %+v", a)
	}
	x.must(t, &Discard{Remove{Parent: inode.Root, Name: "other"}})
	if a, _ := x.kept.Attr(linked); a.Nlink != 1 || a.Flags&inode.Trashed != 0 {
		t.Fatalf("the other name of a file that is back was removed: %+v", a)
	}
	x.must(t, &Rename{Parent: at(x.kept, "/d"), Name: "e", NewParent: inode.Root, NewName: "e"})
	for steps := 0; ; steps++ {
		if err := x.kept.Check(); err != nil {
			t.Fatal(err)
		}
		if !x.kept.Returning() {
			if steps < 3 {
				t.Errorf("all was done in %d steps", steps)
			}
			break
		}
		x.must(t, &Expire{Until: x.now, Max: 1})
	}
	if n := x.kept.Used(QuotaOf{UserQuota, 7})[inode.UsedInodes]; n != 40 {
		t.Errorf("%d of 40 files count", n)
	}
	if n := x.kept.Totals().Orphans; n != 0 {
		t.Errorf("%d orphans", n)
	}
}

// TestCopyDiscards merges a copy with a directory: the files that it replaces go to the trash, and come back from there.
func TestCopyDiscards(t *testing.T) {
	x := newTwins(t)
	mkdir := func(path string) {
		x.must(t, &Make{Parent: at(x.kept, path[:len(path)-2]), Name: path[len(path)-1:], What: inode.Dir, Mode: 0o755})
	}
	for _, dir := range []string{"/s", "/s/d", "/t", "/t/s", "/t/s/d"} {
		mkdir(dir)
	}
	old := map[string]inode.Ino{}
	for i, path := range []string{"/s", "/s/d", "/t/s", "/t/s/d"} {
		r := x.must(t, &Make{Parent: at(x.kept, path), Name: "f", What: inode.File, Mode: 0o644})
		x.must(t, &SetAttr{Ino: r.Ino, Valid: inode.SetSize, Size: uint64(i + 1)})
		old[path] = r.Ino
	}
	x.must(t, &Snapshot{Source: at(x.kept, "/s"), Parent: at(x.kept, "/t"), Name: "s", How: CopyReplace | CopyDiscard, Most: 100})
	r := x.must(t, &SnapshotEnd{Open: []Opened{{old["/t/s/d"], 1}}})
	if err := x.kept.Check(); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/t/s", "/t/s/d"} {
		mirror := x.kept.TrashOf(at(x.kept, path))
		if ino, _ := x.kept.Lookup(mirror, "f"); ino != old[path] || at(x.kept, path+"/f") == ino {
			t.Errorf("%s/f was %v, the trash has %v", path, old[path], ino)
		}
		if !slices.Contains(r.Inos, mirror) {
			t.Errorf("nobody is told of what is in the trash of %s: %v", path, r.Inos)
		}
	}
	if n := x.kept.Totals().Orphans; n != 1 {
		t.Errorf("%d files are open, want 1", n)
	}
}

// TestLinkExpiresOutOfOrder: when version 1 gives up one name of a file, the file's other name gets a ctime later than
// those of the names behind it. Images with that are sound, and the upgrade gives each name its own time.
func TestLinkExpiresOutOfOrder(t *testing.T) {
	c := newScene(t, false)
	c.make("/d/", "/e/", "/d/linked", "/d/plain")
	c.link("/d/linked", "/e/linked")
	c.do(&SetAttr{Ino: c.at("/d/linked"), Valid: inode.SetTrash, Trash: 9})
	c.do(&SetAttr{Ino: c.at("/d/plain"), Valid: inode.SetTrash, Trash: 12})
	c.rm("/e")
	c.rm("/d")
	c.now += 9e9
	c.do(&Expire{Until: c.now, Max: 3})
	c.has("~/d", "linked", "plain")
	c.kept = loaded(t, saved(t, c.kept))
	c.do(&UpgradeTrash{})
	c.now += 3e9
	c.do(&Expire{Until: c.now, Max: 3})
	c.has("~/d", "linked")
}

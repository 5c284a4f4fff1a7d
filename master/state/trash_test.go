package state

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// scene is a tree with a trash, changed by path. Each op takes a millisecond and is followed by the consistency check.
type scene struct {
	*twins
	t       failer
	by      Remover
	trusted bool // no check after each op
	watch   policyWatch
}

func newScene(t failer, upgraded bool) *scene {
	c := &scene{twins: newTwins(t), t: t}
	if upgraded {
		c.do(&UpgradeTrash{})
	}
	return c.as(1)
}

// as has a process make the next changes; 0: an unknown one.
func (c *scene) as(pid uint32) *scene {
	c.by = Remover{Known: pid != 0, Pid: pid, Command: "p"}
	return c
}

func (c *scene) try(op Op) Result {
	c.t.Helper()
	return c.tryAs(0, op)
}

func (c *scene) tryAs(session uint64, op Op) Result {
	c.t.Helper()
	c.now += 1e6
	r := c.keepAs(session, op)
	if c.trusted {
		c.watch = nil
		return r
	}
	c.watch = c.watch.told(c.t, c.kept, op, &r.Effects)
	if err := c.kept.Check(); err != nil {
		c.t.Fatalf("%s: %v", op, err)
	}
	return r
}

func (c *scene) do(op Op) Result {
	c.t.Helper()
	r := c.try(op)
	if r.Code != status.OK {
		c.t.Fatalf("%s: %v", op, r.Code)
	}
	return r
}

// at finds a path; one that begins with a tilde is in the trash.
func (c *scene) at(p string) inode.Ino {
	rest, trashed := strings.CutPrefix(p, "~")
	if !trashed {
		return at(c.kept, p)
	}
	ino := c.kept.TrashTop()
	for _, name := range strings.FieldsFunc(rest, func(r rune) bool { return r == '/' }) {
		ino, _ = c.kept.Lookup(ino, name)
	}
	return ino
}

// make makes files, and directories of the paths that end with a slash.
func (c *scene) make(paths ...string) {
	c.t.Helper()
	for _, p := range paths {
		what := inode.File
		if strings.HasSuffix(p, "/") {
			what = inode.Dir
		}
		c.do(&Make{Parent: c.at(path.Dir(path.Clean(p))), Name: path.Base(p), What: what, Mode: 0o755})
	}
}

func (c *scene) link(from, to string) {
	c.t.Helper()
	c.do(&Link{Ino: c.at(from), Parent: c.at(path.Dir(to)), Name: path.Base(to)})
}

func (c *scene) names(p string) (list []string) {
	c.kept.ReadDir(c.at(p), 0, 0, func(name string, _ uint64, _ inode.Ino) bool { list = append(list, name); return true })
	slices.Sort(list)
	return list
}

// rm is rm -r.
func (c *scene) rm(p string) {
	c.t.Helper()
	for _, name := range c.names(p) {
		c.rm(p + "/" + name)
	}
	a, _ := c.kept.Attr(c.at(p))
	c.do(&DiscardBy{Remove{Parent: c.at(path.Dir(p)), Name: path.Base(p), Dir: a.Kind == inode.Dir}, c.by})
}

func (c *scene) rename(from, to string) Op {
	return &ReplaceBy{Rename{Parent: c.at(path.Dir(from)), Name: path.Base(from), NewParent: c.at(path.Dir(to)), NewName: path.Base(to)}, c.by}
}

func (c *scene) mv(from, to string) {
	c.t.Helper()
	c.do(c.rename(from, to))
}

func (c *scene) entry(p string) TrashEntry {
	c.t.Helper()
	e, ok := c.kept.Trash().Entry(c.at(p))
	if !ok {
		c.t.Fatalf("%s is not in the trash", p)
	}
	return e
}

func (c *scene) has(p string, want ...string) {
	c.t.Helper()
	if got := c.names(p); !slices.Equal(got, want) {
		c.t.Fatalf("%s has %q, want %q", p, got, want)
	}
}

// TestRestoreTakesOneRemoval: whatever was removed from a directory before its removal began stays in the trash.
func TestRestoreTakesOneRemoval(t *testing.T) {
	for name, earlier := range map[string]func(c *scene){
		"another process": func(c *scene) { c.as(2).rm("/d/old") },
		"another run":     func(c *scene) { c.by.Run = 9; c.rm("/d/old") },
		"a journal":       func(c *scene) { c.by.Cause = inode.Journal; c.rm("/d/old") },
		"replaced":        func(c *scene) { c.mv("/d/db", "/d/old"); c.mv("/d/old", "/d/db") },
		"a subdirectory":  func(c *scene) { c.as(2).rm("/d/old"); c.make("/d/old/", "/d/old/f"); c.rm("/d/old") },
		"an earlier life": func(c *scene) {
			c.as(2).rm("/d/old")
			c.as(1).rm("/d")
			c.mv("~/d", "/d")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newScene(t, true)
			c.make("/d/", "/d/old", "/d/db", "/d/sub/", "/d/sub/f")
			earlier(c)
			c.as(1).rm("/d")
			c.mv("~/d", "/back")
			c.has("/back", "db", "sub")
			c.has("/back/sub", "f")
			if n := c.kept.Trash().Filled(); n.Inodes != 4 || n.Left == 0 || c.entry("~/back/old").Was != "old" {
				t.Errorf("%+v", n)
			}
		})
	}
	t.Run("the same process, which has made a name since", func(t *testing.T) {
		c := newScene(t, true)
		c.make("/d/", "/d/old")
		c.rm("/d/old")
		c.make("/d/db", "/d/x")
		c.by.Anew = true
		c.rm("/d/db")
		c.as(1).rm("/d")
		c.mv("~/d", "/d")
		c.has("/d", "db", "x")
	})
}

// TestRestoreByPauses: where the process is not known, as in all that version 1 has kept, a pause or a new name ends a
// removal. A long time in a subdirectory is no pause.
func TestRestoreByPauses(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		for _, pause := range []bool{false, true} {
			c := newScene(t, upgraded).as(0)
			c.make("/d/", "/d/a", "/d/journal", "/d/sub/", "/d/sub/1", "/d/sub/2", "/d/sub/3", "/d/scan (2024-05-01 10.00.00).pdf")
			c.rm("/d/journal")
			want := []string{"a", "scan (2024-05-01 10.00.00).pdf", "sub"}
			if pause {
				c.now += runGap + 1
			} else {
				c.make("/d/z")
				want = append(want, "z")
			}
			c.rm("/d/a")
			for _, name := range c.names("/d/sub") {
				c.now += runGap / 2
				c.rm("/d/sub/" + name)
			}
			c.rm("/d")
			c.do(&UpgradeTrash{})
			c.mv("~/d", "/d")
			c.has("/d", want...)
			c.has("/d/sub", "1", "2", "3")
		}
	}
}

func TestRestoreAllGivesTheNewestTheName(t *testing.T) {
	c := newScene(t, true)
	c.make("/d/", "/d/f")
	c.rm("/d/f")
	c.make("/d/f")
	newest := c.at("/d/f")
	c.rm("/d")
	c.do(&Recover{Entries: []TrashPlace{c.entry("~/d").TrashPlace}, Selection: Selection{All: true}})
	if c.at("/d/f") != newest || len(c.names("/d")) != 2 {
		t.Errorf("%q, and f is not the newest", c.names("/d"))
	}
}

func TestRestoreAtATime(t *testing.T) {
	c := newScene(t, true)
	c.make("/d/", "/d/before", "/d/f", "/d/after")
	first := c.at("/d/f")
	c.as(2).rm("/d/before")
	then := c.now
	c.rm("/d/after")
	c.make("/d/tmp", "/d/later")
	c.mv("/d/tmp", "/d/f")
	c.as(3).rm("/d")
	c.do(&Recover{Entries: []TrashPlace{c.entry("~/d").TrashPlace}, Selection: Selection{At: then}})
	if c.has("/d", "after", "f"); c.at("/d/f") != first {
		t.Error("f is not the version of that time")
	}
}

// TestMirrorFollows: what was removed is behind the permissions that its directory and all above it have now.
func TestMirrorFollows(t *testing.T) {
	c := newScene(t, true)
	c.make("/a/", "/a/d/", "/a/d/f", "/private/")
	c.rm("/a/d/f")
	c.mv("/a/d", "/a/e")
	if to, _ := c.kept.Target(c.at("~/a/d")); to != "e" {
		t.Errorf("the old name leads to %q", to)
	}
	c.mv("/a/e", "/private/secret")
	c.do(&SetAttr{Ino: c.at("/private"), Valid: inode.SetMode, Mode: 0o700})
	c.has("~/private/secret", "f")
	if to, _ := c.kept.Target(c.at("~/a/e")); strings.Contains(to, "secret") {
		t.Errorf("the old name leads to %q", to)
	}
	if a, _ := c.kept.Attr(c.at("~/private")); a.Mode != 0o700 {
		t.Errorf("mode %o", a.Mode)
	}
}

func TestRemovedLinks(t *testing.T) {
	begin := func(t *testing.T) (*scene, inode.Ino) {
		c := newScene(t, true)
		c.make("/pub/", "/priv/", "/priv/f")
		c.link("/priv/f", "/pub/f")
		c.rm("/pub/f")
		return c, c.at("/priv/f")
	}
	grow := func(c *scene, file inode.Ino) { c.do(&SetAttr{Ino: file, Valid: inode.SetSize, Size: 5}) }
	t.Run("no way to the living file", func(t *testing.T) {
		c, file := begin(t)
		if link := c.at("~/pub/f"); link == file || c.kept.Trash().Shown(link) != link {
			t.Error("the trash shows the file")
		}
		c.by.Uid = 7
		if code := c.try(c.rename("~/pub/f", "/pub/f")).Code; code != status.Perm {
			t.Errorf("another user restores it: %v", code)
		}
		if c.as(1).mv("~/pub/f", "/pub/f"); c.at("/pub/f") != file {
			t.Error("it is no link")
		}
	})
	t.Run("shown when all names are removed, unless it was written in between", func(t *testing.T) {
		for _, written := range []bool{false, true} {
			c, file := begin(t)
			if written {
				grow(c, file)
			}
			c.rm("/priv/f")
			if shown := c.kept.Trash().Shown(c.at("~/pub/f")) == file; shown == written {
				t.Errorf("written %v, shown %v", written, shown)
			}
		}
	})
	t.Run("the file outlives its last name", func(t *testing.T) {
		c, file := begin(t)
		grow(c, file)
		c.rm("/priv/f")
		c.do(&PurgeEntries{[]TrashPlace{c.entry("~/priv/f").TrashPlace}})
		if a, _ := c.kept.Attr(c.at("~/pub/f")); a.Ino != file || a.Mode != 0o700 {
			t.Errorf("%+v", a)
		}
	})
	t.Run("it leaves the root of a credential for the last name of its file", func(t *testing.T) {
		c, file := begin(t)
		grow(c, file)
		c.do(&SetAttr{Ino: file, Valid: inode.SetTrash})
		c.do(&AddCredential{Name: "a", Key: auth.PublicKey{1}, Rule: auth.Rule{Root: c.at("/pub")}})
		c.mv("~/pub/f", "/priv/f")
		if a, _ := c.kept.Attr(c.at("/priv/f")); a.Ino != file || a.Size != 5 || a.Nlink != 1 {
			t.Errorf("%+v", a)
		}
		c.has("~/pub")
	})
	t.Run("it has what was written before its removal, and committed later", func(t *testing.T) {
		c, file := begin(t)
		link := c.at("~/pub/f")
		c.do(&Commit{Files: []CommitFile{{Ino: file, Size: 3, Mtime: c.now - 1}}})
		if a, _ := c.kept.Attr(link); a.Size != 3 || a.Blocks == 0 || c.kept.Trash().Fillable(link) != status.OK {
			t.Errorf("%+v", a)
		}
		c.do(&Commit{Files: []CommitFile{{Ino: file, Size: 4, Mtime: c.now}}})
		if code := c.try(&FillLink{link}).Code; code != status.Access {
			t.Errorf("it gets what was written afterwards: %v", code)
		}
	})
	t.Run("all expire after one trash time", func(t *testing.T) {
		c, _ := begin(t)
		for i := range 7 {
			c.make(fmt.Sprintf("/%d/", i))
			c.link("/priv/f", fmt.Sprintf("/%d/f", i))
		}
		for _, name := range c.names("/") {
			c.rm("/" + name)
		}
		c.now += 50e9
		for c.do(&Expire{Until: c.now + 1e6, Max: 3}).More {
		}
		c.has("~/")
	})
}

func TestRestoredDirectoryHasItsQuota(t *testing.T) {
	c := newScene(t, true)
	c.make("/home/", "/home/f")
	c.do(&SetQuota{Of: QuotaOf{DirQuota, uint64(c.at("/home"))}, Limits: HardLimit(inode.UsedInodes), Hard: inode.Usage{9}})
	c.rm("/home")
	if c.kept.HasQuotas() {
		t.Error("a removed directory has a quota")
	}
	c.kept = loaded(t, saved(t, c.kept))
	c.do(&Recover{Entries: []TrashPlace{c.entry("~/home/f").TrashPlace}})
	if q, _ := c.kept.Quota(QuotaOf{DirQuota, uint64(c.at("/home"))}); q.Hard[inode.UsedInodes] != 9 {
		t.Errorf("%+v", q)
	}
}

// TestRestoreInSteps: a large directory is filled by the entries that follow, also by another master, and says if some
// of it had been given up.
func TestRestoreInSteps(t *testing.T) {
	c := newScene(t, true)
	c.trusted = true
	c.make("/d/", "/d/sub/", "/other/")
	for i := range 2 * restoreStep {
		c.make(fmt.Sprint("/d/sub/", i))
	}
	c.rm("/d")
	c.rm("/other")
	c.trusted = false
	c.do(&PurgeEntries{[]TrashPlace{c.entry("~/d/sub/0").TrashPlace}})
	c.mv("~/d", "/d")
	if code := c.try(c.rename("~/other", "/other")).Code; c.kept.Trash().Filling() != c.at("/d") || code != status.Busy {
		t.Fatalf("%v is being filled, and another one gets %v", c.kept.Trash().Filling(), code)
	}
	for c.kept.Returning() {
		c.kept = loaded(t, saved(t, c.kept))
		c.do(&Expire{Until: c.now, Max: 200})
	}
	if n := c.kept.Trash().Filled(); n != (RestoreCounts{Inodes: 2*restoreStep + 1, Partial: 1}) || len(c.names("/d/sub")) != 2*restoreStep-1 {
		t.Errorf("%+v, %d names", n, len(c.names("/d/sub")))
	}
	c.has("~/", "other")
}

// TestTrashAtRandom mixes everything that touches the trash, with the upgrade at any moment. The state stays consistent,
// is the same from an image and from the changelog, and in the end all of the trash expires.
func TestTrashAtRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newScene(t, rapid.Bool().Draw(t, "upgraded"))
		name := func(t *rapid.T) string { return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name") }
		var dirs, files []inode.Ino
		dir := func(t *rapid.T) inode.Ino { return rapid.SampledFrom(dirs).Draw(t, "dir") }
		hold := func(t *rapid.T) []uint64 { return [][]uint64{nil, nil, nil, {1}}[rapid.IntRange(0, 3).Draw(t, "open")] }
		by := func(t *rapid.T) Remover {
			return Remover{Pid: rapid.Uint32Range(0, 2).Draw(t, "pid"), Anew: rapid.IntRange(0, 5).Draw(t, "anew") == 0}
		}
		place := func(t *rapid.T) TrashPlace {
			in, name := someTrash(t, c.kept)
			ino, _ := c.kept.Lookup(in, name)
			e, _ := c.kept.Trash().Entry(ino)
			return e.TrashPlace
		}
		remove := func(t *rapid.T) {
			in, name := dir(t), name(t)
			ino, _ := c.kept.Lookup(in, name)
			a, _ := c.kept.Attr(ino)
			c.try(&DiscardBy{Remove{Parent: in, Name: name, Dir: a.Kind == inode.Dir, Hold: hold(t)}, by(t)})
		}
		create := func(t *rapid.T) {
			c.try(&Make{Parent: dir(t), Name: name(t), What: rapid.SampledFrom([]inode.Kind{inode.File, inode.Dir}).Draw(t, "kind"),
				Mode: 0o755, Uid: rapid.Uint32Range(0, 2).Draw(t, "uid")})
		}
		actions := c.classActions(func() []inode.Ino { return slices.Concat(dirs, files) })
		maps.Copy(actions, map[string]func(*rapid.T){
			"": func(*rapid.T) {
				dirs, files = nil, []inode.Ino{inode.Root}
				c.kept.Inodes(func(a inode.Attr) bool {
					if a.Flags&inode.Trashed == 0 && a.Kind == inode.Dir {
						dirs = append(dirs, a.Ino)
					} else if a.Flags&inode.Trashed == 0 {
						files = append(files, a.Ino)
					}
					return true
				})
			},
			"make": create, "make more": create, "make still more": create, "remove": remove, "remove more": remove,
			"remove a tree": func(t *rapid.T) {
				if p := c.kept.PathOf(dir(t)); len(p) > 1 {
					c.as(by(t).Pid).rm(p)
				}
			},
			"remove for good": func(t *rapid.T) {
				c.try(&Remove{Parent: dir(t), Name: name(t), Dir: rapid.Bool().Draw(t, "rmdir"), Hold: hold(t)})
			},
			"link": func(t *rapid.T) {
				c.try(&Link{Ino: rapid.SampledFrom(files).Draw(t, "file"), Parent: dir(t), Name: name(t)})
			},
			"rename": func(t *rapid.T) {
				flags := rapid.SampledFrom([]uint32{0, 0, RenameExchange}).Draw(t, "flags")
				c.try(&ReplaceBy{Rename{Parent: dir(t), Name: name(t), NewParent: dir(t), NewName: name(t), Flags: flags, Hold: hold(t)}, by(t)})
			},
			"set": func(t *rapid.T) {
				c.try(&SetAttr{Ino: rapid.SampledFrom(append(dirs, files...)).Draw(t, "inode"), Valid: inode.SetMode | inode.SetUid | inode.SetTrash,
					Mode: 0o700, Uid: 5, Trash: rapid.SampledFrom([]uint32{0, 9, 50}).Draw(t, "trash time")})
			},
			"move out": func(t *rapid.T) {
				in, old := someTrash(t, c.kept)
				c.try(&ReplaceBy{Rename{Parent: in, Name: old, NewParent: dir(t), NewName: name(t)}, by(t)})
			},
			"recover": func(t *rapid.T) {
				sel := rapid.SampledFrom([]Selection{{}, {}, {All: true}, {At: c.now - 5e6}}).Draw(t, "selection")
				if c.kept.Trash().Upgraded() {
					c.try(&Recover{Entries: []TrashPlace{place(t), place(t)}, Selection: sel})
				} else if in, old := someTrash(t, c.kept); in != 0 {
					c.try(&Restore{Parent: in, Name: old})
				}
			},
			"read": func(t *rapid.T) {
				e, _ := c.kept.Trash().At(place(t))
				c.try(&FillLink{e.Ino})
			},
			"hold": func(t *rapid.T) {
				e, _ := c.kept.Trash().At(place(t))
				c.tryAs(1, &Hold{e.Ino})
			},
			"purge": func(t *rapid.T) { c.try(&PurgeEntries{[]TrashPlace{place(t)}}) },
			"expire": func(t *rapid.T) {
				c.now += rapid.Int64Range(0, 20).Draw(t, "seconds") * 1e9
				c.try(&Expire{Until: c.now, Max: 3})
			},
			"upgrade": func(t *rapid.T) {
				if rapid.IntRange(0, 2).Draw(t, "now") == 0 {
					c.do(&UpgradeTrash{})
				}
			},
			"separate": func(*rapid.T) { c.do(&SeparateTrash{}) },
			"tenant": func(t *rapid.T) {
				id, rule := name(t), auth.Rule{Root: dir(t)}
				c.try(&AddCredential{Name: id, Key: auth.PublicKey{id[0]}, Rule: rule})
				c.try(&SetRule{Name: id, Rule: rule})
			},
			"evict": func(t *rapid.T) {
				e, _ := c.kept.Trash().At(place(t))
				c.do(&EvictOldest{[]inode.Ino{e.Ino}, 600, 3})
			},
			"step": func(t *rapid.T) {
				if c.kept.Trash().Upgraded() {
					c.step(rapid.Int64Range(-c.now/2, 1e11).Draw(t, "by"))
				}
			},
			"reload": func(t *rapid.T) { c.kept = loaded(t, saved(t, c.kept)) },
		})
		t.Repeat(actions)
		c.do(&UpgradeTrash{})
		s := New(0)
		for i := range c.log {
			s.Apply(&c.log[i])
		}
		if !slices.EqualFunc(saved(t, s), saved(t, c.kept), sameBlock) {
			t.Fatal("the changelog gives another state")
		}
		c.now += 1e12
		for c.do(&Expire{Until: c.now + 1e9, Max: 3}).More {
		}
		c.has("~/")
	})
}

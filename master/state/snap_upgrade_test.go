package state

import (
	"math"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
)

func TestSnapKeepsItsCopies(t *testing.T) {
	give := func(c *scene, f inode.Ino, number uint8) {
		c.do(&SetMany{Inos: []inode.Ino{f}, Valid: inode.SetGoal, Goal: number})
	}
	for name, weaken := range map[string]func(*scene, inode.Ino){
		"class":        func(c *scene, f inode.Ino) { give(c, f, 1) },
		"goal":         func(c *scene, f inode.Ino) { c.do(&SetAttr{Ino: f, Valid: inode.SetGoal, Goal: 1}) },
		"up and down":  func(c *scene, f inode.Ino) { give(c, f, 5); give(c, f, 1) },
		"in the trash": func(c *scene, f inode.Ino) { c.rm("/f"); give(c, f, 1) },
		"archive":      func(c *scene, f inode.Ino) { c.do(&Archive{[]inode.Ino{f}, ArchiveSet}) },
		"made old":     func(c *scene, f inode.Ino) { c.do(&SetAttr{Ino: f, Valid: inode.SetMtime, Mtime: 1}); c.sweep(1) },
	} {
		for first, want := range map[Op]uint8{&UpgradeSnaps{}: 3, &Nop{}: 1} { // the entries of 0.4.0 replay as they did
			c := newScene(t, true)
			c.do(first)
			c.do(&SetClass{mClass{3, 3, 1, 0}.def(10)})
			c.make("/f")
			f := c.at("/f")
			give(c, f, 10)
			c.write(f, 100)
			id := c.takeSnap("/")
			weaken(c, f)
			held, _ := c.kept.Chunk(c.slot(f.In(id), 0).ID)
			c.do(&RemoveSnaps{[]inode.SnapID{id}})
			c.do(&ReapSnaps{math.MaxUint32})
			if left, _ := c.kept.Chunk(c.slot(f, 0).ID); held.Goal != want || left.Goal != 1 {
				t.Errorf("%s after %s: %d copies with the snapshot, and %d without", name, first, held.Goal, left.Goal)
			}
		}
	}
}

func TestGrantsCoverNoSnapsOfFormerTenants(t *testing.T) {
	c := newScene(t, true)
	c.make("/a/", "/b/")
	old := c.takeSnap("/")
	want := func(name string, id inode.SnapID, hidden bool) {
		t.Helper()
		if SnapsOf(loaded(t, saved(t, c.kept))).Hides(name, id) != hidden {
			t.Fatalf("snapshot %d is hidden from %s: %t", id, name, !hidden)
		}
	}
	c.admit('e', "/a")
	c.admit('b', "/b")
	c.do(&UpgradeSnaps{})
	c.do(&SetRule{"e", auth.Rule{Root: c.at("/a"), ReadOnly: true}})
	c.do(&RevokeCredential{"b"})
	c.admit('n', "/a")
	c.admit('r', "/")
	c.do(&AddCredential{"m", auth.PublicKey{'m'}, auth.Rule{Root: c.at("/a"), Mirror: true}})
	c.do(&LoadExports{exports.Table{{Number: 1, Path: "/a"}}})
	since := c.takeSnap("/")
	c.do(&SetRule{"n", auth.Rule{Root: c.at("/a"), ReadOnly: true}})
	c.do(&LoadExports{exports.Table{{Number: 2, Path: "/a"}}})
	c.do(&Enrol{Key: auth.PublicKey{1}, Root: c.at("/a")})
	for name, hidden := range map[string]bool{"e": false, "r": false, "m": false, "n": true, enrolledName(auth.PublicKey{1}): true} {
		want(name, old, hidden)
		want(name, since, false)
	}
	c.do(&ShowOldSnaps{"n"})
	want("n", old, false)
	c.do(&SetRule{"n", auth.Rule{Root: c.at("/b")}})
	want("n", since, true)
	c.do(&RevokeCredential{"n"})
	if c.do(&LoadExports{}); len(c.kept.snaps.cutoffs) > 0 {
		t.Errorf("left are %v", c.kept.snaps.cutoffs)
	}
}

func TestGrantsOnlyLoseSnapsWhenTheTenantChanges(t *testing.T) {
	add := func(c *scene, rule auth.Rule) {
		rule.Root = c.at("/h/a")
		c.do(&AddCredential{"o", auth.PublicKey{'o'}, rule})
	}
	revoke := func(c *scene) { c.do(&RevokeCredential{"o"}) }
	leave := func(c *scene) { add(c, auth.Rule{}); revoke(c) }
	export := func(c *scene) { c.do(&LoadExports{exports.Table{{Number: 1, Path: "/h/a"}}}) }
	for name, k := range map[string]struct {
		before func(*scene)
		dir    string
		hidden bool
	}{
		"first tenant":     {func(*scene) {}, "/h/a", false},
		"second host":      {func(c *scene) { add(c, auth.Rule{}) }, "/h/a", false},
		"one host left":    {func(c *scene) { c.admit('p', "/h/a"); leave(c) }, "/h/a", false},
		"a reader left":    {func(c *scene) { add(c, auth.Rule{ReadOnly: true}); revoke(c) }, "/h/a", false},
		"of the successor": {func(c *scene) { leave(c); c.takeSnap("/"); c.admit('p', "/h/a") }, "/h/a", false},
		"edited export":    {export, "/h/a", false},
		"above":            {leave, "/h", false},
		"revoked":          {leave, "/h/a", true},
		"below":            {leave, "/h/a/d", true},
		"renamed":          {func(c *scene) { leave(c); c.mv("/h/a", "/h/b") }, "/h/b", true},
		"expired":          {func(c *scene) { add(c, auth.Rule{Expires: 1}) }, "/h/a", true},
		"removed export":   {func(c *scene) { export(c); c.do(&LoadExports{}) }, "/h/a", true},
	} {
		c := newScene(t, true)
		c.do(&UpgradeSnaps{})
		c.make("/h/", "/h/a/", "/h/a/d/")
		k.before(c)
		id, origin := c.takeSnap("/"), Origin{Password: exports.Verifier{1}}
		c.do(&LoadExports{exports.Table{{Number: 1, Path: k.dir, Password: origin.Password}}})
		c.do(&Enrol{Key: auth.PublicKey{1}, Root: c.at(k.dir), Origin: origin})
		c.admit('n', k.dir)
		for _, grant := range []string{"n", enrolledName(auth.PublicKey{1})} {
			if SnapsOf(loaded(t, saved(t, c.kept))).Hides(grant, id) != k.hidden {
				t.Errorf("%s: the snapshot is hidden from %s: %t", name, grant, !k.hidden)
			}
		}
	}
}

func TestNewGrantSeesWhatAMirrorShows(t *testing.T) {
	c := newScene(t, true)
	c.do(&UpgradeSnaps{})
	c.make("/m/")
	old, shown, snaps := c.takeSnap("/m"), c.takeSnap("/m"), SnapsOf(c.kept)
	c.kept.snaps.mirrors = make([]MirrorInfo, 1)
	m := &c.kept.snaps.mirrors[0]
	m.Root, m.Newest = c.at("/m"), shown
	c.kept.snaps.tenants.put(m.Root, 0)
	snaps.beginRegrant(0).granted("n", m.Root)
	if m.Newest++; !snaps.Hides("n", old) || snaps.Hides("n", shown) {
		t.Errorf("%+v", c.kept.snaps.cutoffs)
	}
}

func TestDirectoryFromSnapHasItsQuota(t *testing.T) {
	c := newScene(t, true)
	c.do(&UpgradeSnaps{})
	c.make("/h/", "/h/gone/", "/h/gone/inner/", "/h/moved/", "/h/stays/")
	of := func(p string) QuotaOf { return QuotaOf{DirQuota, uint64(c.at(p))} }
	dirs := []string{"/h/gone", "/h/gone/inner", "/h/moved", "/h/stays"}
	for i, p := range dirs {
		c.do(&SetQuota{Of: of(p), Limits: HardLimit(inode.UsedInodes), Hard: inode.Usage{uint64(10 + i)}})
	}
	id := c.takeSnap("/h")
	c.rm("/h/gone")
	c.mv("/h/moved", "/moved")
	if n := len(loaded(t, saved(t, c.kept)).snaps.quotas.list); n != 2 {
		t.Fatalf("an image keeps %d quotas", n)
	}
	for name, how := range map[string]uint8{"h": CopyReplace, "clone": 0} {
		c.do(&CheckedSnapshot{Snapshot: Snapshot{Source: c.at("/h").In(id), Parent: inode.Root, Name: name, How: how, Most: 99}})
		c.do(&SnapshotEnd{})
	}
	for i, p := range dirs {
		if q, _ := c.kept.Quota(of(p)); q.Hard[inode.UsedInodes] != uint64(10+i) {
			t.Errorf("%s has %+v", p, q)
		}
	}
	c.do(&RemoveSnaps{[]inode.SnapID{id}})
	if c.do(&ReapSnaps{math.MaxUint32}); len(c.kept.Quotas()) != len(dirs)+1 || len(c.kept.snaps.quotas.list) > 0 {
		t.Errorf("there are %v, and kept are %v", c.kept.Quotas(), c.kept.snaps.quotas.list)
	}
}

func TestOnlyAdminsCopyQuotas(t *testing.T) {
	for _, clone := range []*CheckedSnapshot{
		{Snapshot: Snapshot{Uid: 1000}}, {Dropped: uint64(access.CapSysAdmin)}, {Dropped: uint64(access.CapImmutable)},
	} {
		c := newScene(t, true)
		c.do(&UpgradeSnaps{})
		c.make("/h/")
		for _, dir := range []inode.Ino{inode.Root, c.at("/h")} {
			c.do(&SetAttr{Ino: dir, Valid: inode.SetMode, Mode: 0o777})
		}
		c.do(&SetQuota{Of: QuotaOf{DirQuota, uint64(c.at("/h"))}, Limits: HardLimit(inode.UsedInodes)})
		clone.Source, clone.Parent, clone.Name = c.at("/h").In(c.takeSnap("/h")), inode.Root, "clone"
		clone.How, clone.Most = CopyReplace, 99
		c.do(clone)
		if c.do(&SnapshotEnd{}); len(c.kept.Quotas()) != 1 {
			t.Errorf("after %s there are %v", clone, c.kept.Quotas())
		}
	}
}

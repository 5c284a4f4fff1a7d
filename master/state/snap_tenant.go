package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/exports"
)

// A directory is occupied while a credential or a line of the exports may write to it. Once the last of them has ended,
// it may hold the former tenant's files until the next tenant comes. A later grant of it, or of a directory below it,
// does not cover the snapshots up to then. Grants of the whole file system and those of mirrors cover all.

// cutoff says which snapshots a grant does not cover. It is immutable.
type cutoff struct {
	grant string       // the name of a credential, or lineGrant
	last  inode.SnapID // this one and all before it
	shown []uint32     // but for these, which mirrors showed in place of their directories at that time
}

func (k *cutoff) fields(c *codec.Codec) {
	c.Str(&k.grant, maxName)
	c.U32((*uint32)(&k.last))
	k.shown = slices.Clone(k.shown) // Fields may write to what it encodes
	c.U32s(&k.shown, maxItems)
}

// lineGrantPrefix begins no name of a credential.
const lineGrantPrefix = "line:"

func lineGrant(line exports.Line) string {
	return lineGrantPrefix + strconv.FormatUint(exportGrant(line), 16)
}

func (b *snapTables) findCutoff(grant string) (int, bool) {
	return slices.BinarySearchFunc(b.cutoffs, grant, func(k cutoff, grant string) int { return strings.Compare(k.grant, grant) })
}

func (b *snapTables) dropCutoff(grant string) {
	if i, ok := b.findCutoff(grant); ok {
		b.cutoffs = slices.Delete(b.cutoffs, i, i+1)
	}
}

// dirAt finds the directory of a line of the exports; 0: there is none.
func (t Snaps) dirAt(path string) inode.Ino {
	dir := inode.Root
	for name := range strings.SplitSeq(path, "/") {
		if name != "" {
			dir, _ = t.s.Lookup(dir, name)
		}
	}
	return dir
}

// occupied has the directories of the grants that allow writing; false: all such grants have expired.
func (t Snaps) occupied(now int64) map[inode.Ino]bool {
	dirs := map[inode.Ino]bool{}
	for _, k := range t.s.credentials.list {
		if r := &k.Rule; !r.ReadOnly {
			dirs[r.Root] = dirs[r.Root] || !r.Expired(now-UnconfirmedStep(t.s))
		}
	}
	for _, line := range t.s.credentials.exports {
		if !line.ReadOnly {
			dirs[t.dirAt(line.Path)] = true
		}
	}
	delete(dirs, inode.Root)
	return dirs
}

// regrant is the work of an entry that changes credentials or exports.
type regrant struct {
	Snaps
	now    int64
	before map[inode.Ino]bool // see occupied
}

// beginRegrant comes before the change, and end after it.
func (t Snaps) beginRegrant(now int64) regrant {
	g := regrant{Snaps: t, now: now}
	if !t.Upgraded() {
		return g
	}
	g.before = t.occupied(now)
	for dir := range g.before { // it may be from before UpgradeSnaps, or newer than its export
		t.s.snaps.tenants.put(dir, t.s.snaps.tenants.get(dir))
	}
	return g
}

// end records the directories that have got a tenant, and forgets those that were removed.
func (g regrant) end() {
	if !g.Upgraded() {
		return
	}
	known, taken := &g.s.snaps.tenants, map[inode.Ino]inode.SnapID{}
	for dir, occupied := range g.occupied(g.now) {
		if occupied && !g.before[dir] {
			taken[dir] = g.lastOfFormer(dir)
		}
	}
	for dir, last := range taken { // only now, so that the order of the map does not matter
		known.put(dir, uint64(last))
	}
	known.list = slices.DeleteFunc(known.list, func(p pair[inode.Ino, uint64]) bool { return g.s.slotOf(p.key) == 0 })
}

// lastOfFormer returns the last snapshot that may have a former tenant's files in a directory; 0: none does.
func (g regrant) lastOfFormer(dir inode.Ino) inode.SnapID {
	b, slot := &g.s.snaps, g.s.slotOf(dir)
	if slot == 0 { // any directory may yet be moved to the path of this export
		return b.last
	}
	for ; slot != 0; slot = g.s.above(slot) {
		at := g.s.numberOf(slot)
		if g.before[at] {
			return inode.SnapID(b.tenants.get(at))
		}
		if _, left := b.tenants.find(at); left {
			return b.last
		}
	}
	return 0
}

// granted notes a new grant of a directory.
func (g regrant) granted(grant string, dir inode.Ino) {
	b, k := &g.s.snaps, cutoff{grant: grant, last: g.lastOfFormer(dir)}
	if b.dropCutoff(grant); !b.upgraded || b.none() || k.last == 0 {
		return
	}
	for i := range b.mirrors {
		if m := &b.mirrors[i]; g.s.Below(m.Root, dir) {
			k.shown = append(k.shown, uint32(m.Newest))
		}
	}
	i, _ := b.findCutoff(grant)
	b.cutoffs = slices.Insert(b.cutoffs, i, k)
}

// exportsLoaded notes the grants that begin and end with a new table of exports.
func (g regrant) exportsLoaded(old, table exports.Table) {
	stays := map[string]bool{}
	for _, line := range old {
		stays[lineGrant(line)] = false
	}
	for _, line := range table {
		grant := lineGrant(line)
		if _, known := stays[grant]; !known && line.Path != exports.MetaPath {
			g.granted(grant, g.dirAt(line.Path))
		}
		stays[grant] = true
	}
	g.s.snaps.cutoffs = slices.DeleteFunc(g.s.snaps.cutoffs, func(k cutoff) bool {
		return strings.HasPrefix(k.grant, lineGrantPrefix) && !stays[k.grant]
	})
}

// Hides reports whether a snapshot is of a tenant who had left the directory before a credential got it.
func (t Snaps) Hides(credential string, id inode.SnapID) bool {
	b, table := &t.s.snaps, t.s.credentials
	if len(b.cutoffs) == 0 || b.find(id) == nil {
		return false
	}
	grant := credential
	if k := table.Named(credential); k != nil && k.Export != nil {
		if i := slices.IndexFunc(table.exports, func(l exports.Line) bool { return l.Number == k.Export.Line }); i >= 0 {
			grant = lineGrant(table.exports[i])
		}
	}
	i, ok := b.findCutoff(grant)
	return ok && id <= b.cutoffs[i].last && !slices.Contains(b.cutoffs[i].shown, uint32(id)) &&
		id != MirrorsOf(t.s).Newest(b.find(id).Root)
}

// ShowOldSnaps lets a credential see all snapshots of its directory, until it gets another directory.
type ShowOldSnaps struct{ Name string }

// Code is OpShowOldSnaps.
func (*ShowOldSnaps) Code() OpCode { return OpShowOldSnaps }

// Fields encodes and decodes.
func (o *ShowOldSnaps) Fields(c *codec.Codec) { c.Str(&o.Name, maxName) }

func (o *ShowOldSnaps) String() string { return fmt.Sprintf("SNAPSHOW(%s)", escape(o.Name)) }

func (o *ShowOldSnaps) apply(s *State, _ *Entry, r *Result) {
	if _, ok := credentialNamed(s, o.Name, r); ok {
		s.snaps.dropCutoff(o.Name)
	}
}

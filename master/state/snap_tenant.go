package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/exports"
)

// What a directory had before a credential or a line of the exports was granted it may be a former tenant's. So a grant
// does not cover the snapshots that exist when it is made, unless it is for the whole file system or for a mirror.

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

// granted notes a new grant of the directory at a path.
func (t Snaps) granted(grant, dir string) {
	b := &t.s.snaps
	if b.dropCutoff(grant); !b.upgraded || b.none() || dir == "/" || dir == exports.MetaPath {
		return
	}
	k := cutoff{grant: grant, last: b.last}
	for i := range b.mirrors {
		if m := &b.mirrors[i]; strings.HasPrefix(t.s.PathOf(m.Root)+"/", dir+"/") {
			k.shown = append(k.shown, uint32(m.Newest))
		}
	}
	i, _ := b.findCutoff(grant)
	b.cutoffs = slices.Insert(b.cutoffs, i, k)
}

// exportsLoaded notes the grants that begin and end with a new table of exports.
func (t Snaps) exportsLoaded(old, table exports.Table) {
	stays := map[string]bool{}
	for _, line := range old {
		stays[lineGrant(line)] = false
	}
	for _, line := range table {
		grant := lineGrant(line)
		if _, known := stays[grant]; !known {
			t.granted(grant, line.Path)
		}
		stays[grant] = true
	}
	t.s.snaps.cutoffs = slices.DeleteFunc(t.s.snaps.cutoffs, func(k cutoff) bool {
		return strings.HasPrefix(k.grant, lineGrantPrefix) && !stays[k.grant]
	})
}

// Hides reports whether a snapshot was taken before a credential had the right to its directory.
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

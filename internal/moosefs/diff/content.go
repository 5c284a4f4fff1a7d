package diff

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// origin is a place of the copy that has a shared chunk. The top directory has none, so entry 0 means no place.
type origin struct {
	entry  manifest.Index
	index  uint32
	inBase bool // entry is of the old manifest
}

// pair is an inode of the new manifest, and what the copy has of it.
type pair struct {
	at, was  manifest.Index
	new, old manifest.Entry
	kept     bool
	whole    bool // none of the copy's bytes can be trusted
}

func has[T cmp.Ordered](sorted []T, item T) bool {
	_, found := slices.BinarySearch(sorted, item)
	return found
}

// eachInode visits them at their first entries.
func (d *differ) eachInode(visit func(*pair)) {
	var p pair
	for p.at = 0; d.goesOn(d.new, p.at); p.at++ {
		p.new = d.new.Entry(p.at)
		if first, _ := d.new.Find(p.new.Ino); first != p.at {
			continue
		}
		p.was, p.old, p.kept = counterpart(d.old.Manifest, &p.new)
		p.whole = !p.kept || p.new.Kind == metadata.File && d.distrusts(&p)
		visit(&p)
	}
}

func (d *differ) distrusts(p *pair) bool {
	if d.old.Emptied(p.new.Ino) || has(d.new.Writes.Files, p.new.Ino) || p.old.Small() && p.new.Flags&inode.Snapshot != 0 {
		return true
	}
	// A ctime has whole seconds, so it hides a write that follows in the same one.
	return (d.new.Writes.Gap || d.old.Writes.Blind) && (p.new.Ctime != p.old.Ctime || p.old.Ctime+1 >= d.old.Time)
}

// unchanged reports whether the copy has a chunk already, which may be a hole.
func (d *differ) unchanged(p *pair, index uint32) bool {
	id := p.new.Chunk(index)
	switch {
	case p.whole || id != p.old.Chunk(index) || d.old.Stale(p.new.Ino, index):
		return false
	case id == 0:
		return true
	}
	return manifest.Within(p.new.Size, index) == manifest.Within(p.old.Size, index) &&
		!has(d.new.Writes.Chunks, id) && !has(d.old.Locked, id)
}

func (d *differ) contents() {
	if len(d.origins) > 0 && d.old.Len() > 0 {
		d.eachInode(d.findOrigins)
	}
	d.eachInode(func(p *pair) {
		if changed := p.new.Kind == metadata.File && d.chunks(p); changed || !p.kept || d.attrsDiffer(p) {
			d.set(p)
		}
	})
}

func (d *differ) findOrigins(p *pair) {
	for index := range p.new.Chunks() {
		if n, shared := d.new.Shared(&p.new, index); shared && d.origins[n].entry == 0 && d.unchanged(p, index) {
			d.origins[n] = origin{p.was, index, true}
		}
	}
}

// chunks lists what differs in a file, and reports whether there was anything.
func (d *differ) chunks(p *pair) (changed bool) {
	var common uint64
	for index := range p.new.Chunks() {
		if p.new.Chunk(index) != 0 && d.unchanged(p, index) {
			common = min(p.old.Size, p.new.Size)
			break
		}
	}
	if changed = p.kept && (common < p.old.Size && (p.old.Chunks() > 0 || p.new.Size < p.old.Size) || d.old.Emptied(p.new.Ino)); changed {
		d.emit(Step{Record: delta.Record{Op: delta.Truncate, ID: d.id(&p.new), Size: common}, Entry: p.at})
	}
	for index := range max(p.new.Chunks(), p.old.Chunks()) {
		id := p.new.Chunk(index)
		if id == 0 && uint64(index)*metadata.ChunkSize >= common || d.unchanged(p, index) {
			continue
		}
		s := Step{Record: delta.Record{Op: delta.Chunk, ID: d.id(&p.new), Index: index, Size: p.new.Size, Common: common}, Entry: p.at, Chunk: id}
		if n, shared := d.new.Shared(&p.new, index); shared {
			d.share(&s, &d.origins[n])
		}
		d.emit(s)
		changed = true
	}
	return changed
}

// share makes a Share of a Chunk, or makes its place the origin for the others.
func (d *differ) share(s *Step, o *origin) {
	if o.inBase {
		s.Op, s.From = delta.Share, delta.Origin{ID: d.bind(o.entry), Index: o.index}
		return
	}
	switch from := d.new.Entry(o.entry); {
	case o.entry == 0 || d.new.Spoiled(from.Ino, o.index):
		*o = origin{entry: s.Entry, index: s.Index}
	case o.entry != s.Entry: // no file can take a chunk from itself
		s.Op, s.From, s.Origin = delta.Share, delta.Origin{ID: d.id(&from), Index: o.index, New: true}, from.Ino
	}
}

// attrsDiffer passes over an access time that a read may have moved since the last pass: the importer's own reads do
// that, even through a read-only export.
func (d *differ) attrsDiffer(p *pair) bool {
	a, b := p.new.Attr, p.old.Attr
	if a.Class = b.Class; a.Atime+1 >= d.old.Time {
		a.Atime = b.Atime
	}
	return a != b || !bytes.Equal(p.new.Xattrs, p.old.Xattrs) || d.settingsDiffer(&p.new, d.old.Manifest, &p.old)
}

func (d *differ) set(p *pair) {
	e, id := &p.new, d.id(&p.new)
	nanos := func(seconds uint32) int64 { return int64(seconds) * 1e9 }
	d.emit(Step{Entry: p.at, Record: delta.Record{Op: delta.Set, ID: id, Size: e.Size, Attr: delta.Attr{
		Mode: uint32(e.Mode), Uid: e.Uid, Gid: e.Gid, Extra: e.Flags.Of(manifest.KindOf(e.Kind)),
		Atime: nanos(e.Atime), Mtime: nanos(e.Mtime), Ctime: nanos(e.Ctime), Btime: nanos(min(e.Mtime, e.Ctime)),
	}}})
	for _, x := range metadata.ParseXattrs(string(e.Xattrs)) {
		d.emit(Step{Record: delta.Record{Op: delta.Xattr, ID: id, Name: x.Name, Value: x.Value}, Entry: p.at})
	}
}

// Package diff lists the records that lead from one manifest to the next. Package transfer calls it. It is pure, and
// needs one bit for each old entry and 12 bytes for each shared chunk.
//
//	diff.go     removals, and then names
//	content.go  then chunks and attributes
//
// An inode number of both manifests stands for the same inode if kind, target and device agree. That is right also if
// MooseFS has used the number again: the old file is then moved and overwritten, since its chunks have other IDs.
package diff

import (
	"bytes"
	"iter"
	"slices"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// Flaws says where a pass has sent something else than its manifest has. The answers may only change to true.
type Flaws interface {
	// Emptied is for a file that could not be read. It has no bytes, and mode 0.
	Emptied(metadata.Ino) bool
	// Stale is for a chunk that was replaced or cut before it had been read.
	Stale(ino metadata.Ino, index uint32) bool
}

// NoFlaws is for a pass that has sent all, or nothing yet.
type NoFlaws struct{}

// Emptied is false.
func (NoFlaws) Emptied(metadata.Ino) bool { return false }

// Stale is false.
func (NoFlaws) Stale(metadata.Ino, uint32) bool { return false }

// Pass is a manifest, and how it was sent.
type Pass struct {
	*manifest.Manifest
	Flaws
	Unload func() // is called now and then during a walk, which will hardly return to what it has read; may be nil
}

// Spoiled reports whether a chunk of the copy may have other bytes than its ID stands for.
func (p Pass) Spoiled(ino metadata.Ino, index uint32) bool {
	return p.Emptied(ino) || p.Stale(ino, index)
}

// Step is a record, or has Settings.
type Step struct {
	delta.Record
	Entry  manifest.Index   // that it is about; for a Bind and a Remove, of the old manifest
	Chunk  metadata.ChunkID // of a Chunk or Share; 0: a hole
	Origin metadata.Ino     // of a Share from a new file. If that is spoiled by then, the record is to be a Chunk

	// Settings are entries that need their class and trash time, which no record carries. All records before must have
	// been applied. Those that follow make the inodes that inherit from them, and write the data.
	Settings []manifest.Index
}

// maxSettings is the length at which a list of Settings ends with its directory.
const maxSettings = 1 << 14

type differ struct {
	old, new Pass
	yield    func(Step) bool
	stopped  bool
	bound    []uint64 // a bit for each old entry
	origins  []origin // see manifest.Shared
}

// Steps lists a delta. The old manifest is empty, or has the same top directory. Whatever the flaws of the new pass
// are, the records are the same, except that a Chunk may stand for a Share.
func Steps(old, new Pass) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		d := differ{old: old, new: new, yield: yield, bound: make([]uint64, old.Len()/64+1), origins: make([]origin, new.SharedLen())}
		d.bound[0] = 1
		d.removals()
		d.names()
		d.contents()
	}
}

func (d *differ) emit(s Step) { d.stopped = d.stopped || !d.yield(s) }

// unloadEvery is a number of entries.
const unloadEvery = 1 << 14

// goesOn reports whether a walk is to visit an entry.
func (d *differ) goesOn(in Pass, i manifest.Index) bool {
	if i%unloadEvery == 0 && d.old.Unload != nil && d.new.Unload != nil {
		d.old.Unload()
		d.new.Unload()
	}
	return i < in.Len() && !d.stopped
}

// counterpart finds an inode in the other manifest.
func counterpart(in *manifest.Manifest, e *manifest.Entry) (manifest.Index, manifest.Entry, bool) {
	if i, found := in.Find(e.Ino); found {
		if other := in.Entry(i); other.Kind == e.Kind && other.Rdev == e.Rdev && bytes.Equal(other.Target, e.Target) {
			return i, other, true
		}
	}
	return 0, manifest.Entry{}, false
}

// walker goes through the names of one manifest, and looks for them in the other.
type walker struct {
	own, other *manifest.Manifest
	known      bool
	parent     manifest.Index
	dir        manifest.Entry
	otherDir   manifest.Index
	dirInBoth  bool
}

// enter reports whether e is the first name of its directory.
func (w *walker) enter(e *manifest.Entry) bool {
	if w.known && e.Parent == w.parent {
		return false
	}
	w.known, w.parent, w.dir = true, e.Parent, w.own.Entry(e.Parent)
	w.otherDir, _, w.dirInBoth = counterpart(w.other, &w.dir)
	return true
}

// hasName reports whether the other manifest has e, too. twin is its counterpart.
func (w *walker) hasName(e, twin *manifest.Entry) bool {
	return w.dirInBoth && (twin.Parent == w.otherDir && bytes.Equal(twin.Name, e.Name) || w.other.Lookup(w.otherDir, e.Name) == e.Ino)
}

// bind returns the ID of an inode of the base, which is its first entry there.
func (d *differ) bind(i manifest.Index) delta.ID {
	var way []Step
	for at := i; d.bound[at/64]&(1<<(at%64)) == 0; {
		e := d.old.Entry(at)
		way = append(way, Step{Record: delta.Record{Op: delta.Bind, ID: delta.ID(at), Dir: delta.ID(e.Parent), Name: string(e.Name)}, Entry: at})
		d.bound[at/64] |= 1 << (at % 64)
		at = e.Parent
	}
	for _, s := range slices.Backward(way) {
		d.emit(s)
	}
	return delta.ID(i)
}

// id returns the ID of any inode of the new manifest. Those of new ones follow those of the base.
func (d *differ) id(e *manifest.Entry) delta.ID {
	first, _ := d.new.Find(e.Ino)
	if i, _, kept := counterpart(d.old.Manifest, e); kept || first == 0 {
		return d.bind(i)
	}
	return delta.ID(d.old.Len() + first)
}

// removals leaves out the names in directories that are gone: they go with those.
func (d *differ) removals() {
	w := walker{own: d.old.Manifest, other: d.new.Manifest}
	for i := manifest.Index(1); d.goesOn(d.old, i); i++ {
		e := d.old.Entry(i)
		if w.enter(&e); !w.dirInBoth {
			continue
		}
		if _, twin, kept := counterpart(w.other, &e); !kept || !w.hasName(&e, &twin) {
			d.emit(Step{Record: delta.Record{Op: delta.Remove, Dir: d.bind(e.Parent), Name: string(e.Name)}, Entry: i})
		}
	}
}

// settingsDiffer compares an entry of the new manifest with one of any.
func (d *differ) settingsDiffer(e *manifest.Entry, in *manifest.Manifest, other *manifest.Entry) bool {
	return e.Kind.HasClass() && (e.TrashHours != other.TrashHours || d.new.Classes[e.Class].Name != in.Classes[other.Class].Name)
}

// names goes breadth first, so a list of Settings is due at most once for each level.
func (d *differ) names() {
	var settings []manifest.Index
	firstDir := d.new.Len() // among them
	flush := func() {
		if len(settings) > 0 {
			d.emit(Step{Settings: settings})
		}
		settings, firstDir = nil, d.new.Len()
	}
	w := walker{own: d.new.Manifest, other: d.old.Manifest}
	for i := manifest.Index(0); d.goesOn(d.new, i); i++ {
		e := d.new.Entry(i)
		if i > 0 && w.enter(&e) && (e.Parent >= firstDir || len(settings) >= maxSettings) {
			flush()
		}
		_, twin, kept := counterpart(w.other, &e)
		if i > 0 && (!kept || !w.hasName(&e, &twin)) {
			r := delta.Record{Op: delta.Link, Dir: d.id(&w.dir), ID: d.id(&e), Name: string(e.Name)}
			if !kept {
				r.Op, r.Kind, r.Rdev, r.Value = delta.Make, manifest.KindOf(e.Kind), e.Rdev, string(e.Target)
			}
			d.emit(Step{Record: r, Entry: i})
		}
		first, _ := d.new.Find(e.Ino)
		if first == i && (kept && d.settingsDiffer(&e, w.other, &twin) || !kept && (i == 0 || d.settingsDiffer(&e, w.own, &w.dir))) {
			if settings = append(settings, i); e.Kind == metadata.Dir {
				firstDir = min(firstDir, i)
			}
		}
	}
	flush()
}

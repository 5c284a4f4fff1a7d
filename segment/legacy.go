package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// Releases up to 57f912e wrote the whole index, with all maps, to one of two files that took turns. A store that has no
// directory begins with the newer of them, writes the maps that do not fit into its cache to their files meanwhile,
// and removes both when its first checkpoint counts.

const (
	legacySlots     = 2
	magicCheckpoint = 0x43565256 // "VRVC"
)

func legacyName(slot int) string { return fmt.Sprintf("checkpoint-%d", slot) }

// legacySlot is the slot of a legacy checkpoint's file.
func legacySlot(name string) (int, bool) {
	for i := range legacySlots {
		if name == legacyName(i) {
			return i, true
		}
	}
	return 0, false
}

// readLegacyHeader reads the first block of a legacy checkpoint.
func readLegacyHeader(f engine.File, disk uint64) (c checkpoint, err error) {
	b := engine.Alloc(blockSize)
	defer engine.Free(b)
	if err := f.ReadAt(b, 0); err != nil {
		return c, err
	}
	if err := decodeBlock(b, magicCheckpoint, "checkpoint"); err != nil {
		return c, err
	}
	if err := c.get(b[24:]); err != nil {
		return c, err
	}
	if of := le.Uint64(b[16:]); of != disk || c.generation == 0 {
		return c, fmt.Errorf("it is checkpoint %d of disk %016x", c.generation, of)
	}
	return c, nil
}

// legacy is a legacy checkpoint that a start begins with.
type legacy struct {
	checkpoint
	pages  *pageReader
	sealed map[uint32]*savedSegment // by number
	kind   uint8                    // of the first page behind those of the segments...
	first  []byte                   // ...and its records
}

// openLegacy opens the newer legacy checkpoint and reads what it says of segments; nil: there is none.
func (s *Store) openLegacy() (*legacy, error) {
	var l *legacy
	for slot := range legacySlots {
		f, err := s.disk.Open(legacyName(slot))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return l, err
		}
		c, err := readLegacyHeader(f, s.diskID)
		if err == nil && c.lsn < s.super.lsn && c.segments <= uint32(len(s.segs)) && (l == nil || c.generation > l.generation) {
			newer := &legacy{checkpoint: c, sealed: make(map[uint32]*savedSegment)}
			newer.pages = newPageReader(f, &newer.checkpoint, blockSize)
			if l, newer = newer, l; newer == nil {
				continue
			}
			f = newer.pages.file
		}
		if err := f.Close(); err != nil {
			return l, err
		}
	}
	if l == nil {
		return nil, nil
	}
	return l, l.readSegments()
}

func (l *legacy) readSegments() (err error) {
	for {
		if l.kind, l.first, err = l.pages.next(); err != nil || l.kind != pageSegments {
			return err
		}
		d := decoder{b: l.first, segments: l.segments}
		for len(d.b) > 0 {
			g := &savedSegment{n: d.segment(), frames: d.uint32(), end: d.uint32(), chunks: d.ids()}
			l.sealed[g.n] = g
		}
		if d.err != nil {
			return d.err
		}
	}
}

// restoreLegacy makes the index of a legacy checkpoint, without what lies in segments that are not the same any more.
func (r *recovery) restoreLegacy(l *legacy) error {
	x := r.s.index
	page := func(kind uint8, records []byte) error {
		d := decoder{b: records, segments: l.segments, segSize: r.s.segSize}
		for len(d.b) > 0 {
			switch kind {
			case pageChunks:
				r.adoptLegacy(&d)
			case pageImports:
				imp := &savedImport{id: chunk.ID(d.uint64()), number: d.uint64()}
				d.uint32() // its version
				imp.extentMap, r.imports[imp.number] = d.extentMap(), imp
			default:
				d.fail(fmt.Errorf("page of kind %d", kind))
			}
		}
		return d.err
	}
	if err := page(l.kind, l.first); err != nil {
		return err
	}
	if err := l.pages.each(page); err != nil {
		return err
	}
	for _, fd := range r.found {
		if g := l.sealed[fd.g.n]; g != nil && r.same[g.n] && fd.sealedAs(g.frames, g.end) {
			fd.known = true
			fd.g.setList(blobs.Place{}, g.chunks)
			for _, id := range g.chunks {
				x.make(id).refs++
			}
		}
	}
	return nil
}

// adoptLegacy takes over the next chunk.
func (r *recovery) adoptLegacy(d *decoder) {
	s, x := r.s, r.s.index
	v := record{id: chunk.ID(d.uint64()), hide: d.uint64(), base: d.uint64(), version: chunk.Version(d.uint32()), writes: d.uint32(),
		attest: d.segment(), state: d.segment(), flags: uint16(d.uint32())}
	m := d.extentMap()
	if d.err == nil && x.find(v.id) != nil {
		d.fail(fmt.Errorf("chunk %v is there twice", v.id))
	}
	if d.err != nil {
		return
	}
	rec := x.make(v.id)
	rec.hide, rec.base, rec.version, rec.writes, rec.flags = v.hide, v.base, v.version, v.writes, v.flags&recDead
	x.point(&rec.state, v.state)
	x.point(&rec.attest, v.attest)
	s.setAlive(rec, v.flags&recAlive != 0)
	r.dropStaleEntries(rec)
	if err := r.replace(rec, &m); err != nil {
		d.fail(err)
	}
}

package segment

import (
	"errors"
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// A checkpoint is a row of pages, each with a checksum of its own. What their records mean is in saved.go.

const (
	magicPage  = 0x50565256 // "VRVP"
	pageHeader = 32
	pageFull   = 1 << 20 // bytes from which on a page takes no more records
	readAhead  = 1 << 20 // bytes of pages that are read at once
)

// The kinds of pages. Numbers are on disk. The first three are those of legacy.go.
const (
	pageSegments = iota + 1
	pageChunks
	pageImports
	pageDirectory
)

// checkpoint says what moment a row of pages is of.
type checkpoint struct {
	generation uint64 // number of the file of the pages; 0: there is no checkpoint
	lsn        uint64 // entries up to this one are in it
	at         uint64 // last LSN drawn when it was completed; durable is as of then
	bytes      uint64 // of all pages, with their padding
	pages      uint32
	segments   uint32 // in the store
	durable    [heads]mark
}

// checkpointSize is the bytes that put writes.
const checkpointSize = 88

func (c *checkpoint) put(b []byte) {
	le.PutUint64(b[0:], c.generation)
	le.PutUint64(b[8:], c.lsn)
	le.PutUint64(b[16:], c.at)
	le.PutUint64(b[24:], c.bytes)
	le.PutUint32(b[32:], c.pages)
	le.PutUint32(b[36:], c.segments)
	for i, m := range c.durable {
		le.PutUint64(b[40+16*i:], m.seq)
		le.PutUint32(b[48+16*i:], m.seg)
		le.PutUint32(b[52+16*i:], m.end)
	}
}

func (c *checkpoint) get(b []byte) error {
	*c = checkpoint{generation: le.Uint64(b), lsn: le.Uint64(b[8:]), at: le.Uint64(b[16:]), bytes: le.Uint64(b[24:]),
		pages: le.Uint32(b[32:]), segments: le.Uint32(b[36:])}
	for i := range c.durable {
		c.durable[i] = mark{le.Uint64(b[40+16*i:]), le.Uint32(b[48+16*i:]), le.Uint32(b[52+16*i:])}
	}
	if c.at < c.lsn || c.bytes%blockSize != 0 || uint64(c.pages) > c.bytes/blockSize {
		return fmt.Errorf("checkpoint %d: %d pages in %d bytes, of %d and %d", c.generation, c.pages, c.bytes, c.lsn, c.at)
	}
	return nil
}

// pageWriter appends pages to a file.
type pageWriter struct {
	file engine.File
	do   blobs.Do
	kind uint8

	generation uint64
	pages      uint32
	off        int64
	chain      uint32 // the sum over the sums of all pages
	records    []byte // of the page that is being filled
}

// flushFull writes the page if it is full.
func (w *pageWriter) flushFull() error {
	if len(w.records) < pageFull {
		return nil
	}
	return w.flush()
}

// flush writes the page, unless it is empty.
func (w *pageWriter) flush() error {
	if len(w.records) == 0 {
		return nil
	}
	n := pageHeader + len(w.records)
	b := engine.Alloc(n)
	defer engine.Free(b)
	clear(b[:pageHeader])
	clear(b[pageHeader+copy(b[pageHeader:], w.records):])
	le.PutUint32(b[0:], magicPage)
	b[4] = w.kind
	le.PutUint32(b[12:], uint32(n))
	le.PutUint64(b[16:], w.generation)
	le.PutUint32(b[24:], w.pages)
	le.PutUint32(b[8:], chunk.Sum(b[:n]))
	w.chain, w.pages, w.records = chunk.SumUpdate(w.chain, b[8:12]), w.pages+1, w.records[:0]
	for rest := b; len(rest) > 0; {
		part := rest[:min(len(rest), 2*pageFull)]
		if err := w.do(w.file, engine.Write, part, w.off); err != nil {
			return err
		}
		w.off, rest = w.off+int64(len(part)), rest[len(part):]
	}
	return nil
}

// pageReader reads the pages of a checkpoint one after the other.
type pageReader struct {
	file  engine.File
	of    *checkpoint
	page  uint32 // number of the next one
	off   int64  // where it lies
	end   int64
	chain uint32 // as of pageWriter
	ahead []byte // from off on
}

// newPageReader begins with the first page, which lies at off.
func newPageReader(f engine.File, c *checkpoint, off int64) *pageReader {
	return &pageReader{file: f, of: c, off: off, end: min(off+int64(min(c.bytes, 1<<62)), f.Size())}
}

var errShort = errors.New("it ends within a record")

// fill reads until n bytes are ahead.
func (r *pageReader) fill(n int64) error {
	if n > r.end-r.off {
		return fmt.Errorf("page %d: %w", r.page, errShort)
	}
	for int64(len(r.ahead)) < n {
		at := r.off + int64(len(r.ahead))
		b := engine.Alloc(int(min(readAhead, r.end-at)))
		err := r.file.ReadAt(b, at)
		r.ahead = append(r.ahead, b...)
		engine.Free(b)
		if err != nil {
			return err
		}
	}
	return nil
}

// next returns the kind and the records of the next page, checked; kind 0: there are no more.
func (r *pageReader) next() (kind uint8, records []byte, err error) {
	if r.page == r.of.pages {
		return 0, nil, nil
	}
	if err := r.fill(blockSize); err != nil {
		return 0, nil, err
	}
	b := r.ahead
	n := int64(le.Uint32(b[12:]))
	if le.Uint32(b) != magicPage || b[4] == 0 || le.Uint64(b[16:]) != r.of.generation || le.Uint32(b[24:]) != r.page || n < pageHeader {
		return 0, nil, fmt.Errorf("page %d is not of checkpoint %d", r.page, r.of.generation)
	}
	padded := (n + blockSize - 1) &^ (blockSize - 1)
	if err := r.fill(padded); err != nil {
		return 0, nil, err
	}
	b = r.ahead[:n]
	sum := chunk.SumUpdate(chunk.SumUpdate(chunk.Sum(b[:8]), make([]byte, 4)), b[12:])
	if sum != le.Uint32(b[8:]) {
		return 0, nil, fmt.Errorf("checksum of page %d is %08x, it says %08x", r.page, sum, le.Uint32(b[8:]))
	}
	r.chain, r.page, r.off, r.ahead = chunk.SumUpdate(r.chain, b[8:12]), r.page+1, r.off+padded, r.ahead[padded:]
	return b[4], b[pageHeader:], nil
}

// each calls fn for the pages that are left.
func (r *pageReader) each(fn func(kind uint8, records []byte) error) error {
	for {
		kind, records, err := r.next()
		if err != nil || kind == 0 {
			return err
		}
		if err := fn(kind, records); err != nil {
			return fmt.Errorf("page %d: %w", r.page-1, err)
		}
	}
}

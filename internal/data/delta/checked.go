package delta

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// Checked returns a Sink that refuses what breaks the rules of records, extents and positions, and passes the rest to
// next. It does not check whether the records fit the target's tree.
func Checked(next Sink) Sink { return &checked{next: next, open: map[uint32]uint64{}} }

type checked struct {
	next Sink
	at   Position
	file ID                // of the open chunks: the records of one file are not mixed with others
	open map[uint32]uint64 // index -> the end of that chunk in the file
}

func wrong(format string, args ...any) error {
	return status.Errorf(status.BadMessage, format, args...)
}

func (c *checked) Begin(h Header) error {
	if h.Snap.UUID.IsZero() || h.Start.Delta.IsZero() {
		return wrong("the header names no snapshot")
	}
	c.at = h.Start
	return c.next.Begin(h)
}

func (c *checked) Record(r Record) error {
	if err := r.Check(); err != nil {
		return err
	}
	if r.Op.Counts() {
		c.at.Records++
	}
	switch {
	case r.Op == Bind:
	case len(c.open) > 0 && (r.ID != c.file || r.Op != Chunk && r.Op != Set && r.Op != Lose && r.Op != Share):
		return wrong("the record (%v) lies among the chunks of file %d", &r, c.file)
	case r.Op != Chunk:
		clear(c.open)
	case len(c.open) == MaxOpen:
		return wrong("more than %d chunks have no checkpoint", MaxOpen)
	default:
		c.file, c.open[r.Index] = r.ID, min(r.Size, (uint64(r.Index)+1)*chunk.Size)
	}
	return c.next.Record(r)
}

func (c *checked) Extent(e Extent) error {
	switch end := c.open[uint32(e.Off/chunk.Size)]; {
	case e.ID != c.file || e.Off >= end || uint64(e.Len) > end-e.Off:
		return wrong("the extent (%v) lies in no chunk that was announced", &e)
	case e.Len == 0 || e.Encoding > Zstd || e.Encoding != Hole && e.Len > MaxExtent,
		len(e.Bytes) > int(e.Len) || (e.Encoding == Hole) != (len(e.Bytes) == 0):
		return wrong("the extent (%v) has a wrong length or encoding", &e)
	}
	return c.next.Extent(e)
}

func (c *checked) Checkpoint(p Position) error {
	if p.Delta != c.at.Delta || p.Records != c.at.Records {
		return wrong("a checkpoint for %d records follows %d", p.Records, c.at.Records)
	}
	clear(c.open)
	return c.next.Checkpoint(p)
}

func (c *checked) End(records uint64) error {
	if records != c.at.Records || len(c.open) > 0 {
		return wrong("the end after %d records is not in its place", c.at.Records)
	}
	return c.next.End(records)
}

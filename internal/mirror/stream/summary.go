package stream

import (
	"fmt"
	"io"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
)

// Summary is a Sink that verifies the data of a delta, and counts.
type Summary struct {
	delta.Header
	Added   uint64 `json:"names_added"`
	Removed uint64 `json:"names_removed"`
	Inodes  uint64 `json:"inodes"` // new or changed
	Bytes   uint64 `json:"bytes"`
	Lost    uint64 `json:"lost"`

	Dump io.Writer `json:"-"` // gets a line for each item, unless it is nil
	buf  []byte
}

func (s *Summary) dump(format string, args ...any) (err error) {
	if s.Dump != nil {
		_, err = fmt.Fprintf(s.Dump, format+"\n", args...)
	}
	return err
}

// Begin implements delta.Sink, as do the other methods.
func (s *Summary) Begin(h delta.Header) error {
	s.Header, s.buf = h, make([]byte, delta.MaxExtent)
	return s.dump("delta %v from %q %v to %q %v, after %d records",
		h.Start.Delta, h.Base.Name, h.Base.UUID, h.Snap.Name, h.Snap.UUID, h.Start.Records)
}

func (s *Summary) Record(r delta.Record) error {
	switch r.Op {
	case delta.Make, delta.Link:
		s.Added++
	case delta.Remove:
		s.Removed++
	case delta.Set:
		s.Inodes++
	case delta.Lose:
		s.Lost++
	}
	return s.dump("%v", &r)
}

func (s *Summary) Extent(e delta.Extent) error {
	if e.Encoding != delta.Hole {
		if _, err := zip.Unpack(&e, s.buf); err != nil {
			return err
		}
		s.Bytes += uint64(e.Len)
	}
	return s.dump("%v", &e)
}

func (s *Summary) Checkpoint(p delta.Position) error {
	return s.dump("checkpoint %d %s", p.Records, p.Token())
}

func (s *Summary) End(records uint64) error { return s.dump("end %d", records) }

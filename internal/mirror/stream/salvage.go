package stream

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
)

// Salvager takes what is whole of a stream. Each record is right in itself, but their order is not checked.
type Salvager interface {
	Record(delta.Record) error
	Extent(delta.Extent) error
	// Gap says that any number of items is lost at this place.
	Gap(why error)
}

const (
	frameSpan = headSize + maxFrame + sha256.Size
	// maxSearch bounds the search for a first frame in what may be no stream at all.
	maxSearch = 64 << 20
)

// ErrBeginning is about the bytes before the first frame.
var ErrBeginning = errors.New("the first bytes of the stream are damaged or missing, or it needs a later Varve")

// Salvage reads a stream like Read, but passes over the frames that are damaged or missing. It returns ErrBeginning and
// ErrTrailing only when the sink has had all items.
func Salvage(in io.Reader, sink Salvager) error {
	s := salvage{in: bufio.NewReaderSize(in, 8*frameSpan), sink: sink}
	s.frames.in = s.in
	beginning := s.frames.begin() // only if no frame follows is this more than a bad byte
	for !s.ended {
		b, err := s.peek(frameSpan)
		if err != nil {
			return err
		}
		expected := s.frames.frames
		s.frames.in = bytes.NewReader(b)
		if s.items, err = s.frames.next(); err == nil {
			_, _ = s.in.Discard(int(s.frames.off - s.frames.start)) // they were peeked
			if err := s.passItems(); err != nil {
				return errors.Join(beginning, err)
			}
			continue
		}
		s.frames.off = s.frames.start
		doubtful := beginning != nil && expected == 0
		found, failure := s.resync(expected, doubtful)
		switch {
		case failure != nil:
			return failure
		case found:
			sink.Gap(fmt.Errorf("%w; it goes on at byte %d with frame %d", err, s.frames.off, s.frames.frames))
		case doubtful:
			return beginning
		default:
			sink.Gap(err)
			return nil
		}
	}
	s.frames.in = s.in
	if beginning != nil {
		return errors.Join(ErrBeginning, s.frames.end())
	}
	return s.frames.end()
}

type salvage struct {
	reader
	in    *bufio.Reader
	sink  Salvager
	delta delta.UUID // zero until a header or checkpoint has come
	ended bool
}

func (s *salvage) peek(n int) ([]byte, error) {
	b, err := s.in.Peek(n)
	if err == io.EOF {
		err = nil
	}
	return b, err
}

func (s *salvage) skip(n int) {
	_, _ = s.in.Discard(n) // they were peeked
	s.frames.off += int64(n)
}

func (s *salvage) passItems() (err error) {
	for len(s.items) > 0 && err == nil && !s.ended {
		switch tag := s.items[0]; tag {
		case tagHeader:
			err = pass(&s.reader, func(h delta.Header) error { return s.position(h.Start) })
		case tagRecord:
			err = pass(&s.reader, s.record)
		case tagExtent:
			err = pass(&s.reader, s.extent)
		case tagCheckpoint:
			err = pass(&s.reader, s.position)
		case tagEnd:
			s.ended = true
		default:
			err = s.frames.damaged("an item has the unknown tag %d", tag)
		}
	}
	return err
}

func (s *salvage) record(r delta.Record) error {
	if err := r.Check(); err != nil {
		return err
	}
	return s.sink.Record(r)
}

func (s *salvage) extent(e delta.Extent) error {
	if e.Len > chunk.Size || e.Encoding != delta.Hole && e.Len > delta.MaxExtent {
		return s.frames.damaged("the extent (%v) is too long", &e)
	}
	return s.sink.Extent(e)
}

func (s *salvage) position(p delta.Position) error {
	if !s.delta.IsZero() && p.Delta != s.delta {
		return s.frames.damaged("a part is of another stream; leave it out")
	}
	s.delta = p.Delta
	return nil
}

// resync moves from a bad frame to the next whole one. A file in the stream may itself be a stream, or be made to look
// like one. So a frame counts only where the bad one's head points to, or if the frames from it on are too long for one
// frame to contain, or reach the end.
func (s *salvage) resync(expected uint64, bounded bool) (found bool, _ error) {
	b, err := s.peek(3 * frameSpan)
	resume := func(at int) (bool, error) {
		s.frames.chain = chainAt(b, at)
		s.skip(at)
		return s.frames.frames >= expected, nil // else parts are repeated, or another stream has begun
	}
	if size := sizeOfFrame(b); size > 0 && le.Uint64(b) == expected {
		if size >= len(b) {
			return false, err
		} else if endOfChain(b, size) > size && le.Uint64(b[size:]) == expected+1 {
			return resume(size)
		}
	}
	for ; err == nil && len(b) > 0 && (!bounded || s.frames.off < maxSearch); b, err = s.peek(3 * frameSpan) {
		for at := sha256.Size; at < min(len(b), maxFrame+sha256.Size); at++ {
			end := endOfChain(b, at)
			if end-at > maxFrame || end > at && len(bytes.TrimLeft(b[end:], "\x00")) == 0 {
				return resume(at)
			}
			at = end
		}
		s.skip(min(len(b), maxFrame))
	}
	return false, err
}

// sizeOfFrame is 0 unless b begins with a right head.
func sizeOfFrame(b []byte) int {
	if len(b) < headSize {
		return 0
	}
	stored := le.Uint32(b[8:])
	if stored == 0 || stored > maxFrame || chunk.Sum(b[:16]) != le.Uint32(b[16:]) {
		return 0
	}
	return headSize + int(stored) + sha256.Size
}

// chainAt is the chain that the frame at a place claims to continue.
func chainAt(b []byte, at int) chain {
	return chain{le.Uint64(b[at:]), [sha256.Size]byte(b[at-sha256.Size:])}
}

// endOfChain returns where the whole frames from a place on end.
func endOfChain(b []byte, at int) int {
	for {
		end := at + sizeOfFrame(b[at:])
		if end == at || end > len(b) {
			return at
		}
		c := chainAt(b, at)
		if c.add(b[at : end-sha256.Size]); c.sum != [sha256.Size]byte(b[end-sha256.Size:]) {
			return at
		}
		at = end
	}
}

package feed

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// ErrGap says that the feed cannot give all changes that follow a cursor.
var ErrGap = errors.New("changes are missing")

// Reader returns each record behind a cursor once, in order, or else fails.
type Reader struct {
	dir     fs.FS
	segment *segment
	after   Cursor // of the last record that it has returned, or that it was opened with
	found   bool   // it has read a line with that cursor
	before  uint64 // the segment before the first one that it has read; 0: there is none, or it has gone back to it
}

// Open returns a reader of the records behind a cursor, or with nil of all that the feed has.
func Open(dir fs.FS, after *Cursor) (*Reader, error) {
	numbers, err := Segments(dir)
	if err != nil {
		return nil, err
	}
	if after != nil {
		slices.Reverse(numbers)
	}
	failure := ErrNoFeed
	for i, number := range numbers {
		s, err := openSegment(dir, number)
		if errors.Is(err, fs.ErrNotExist) { // it has expired meanwhile
			continue
		} else if err != nil {
			return nil, err
		}
		first, err := s.next()
		if err == nil && (after == nil || first.Cursor.Seq <= after.Seq) {
			if after == nil {
				after = &first.Cursor
			}
			r := &Reader{dir: dir, segment: s, after: *after}
			if i+1 < len(numbers) && numbers[i+1] < number {
				r.before = numbers[i+1]
			}
			if _, err = r.isNew(first); err == nil {
				return r, nil
			}
		}
		if s.close(); err == nil {
			failure = fmt.Errorf("%w: the records behind the cursor %s have expired", ErrGap, after)
		} else if !ended(err) {
			return nil, err
		}
	}
	return nil, failure
}

// Close closes the file that is being read.
func (r *Reader) Close() { r.segment.close() }

// Next returns the next record, and its line as it is stored, which is valid until the next call. At the end of the feed
// it returns io.EOF, and may be called again later. A record of the kind Gap comes with ErrGap.
func (r *Reader) Next() (*Record, []byte, error) {
	for {
		l, err := r.nextLine()
		if err != nil {
			return nil, nil, err
		}
		if isNew, err := r.isNew(l); err != nil {
			return nil, nil, err
		} else if !isNew {
			continue
		}
		if r.after = l.Cursor; l.Kind == Gap {
			err = fmt.Errorf("%w: %s", ErrGap, l.Reason)
		}
		return &l.Record, r.segment.text, err
	}
}

// isNew reports whether a line is the next record. Older ones precede the cursor, or were also written by a recorder
// that had lost its lock. But an older gap behind the cursor is that of a backup which has taken the feed back.
func (r *Reader) isNew(l *Line) (bool, error) {
	switch older := l.Cursor.Seq < r.after.Seq; {
	case l.Cursor == r.after:
		r.found = true
		return false, nil
	case l.Cursor.Seq == r.after.Seq, older && r.found && l.Kind == Gap:
		return false, r.errForeign()
	case older:
		return false, nil
	case l.Checkpoint != nil:
		return false, fmt.Errorf("%w: the records behind the cursor %s have expired, or are damaged", ErrGap, r.after)
	}
	return true, nil
}

func (r *Reader) errForeign() error {
	return fmt.Errorf("%w: the cursor %s is of another feed, or from before a backup was restored", ErrGap, r.after)
}

// nextLine goes from one segment to the next.
func (r *Reader) nextLine() (*Line, error) {
	for {
		l, end := r.segment.next()
		if !ended(end) || r.segment.stillLast(r.dir) {
			return l, end
		}
		numbers, err := Segments(r.dir)
		if err != nil {
			return nil, err
		}
		var number uint64
		switch i, _ := slices.BinarySearch(numbers, r.segment.number+1); {
		case i < len(numbers):
			number = numbers[i]
		case r.segment.gone(r.dir):
			return nil, r.errForeign()
		case r.found || errors.Is(end, ErrDamaged):
			r.segment.unlisted = listEvery
			return nil, end
		case r.before == 0:
			return nil, r.errForeign()
		default: // a recorder that had lost its lock may have come further than its successor has yet
			number, r.before = r.before, 0
		}
		if l, err := r.segment.next(); !ended(err) { // it may have grown before the next one was begun
			return l, err
		}
		next, err := openSegment(r.dir, number)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		r.segment.close()
		r.segment = next
	}
}

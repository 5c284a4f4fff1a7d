package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/master/journal/files"
)

// ErrCompacted says that a log lacks entries, because an image has taken their place.
var ErrCompacted = errors.New("the changelog no longer has these entries")

// Tail reads the committed entries of a log that another process writes. It takes no lock and changes nothing. It keeps
// no file open between calls, and so notices when its file is reused, or replaced by a backup. One goroutine owns it.
type Tail struct {
	dir   string
	index uint64 // of the last entry that Read has returned

	head    header      // of the file that is being read
	last    int64       // offset of the last frame that was read; 0: only the header was
	sum     uint32      // of that
	end     int64       // offset behind it
	pending []Committed // the entries behind index, which are not known to be committed
}

// OpenTail returns a Tail of the log in dir whose first entry is after+1, which need not exist yet.
func OpenTail(dir string, after uint64) (*Tail, error) {
	numbers, err := listFiles(files.Host(dir))
	if err != nil {
		return nil, err
	}
	t, begun := &Tail{dir: dir, index: after}, false
	for _, number := range slices.Backward(numbers) {
		h, err := t.headerOf(number)
		switch {
		case errors.Is(err, errBlank) && !begun: // made ready, and not used yet
		case err != nil:
			return nil, fmt.Errorf("%s: %w", t.path(number), err)
		case h.Before.Index <= after:
			t.enter(h)
			return t, nil
		default:
			begun = true
		}
	}
	if !begun {
		return nil, fmt.Errorf("%s: no changelog file (*%s) here", dir, suffix)
	}
	return nil, fmt.Errorf("%s: entry %d: %w", dir, after+1, ErrCompacted)
}

func (t *Tail) path(number uint64) string { return filepath.Join(t.dir, fileName(number)) }

func (t *Tail) enter(h header) { t.head, t.last, t.sum, t.end = h, 0, h.sum, page }

// open turns read-ahead off: the writer's direct writes would have to drop those pages from the cache.
func (t *Tail) open(number uint64) (*os.File, error) {
	f, err := os.Open(t.path(number))
	if err == nil {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only advice
	}
	return f, err
}

// headerOf returns errBlank for a file that was not begun under this number.
func (t *Tail) headerOf(number uint64) (header, error) {
	f, err := t.open(number)
	if err != nil {
		return header{}, err
	}
	defer f.Close()
	b := make([]byte, page)
	if _, err := f.ReadAt(b, 0); err != nil {
		return header{}, err
	}
	h, err := decodeHeader(b)
	if err == nil && h.Number != number {
		err = errBlank
	}
	return h, err
}

// Read returns the next committed entries, or none if the voter has written of no others yet. It sets Index, Term,
// Members and Data. After an error the Tail is of no use.
func (t *Tail) Read() ([]Committed, error) {
	for {
		// Before the frames: a file is complete when the next one has a header.
		next, err := t.headerOf(t.head.Number + 1)
		if errors.Is(err, codec.ErrNewer) || errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		continued := err == nil
		list, err := t.readFrames()
		if err != nil || len(list) > 0 || !continued {
			return list, err
		}
		if next.PrevNonce != t.head.Nonce || next.PrevEnd != uint64(t.end) || next.PrevSum != t.sum {
			why := fmt.Sprintf("the next file does not continue it here, but at %d", next.PrevEnd)
			return nil, &CorruptError{File: t.path(t.head.Number), Offset: t.end, Why: why}
		}
		t.enter(next)
	}
}

// readFrames reads on in the current file, until it has entries for frameFill bytes of it or finds no further frame.
func (t *Tail) readFrames() (list []Committed, _ error) {
	f, err := t.open(t.head.Number)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var seal [8]byte
	if _, err := f.ReadAt(seal[:], t.last); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(seal[4:]) != t.sum {
		return nil, fmt.Errorf("%s has been replaced while it was read", f.Name())
	}
	for start := t.end; len(list) == 0 || t.end-start < frameFill; {
		fr, records, err := t.frameAtEnd(f)
		if errors.Is(err, errBlank) || errors.Is(err, errFrame) { // or still being written
			break
		}
		if err == nil {
			err = decodeRecords(&fr, records, t.take)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: offset %d: %w", f.Name(), t.end, err)
		}
		t.last, t.sum, t.end = t.end, fr.sum, t.end+int64(padded(int(fr.Length)))
		if fr.Hard.Commit > t.index {
			n := min(fr.Hard.Commit-t.index, uint64(len(t.pending)))
			list, t.pending, t.index = append(list, t.pending[:n]...), t.pending[n:], t.index+n
		}
	}
	return list, nil
}

// frameAtEnd reads the frame that follows the last one.
func (t *Tail) frameAtEnd(f io.ReaderAt) (frame, []byte, error) {
	room := int64(t.head.Size) - t.end
	if room < page {
		return frame{}, nil, errBlank
	}
	b := make([]byte, page)
	if _, err := f.ReadAt(b, t.end); err != nil {
		return frame{}, nil, err
	}
	fr, err := parseFrame(b, room)
	if err != nil {
		return fr, nil, err
	}
	if fr.Number != t.head.Number || fr.Nonce != t.head.Nonce {
		return fr, nil, errBlank // left by the file's former life
	}
	if fr.Length > page {
		b = append(b, make([]byte, fr.Length-page)...)
		if _, err := f.ReadAt(b[page:], t.end+page); err != nil {
			return fr, nil, err
		}
	}
	records, err := checkFrame(&fr, b)
	if err == nil && (fr.Offset != uint64(t.end) || fr.PrevSum != t.sum) {
		err = errPlace
	}
	return fr, records, err
}

// take puts a record into pending, where it replaces the entry of its index and all behind that.
func (t *Tail) take(r *record) error {
	switch next := t.index + uint64(len(t.pending)) + 1; {
	case r.Index <= t.index:
		t.pending = nil
	case r.Kind == recordMark:
		return fmt.Errorf("entry %d: %w", t.index+1, ErrCompacted)
	case r.Index > next:
		return fmt.Errorf("entry %d follows entry %d", r.Index, next-1)
	default:
		c := Committed{Index: r.Index, Term: r.Term, Members: r.Type != 0}
		if !c.Members && len(r.Data) > 0 {
			c.Data = r.Data
		}
		t.pending = append(t.pending[:r.Index-t.index-1], c)
	}
	return nil
}

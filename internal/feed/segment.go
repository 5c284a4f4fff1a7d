package feed

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/json"
)

// ErrNoFeed says that no recorder has written to a directory.
var ErrNoFeed = errors.New("there is no feed of changes in this directory")

// ErrDamaged is a line that is no JSON, or does not follow the one before it. Its segment ends there.
var ErrDamaged = errors.New("the feed is damaged")

// SegmentName is the name of a segment's file.
func SegmentName(number uint64) string { return fmt.Sprintf("%012d.jsonl", number) }

// Segments lists the numbers of the segments, in ascending order.
func Segments(dir fs.FS) (numbers []uint64, _ error) {
	entries, err := fs.ReadDir(dir, ".")
	for _, e := range entries {
		n, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), ".jsonl"), 10, 63)
		if err == nil && e.Name() == SegmentName(n) {
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

// segment reads one file, which may still grow.
type segment struct {
	number uint64
	file   fs.File
	in     *bufio.Reader
	text   []byte // of the last line; without its end while it is incomplete
	lines  int    // that were valid
	at     Cursor // of the last of them
	damage error

	unlisted int // how often stillLast may say yes before the directory is listed again
}

func openSegment(dir fs.FS, number uint64) (*segment, error) {
	f, err := dir.Open(SegmentName(number))
	if err != nil {
		return nil, err
	}
	return &segment{number: number, file: f, in: bufio.NewReaderSize(f, 256<<10)}, nil
}

func (s *segment) close() { _ = s.file.Close() } // it was only read

// gone reports whether the file has lost its name, perhaps to another, as in a feed that was removed and begun anew.
func (s *segment) gone(dir fs.FS) bool {
	open, _ := s.file.Stat()
	named, err := fs.Stat(dir, SegmentName(s.number))
	knowsInodes := os.SameFile(open, open)
	return errors.Is(err, fs.ErrNotExist) || err == nil && knowsInodes && !os.SameFile(open, named)
}

// listEvery is how often a reader may come to the end of the feed without listing the directory.
const listEvery = 100

// stillLast spares a reader that waits most listings. It overlooks later segments if the very next one was removed.
func (s *segment) stillLast(dir fs.FS) bool {
	if s.unlisted > 0 {
		s.unlisted--
		if _, err := fs.Stat(dir, SegmentName(s.number+1)); errors.Is(err, fs.ErrNotExist) && !s.gone(dir) {
			return true
		}
	}
	s.unlisted = 0
	return false
}

// ended reports whether an error of next only says that the segment has no further line.
func ended(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, ErrDamaged) }

// next returns io.EOF until the next line is complete.
func (s *segment) next() (*Line, error) {
	if s.damage != nil {
		return nil, s.damage
	}
	if n := len(s.text); n > 0 && s.text[n-1] == '\n' {
		s.text = s.text[:0]
	}
	for err := bufio.ErrBufferFull; err != nil; {
		var part []byte
		part, err = s.in.ReadSlice('\n')
		if s.text = append(s.text, part...); err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
	}
	l := new(Line)
	err := json.Unmarshal(s.text, l)
	if k := l.Checkpoint; k != nil && k.Format > Format {
		return nil, fmt.Errorf("%s has format %d: %w", SegmentName(s.number), k.Format, codec.ErrNewer)
	}
	if err != nil || !s.follows(l) {
		s.damage = fmt.Errorf("%w in line %d of %s", ErrDamaged, s.lines+1, SegmentName(s.number))
		return nil, s.damage
	}
	s.lines, s.at = s.lines+1, l.Cursor
	return l, nil
}

func (s *segment) follows(l *Line) bool {
	if k := l.Checkpoint; k != nil {
		return k.Format == Format && k.Seq <= l.Cursor.Seq && (s.lines == 0 || l.Cursor == s.at)
	}
	return s.lines > 0 && l.Kind != "" && l.Cursor.Seq == s.at.Seq+1
}

// End is how far a feed has been written.
type End struct {
	Cursor     Cursor     // of the newest record
	Checkpoint Checkpoint // the newest one
	Segment    uint64     // the highest number in use; also with ErrNoFeed
	Written    uint64     // the segment that has Cursor; later ones have no line
}

// EndOf reads the newest segment that has a line.
func EndOf(dir fs.FS) (end End, _ error) {
	numbers, err := Segments(dir)
	if err != nil {
		return end, err
	}
	for _, number := range slices.Backward(numbers) {
		end.Segment = max(end.Segment, number)
		s, err := openSegment(dir, number)
		if err != nil {
			return end, err
		}
		for err == nil {
			var l *Line
			if l, err = s.next(); err == nil && l.Checkpoint != nil {
				end.Checkpoint = *l.Checkpoint
			}
		}
		if s.close(); !ended(err) {
			return end, err
		}
		if end.Cursor = s.at; s.lines > 0 {
			end.Written = number
			return end, nil
		}
	}
	return end, ErrNoFeed
}

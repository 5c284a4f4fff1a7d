package stream

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/internal/daemon/durable"
)

// Split writes to the new files PREFIX.0001 and so on, each of a size. They are on disk when Close has returned.
func Split(prefix string, size int64) io.WriteCloser { return &splitter{prefix: prefix, size: size} }

type splitter struct {
	prefix     string
	size, room int64
	parts      int
	file       *os.File
}

func (s *splitter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		if s.file == nil {
			s.parts, s.room = s.parts+1, s.size
			s.file, err = os.OpenFile(fmt.Sprintf("%s.%04d", s.prefix, s.parts), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			continue
		}
		var wrote int
		wrote, err = s.file.Write(b[n:][:min(int64(len(b)-n), s.room)])
		if n, s.room = n+wrote, s.room-int64(wrote); s.room == 0 {
			err = s.Close()
		}
	}
	return n, err
}

func (s *splitter) Close() error {
	f := s.file
	if s.file = nil; f == nil {
		return nil
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(f.Name()))
}

// Join reads files one after the other. If only the numbers at the ends of their names differ, it goes by those.
func Join(names []string) (in io.ReadCloser, size int64, err error) {
	return join(withoutSidecars(names), false)
}

// prefixOfPart is "" for a name that Split has not made.
func prefixOfPart(name string) string {
	if prefix := strings.TrimRight(name, "0123456789"); len(name)-len(prefix) >= 4 && strings.HasSuffix(prefix, ".") {
		return prefix
	}
	return ""
}

// sidecar matches the checksums, signatures and notes that the pattern PREFIX.* finds beside parts.
var sidecar = regexp.MustCompile(`(?i)\.((sha\d*|md5|b[23]|check)?(sums?)?|par2|sig|asc|txt|log|list|json)$`)

func withoutSidecars(names []string) []string {
	if !slices.ContainsFunc(names, func(name string) bool { return prefixOfPart(name) != "" }) {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		if !sidecar.MatchString(name) {
			return false
		}
		_, begins := headerOf([]string{name})
		return !begins
	})
}

// byNumbers sorts the names that differ only in the numbers at their ends, and keeps the order otherwise.
func byNumbers(names []string) []string {
	stem := func(name string) string { return strings.TrimRight(name, "0123456789") }
	first := map[string]int{}
	for i, name := range slices.Backward(names) {
		first[stem(name)] = i
	}
	return slices.SortedFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(first[stem(a)]-first[stem(b)], len(a)-len(b), cmp.Compare(a, b))
	})
}

func join(names []string, zeroBadSectors bool) (in io.ReadCloser, size int64, err error) {
	numbered := true
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return nil, 0, err
		}
		size += info.Size()
		numbered = numbered && strings.TrimRight(name, "0123456789") == strings.TrimRight(names[0], "0123456789")
	}
	if numbered {
		names = byNumbers(names)
	}
	return &joiner{names: names, zeroBadSectors: zeroBadSectors}, size, nil
}

type joiner struct {
	names          []string
	file           *os.File
	zeroBadSectors bool
}

// skipSector reads zeros in place of a sector.
func (j *joiner) skipSector(b []byte) (int, error) {
	b = b[:min(len(b), 4096)]
	clear(b)
	off, err := j.file.Seek(int64(len(b)), io.SeekCurrent)
	if info, gone := j.file.Stat(); gone != nil || off >= info.Size() { // a file system that is gone never reports an end
		err = j.Close()
	}
	return len(b), err
}

func (j *joiner) Read(b []byte) (n int, err error) {
	for n == 0 && err == nil && len(b) > 0 {
		switch {
		case j.file != nil:
			if n, err = j.file.Read(b); err == io.EOF {
				err = j.Close()
			} else if j.zeroBadSectors && errors.Is(err, syscall.EIO) {
				n, err = j.skipSector(b)
			}
		case len(j.names) == 0:
			err = io.EOF
		default:
			j.file, err = os.Open(j.names[0])
			j.names = j.names[1:]
		}
	}
	return n, err
}

func (j *joiner) Close() error {
	f := j.file
	if j.file = nil; f == nil {
		return nil
	}
	return f.Close()
}

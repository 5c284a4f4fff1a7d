// Package source reads a MooseFS: the directory of its master or metalogger, and a mount. It changes neither. Package
// transfer and 'varve import plan' call it. A Log belongs to one goroutine, and a Mount serves any number.
//
//	directory.go  the newest image, and the changelog
//	mount.go      the bytes of files
//	master.go     the master's version, and the way of questions to it
//	answers.go    what it says of inodes, directories and classes
//	listing.go    directories that are too large for an answer
package source

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// imageNames are those of a stopped master, of one that runs, and of a metalogger.
var imageNames = []string{"metadata.mfs", "metadata.mfs.back", "metadata_ml.mfs.back"}

const (
	maxLine = 1 << 20
	fresh   = "get a newer image: the master saves one each hour and when you restart it, and a metalogger fetches that when you restart it"
)

// Directory is that of a master or metalogger, or a copy of it.
type Directory string

// explain gives an error of package metadata its remedy.
func explain(path string, err error, ofImage bool) error {
	var remedy string
	switch {
	case errors.Is(err, metadata.ErrUnknown) || errors.Is(err, metadata.ErrFork):
		remedy = otherVersions
	case errors.Is(err, metadata.ErrCut) || errors.Is(err, metadata.ErrDamaged) && ofImage:
		remedy = "if it is a copy, copy it again; otherwise " + fresh
	case errors.Is(err, metadata.ErrDamaged):
		remedy = "if all these files are of one cluster, " + fresh
	default:
		return err
	}
	return fmt.Errorf("%s: %w; %s", path, err, remedy)
}

// openImage returns the one with the highest version.
func (d Directory) openImage() (newest *os.File, err error) {
	if _, err := os.ReadDir(string(d)); err != nil {
		return nil, fmt.Errorf("%w; --metadata must name the DATA_PATH of MooseFS's master or metalogger", err)
	}
	var highest uint64
	for _, name := range imageNames {
		f, err := os.Open(filepath.Join(string(d), name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var version uint64
		if err == nil {
			version, err = metadata.ImageVersion(io.NewSectionReader(f, 0, maxLine))
		}
		if err == nil && (newest == nil || version > highest) {
			f, newest, highest = newest, f, version
		}
		if _ = f.Close(); err != nil {
			_ = newest.Close()
			return nil, explain(filepath.Join(string(d), name), err, true)
		}
	}
	if found, _ := filepath.Glob(filepath.Join(string(d), "metadata*.sfs*")); newest == nil && len(found) > 0 {
		return nil, fmt.Errorf("%s is of SaunaFS; %s", d, otherVersions)
	}
	if newest == nil {
		return nil, fmt.Errorf("%s has none of %s; --metadata must name the DATA_PATH of MooseFS's master or metalogger. "+
			"If that is new, restart the master and then the metalogger", d, strings.Join(imageNames, ", "))
	}
	return newest, nil
}

// interruptible is a reader that ends with its context.
type interruptible struct {
	ctx context.Context
	io.Reader
}

func (r interruptible) Read(b []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.Reader.Read(b)
}

// Load reads the newest image, and then the lines from its version on, which the tree observes after see has got them.
// The log that it returns goes on with that. It also shows each line from the version since on to watch, as far as
// older files still have them.
func (d Directory) Load(ctx context.Context, see func(*metadata.Tree, metadata.Line), since uint64, watch func(metadata.Line)) (*metadata.Tree, *Log, error) {
	f, err := d.openImage()
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	tree, err := metadata.ReadImage(interruptible{ctx, f})
	if err != nil {
		return nil, nil, explain(f.Name(), err, true)
	}
	log := d.Log(min(since, tree.Version), func(l metadata.Line) {
		if l.Version >= since {
			watch(l)
		}
		if l.Version >= tree.Version {
			see(tree, l)
			tree.Observe(l)
		}
	})
	log.needed = tree.Version
	return tree, log, log.Await(ctx, 0, 0)
}

// Log passes on the lines of all changelog files in their order, each once.
type Log struct {
	dir     Directory
	visit   func(metadata.Line)
	next    uint64
	needed  uint64           // lines from this version on must not be missing
	offsets map[string]int64 // how far it has read the file that begins with a line
}

// Log begins at a version.
func (d Directory) Log(from uint64, visit func(metadata.Line)) *Log {
	return &Log{dir: d, visit: visit, next: from, needed: from, offsets: map[string]int64{}}
}

// Version is that of the first line that the directory lacks.
func (l *Log) Version() uint64 { return max(l.next, l.needed) }

var errGap = errors.New("if it is a copy, copy the image and all changelog files again; otherwise " + fresh)

// Await reads all that is there, and then waits for a while that Version reaches a version. It is no error if it does not.
func (l *Log) Await(ctx context.Context, version uint64, patience time.Duration) error {
	for end := time.Now().Add(patience); ; {
		err := l.read(ctx)
		if errors.Is(err, errGap) { // the master may have been renaming its files
			err = l.read(ctx)
		}
		if err != nil || l.Version() >= version || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(min(10*time.Millisecond+patience/100, patience)):
		}
	}
}

type logFile struct {
	*os.File
	firstLine string
	first     uint64
}

// open opens all files before it reads any, since the master renames them each hour.
func (l *Log) open() (files []logFile, err error) {
	entries, err := os.ReadDir(string(l.dir))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "changelog") || !strings.HasSuffix(e.Name(), ".mfs") {
			continue
		}
		f, err := os.Open(filepath.Join(string(l.dir), e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return files, err
		}
		text, err := bufio.NewReader(io.NewSectionReader(f, 0, maxLine)).ReadString('\n')
		if err != nil { // it has no whole line yet
			_ = f.Close()
			continue
		}
		line, _ := metadata.ParseLine([]byte(text)) // readFile reports that
		files = append(files, logFile{f, text, line.Version})
	}
	slices.SortFunc(files, func(a, b logFile) int { return cmp.Compare(a.first, b.first) })
	return files, nil
}

// endsBefore reports whether the end of a file shows that it has only earlier lines.
func (f logFile) endsBefore(version uint64) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	tail := make([]byte, min(info.Size(), 4096))
	n, _ := f.ReadAt(tail, info.Size()-int64(len(tail))) // then readFile fails, too
	lines := bytes.Split(tail[:n], []byte("\n"))
	if len(lines) < 3 { // the first and the last may be parts
		return false
	}
	line, err := metadata.ParseLine(lines[len(lines)-2])
	return err == nil && line.Version < version
}

// read goes through the files until it gets no further: those of a metalogger overlap, and one may fill a gap in another.
func (l *Log) read(ctx context.Context) error {
	files, err := l.open()
	for _, f := range files {
		defer f.Close()
	}
	for err == nil {
		var gap error
		before := l.next
		for _, f := range files {
			if f.endsBefore(l.next) {
				continue
			}
			if err := l.readFile(ctx, f); errors.Is(err, errGap) {
				gap = cmp.Or(gap, err)
			} else if err != nil {
				return explain(f.Name(), err, false)
			}
		}
		if gap == nil || l.next == before {
			return gap
		}
	}
	return err
}

// readFile leaves a last line that is not whole for the next time.
func (l *Log) readFile(ctx context.Context, f logFile) error {
	offset := l.offsets[f.firstLine]
	defer func() { l.offsets[f.firstLine] = offset }()
	in := bufio.NewReaderSize(interruptible{ctx, io.NewSectionReader(f, offset, 1<<62)}, maxLine)
	for {
		text, err := in.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return nil
		} else if errors.Is(err, bufio.ErrBufferFull) {
			return fmt.Errorf("a line of more than %d bytes %w", maxLine, metadata.ErrDamaged)
		} else if err != nil {
			return err
		}
		switch line, err := metadata.ParseLine(bytes.TrimSuffix(text, []byte("\n"))); {
		case err != nil && l.next >= l.needed:
			return err
		case err != nil || line.Version < l.next:
		case line.Version > l.Version():
			return fmt.Errorf("the changelog in %s lacks the changes %d to %d; %w", l.dir, l.Version(), line.Version-1, errGap)
		default:
			l.visit(line)
			l.next = line.Version + 1
		}
		offset += int64(len(text))
	}
}

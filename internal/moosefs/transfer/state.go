package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/diff"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"golang.org/x/sys/unix"
)

// state is the directory of one import. It has two files for a pass, UUID.manifest and UUID.flaws. The mirror says
// which passes count: that of its newest snapshot, and that of its receipt.
type state struct{ dir *os.File }

const manifestSuffix, flawsSuffix = ".manifest", ".flaws"

func openState(path string) (*state, error) {
	err := os.MkdirAll(path, 0o700)
	var dir *os.File
	if err == nil {
		dir, err = os.Open(path)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; name another directory with --state", err)
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = dir.Close()
		return nil, errors.New("another 'varve import' is at work on this directory; wait for it, or stop it")
	}
	return &state{dir}, nil
}

// close leaves no empty directory behind.
func (s *state) close() {
	_ = os.Remove(s.dir.Name())
	_ = s.dir.Close()
}

func (s *state) path(id delta.UUID, suffix string) string {
	return filepath.Join(s.dir.Name(), id.String()+suffix)
}

// keepOnly removes the files of all other passes.
func (s *state) keepOnly(ids ...delta.UUID) error {
	entries, err := os.ReadDir(s.dir.Name())
	for _, e := range entries {
		suffix := filepath.Ext(e.Name())
		kept := slices.ContainsFunc(ids, func(id delta.UUID) bool { return e.Name() == id.String()+suffix })
		if !kept && (suffix == manifestSuffix || suffix == flawsSuffix) {
			err = cmp.Or(err, os.Remove(filepath.Join(s.dir.Name(), e.Name())))
		}
	}
	return err
}

// create makes the files of a pass durable.
func (s *state) create(id delta.UUID, write func(io.Writer) error) error {
	f, err := os.OpenFile(s.path(id, manifestSuffix), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = cmp.Or(write(f), f.Sync(), f.Close(), os.WriteFile(s.path(id, flawsSuffix), nil, 0o600), s.dir.Sync())
	}
	if err != nil {
		return fmt.Errorf("storing the manifest: %w; 'varve import plan' says how much room --state needs", err)
	}
	return nil
}

// remove may fail: the next run tries again.
func (s *state) remove(id delta.UUID) {
	_ = os.Remove(s.path(id, manifestSuffix))
	_ = os.Remove(s.path(id, flawsSuffix))
}

// pass is what the state has of one.
type pass struct {
	*manifest.Manifest
	*flaws
	mapped []byte
}

// noPass is the base of the first one.
func noPass() *pass { return &pass{Manifest: &manifest.Manifest{}, flaws: &flaws{}} }

func (p *pass) forDiff() diff.Pass {
	return diff.Pass{Manifest: p.Manifest, Flaws: p.flaws, Unload: p.unload}
}

// proven reports whether the bytes of the copy are those of the manifest, but for its flaws and later lines.
func (p *pass) proven() bool { return p.Tracked || p.compared == p.Len() }

// stillUncompared lists the chunks that the next pass must try again, in order.
func (p *pass) stillUncompared() []metadata.ChunkID {
	ids := slices.Collect(maps.Keys(p.uncompared))
	if !p.isRetried {
		ids = append(ids, p.Uncompared...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (p *pass) pathOf(i manifest.Index) string { return cmp.Or(strings.Join(p.Path(i), "/"), ".") }

func (s *state) open(id delta.UUID) (_ *pass, err error) {
	f, err := os.Open(s.path(id, manifestSuffix))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	p := &pass{flaws: &flaws{}}
	if p.mapped, err = unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED); err == nil {
		p.Manifest, err = manifest.Open(p.mapped)
		p.unload()
	}
	if err == nil {
		err = p.load(s.path(id, flawsSuffix))
	}
	if err != nil {
		p.close()
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return p, nil
}

// unload leaves the manifest to the kernel's cache until it is read again.
func (p *pass) unload() { _ = unix.Madvise(p.mapped, unix.MADV_DONTNEED) }

func (p *pass) close() {
	if p != nil && p.mapped != nil {
		_ = unix.Munmap(p.mapped) // it cannot fail
		p.mapped = nil
		_ = p.log.Close()
	}
}

// flaw is the first word of a line in the file of flaws. Two numbers follow.
type flaw string

const (
	flawGone       flaw = "gone"       // inode, 0
	flawUnreadable flaw = "unreadable" // inode, 0
	flawStale      flaw = "stale"      // inode, index
	flawUncompared flaw = "uncompared" // the ID of a chunk that MooseFS could not read for a comparison, 0
	retried        flaw = "retried"    // 0, 0: the chunks in the manifest's Uncompared were tried again
	final          flaw = "final"      // 0, 0: the source had not changed after this pass
	comparedUntil  flaw = "compared"   // the entry before which all bytes were compared with MooseFS, 0
	readUntil      flaw = "read"       // the master's version after the last read, 0
)

type place struct {
	ino   metadata.Ino
	index uint32
}

// flaws is diff.Flaws. Each is durable before the receiver gets a record that depends on it, so a pass that is resumed
// knows of all that earlier attempts have left.
type flaws struct {
	log *os.File

	mu         sync.RWMutex
	emptied    map[metadata.Ino]flaw
	stale      map[place]bool
	uncompared map[metadata.ChunkID]bool
	until      uint64
	compared   manifest.Index
	isRetried  bool
	isFinal    bool
}

// load drops a last line that a crash has cut, and makes one durable that a killed process has written.
func (f *flaws) load(path string) (err error) {
	f.emptied, f.stale, f.uncompared = map[metadata.Ino]flaw{}, map[place]bool{}, map[metadata.ChunkID]bool{}
	if f.log, err = os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0); err != nil {
		return err
	}
	text, err := io.ReadAll(f.log)
	if err != nil {
		return err
	}
	whole := string(text[:strings.LastIndexByte(string(text), '\n')+1])
	for line := range strings.Lines(whole) {
		var what flaw
		var a, b uint64
		if _, err := fmt.Sscan(line, &what, &a, &b); err != nil {
			return fmt.Errorf("the line %.40q of its flaws is damaged", line)
		}
		f.note(what, a, b)
	}
	return cmp.Or(f.log.Truncate(int64(len(whole))), f.log.Sync())
}

func (f *flaws) note(what flaw, a, b uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch what {
	case final:
		f.isFinal = true
	case retried:
		f.isRetried = true
	case flawUncompared:
		f.uncompared[metadata.ChunkID(a)] = true
	case readUntil:
		f.until = max(f.until, a)
	case comparedUntil:
		f.compared = manifest.Index(a)
	case flawStale:
		f.stale[place{metadata.Ino(a), uint32(b)}] = true
	default:
		f.emptied[metadata.Ino(a)] = what
	}
}

func (f *flaws) add(what flaw, a, b uint64) error {
	_, err := fmt.Fprintln(f.log, what, a, b)
	if err = cmp.Or(err, f.log.Sync()); err == nil {
		f.note(what, a, b)
	}
	return err
}

func (f *flaws) Emptied(ino metadata.Ino) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.emptied[ino] != ""
}

func (f *flaws) Stale(ino metadata.Ino, index uint32) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.stale[place{ino, index}]
}

// sumUp is for a pass that has ended.
func (p *pass) sumUp(r *Result) {
	again := map[metadata.Ino]bool{}
	for at := range maps.Keys(p.stale) {
		again[at.ino] = true
	}
	for ino, what := range p.emptied {
		if again[ino] = true; what == flawUnreadable {
			i, _ := p.Find(ino)
			r.Unreadable = append(r.Unreadable, p.pathOf(i))
		}
	}
	slices.Sort(r.Unreadable)
	r.Again = len(again) - len(r.Unreadable)
}

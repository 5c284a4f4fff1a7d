package linear

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/names"
)

// Mount is one of the mounts of a file system.
type Mount struct {
	Dir     string
	Setting string // for reports
	calls.Limits
	Released bool // the mount runs a released version, 0.4.0 or later
	Exact    bool // the mount has the option direct_io
	// Mortal is set for a mount that may be killed. The mount then only writes outside the records of a Mix.Parallel
	// file, and Mortal counts its successful writes.
	Mortal *atomic.Int64
}

// Places returns the path of name on each mount, except those with Mortal set.
func Places(mounts []Mount, name string) (list []calls.Mount) {
	for i, m := range mounts {
		if m.Mortal == nil {
			list = append(list, calls.Mount{Path: filepath.Join(m.Dir, name), Name: fmt.Sprintf("mount %d (%s)", i, m.Setting), Limits: m.Limits})
		}
	}
	return list
}

// Mix selects what a history has in addition to appends, writes, fallocate, reads, size queries and calls that fail.
type Mix struct {
	Truncations bool
	// Names makes half of the calls renames, lookups and listings, while other programs list and sync the directory.
	Names bool
	// Growing makes many calls fallocate, and places each fallocate and write beyond all earlier ones.
	Growing bool
	// Rights, if calls.Permit or calls.Own, adds changes of permissions or owner, and opens by another user.
	Rights calls.Effect
	// Limit sets the quota on a directory that rows with calls.Quota exceed. If it is nil, those rows are left out.
	Limit func(dir string) error
	// Parallel makes most calls writes on both sides of a chunk boundary, so that the mounts share the capability W.
	Parallel bool
	// Make creates the file for Parallel, with a length of Base. If it is nil, those bytes are a hole.
	Make func(path string) error
	// Progress, unless nil, is called whenever a call of the history has returned.
	Progress func()
}

// Rows selects the rows that histories can have. Copies within a file, locks and replacements are left to
// test/stress/torment.
func Rows(s calls.Selection) calls.Selection {
	return s.Of(append(Mix{Truncations: true, Rights: calls.Permit}.effects(), calls.Own)...)
}

// effects lists the effects to draw from. An effect is repeated to make it more likely.
func (m Mix) effects() []calls.Effect {
	list := slices.Repeat([]calls.Effect{calls.Append, calls.Write, calls.Read, calls.Read, calls.Stat, calls.SeekEnd}, 3)
	list = append(list, calls.Load, calls.Store, calls.Allocate, calls.Punch, calls.Zero, calls.Keep, calls.Fail)
	if m.Parallel {
		list = append(list, slices.Repeat([]calls.Effect{calls.Write, calls.Write, calls.Write, calls.Read, calls.Stat, calls.SeekEnd}, 12)...)
	}
	if m.Growing {
		list = append(list, slices.Repeat([]calls.Effect{calls.Write, calls.Allocate}, 12)...)
	}
	if m.Truncations {
		list = append(list, calls.Truncate, calls.Truncate)
	}
	if m.Truncations && !m.Parallel {
		list = append(list, calls.Empty)
	}
	if m.Rights != "" {
		list = append(list, slices.Repeat([]calls.Effect{m.Rights, calls.Access, calls.Access, calls.Write}, 6)...)
	}
	return list
}

// suitsRelease reports whether a mount of 0.4.0 handles the row correctly while other mounts use the file.
func suitsRelease(r *calls.Row) bool {
	return slices.Contains([]string{
		"read/pread/O_RDWR", "read/pread/O_DIRECT", "read/pread/reopened", "write/pwrite/O_RDWR", "write/pwrite/O_DIRECT",
		"append/write/O_APPEND", "truncate/ftruncate/O_RDWR", "stat/fstat/O_RDWR", "stat/stat", "seek-end/lseek/O_RDWR",
	}, r.Name)
}

// Base is the offset of the first record in a Parallel file.
const Base = chunkSize - 4*recordSize

// base is the offset of the first record.
func (m Mix) base() int64 {
	if m.Parallel {
		return Base
	}
	return 0
}

// callsEach is the number of calls of each program. It keeps a history short, and its marks, up to two for a call,
// within a byte.
const callsEach = 14

// scene is what the programs of a history share.
type scene struct {
	Mix
	alone bool // there is one mount
	begun time.Time
	files map[uint64]mark // the marks of the files that are renamed, by inode number

	changing sync.RWMutex // excludes other changes during a store, since a mapping is written in whole pages
	storing  atomic.Int64 // odd during a store
	reached  atomic.Int64 // the last record of a Growing file
}

// Record creates the directory name, runs up to two programs in it on each mount, and returns the history of their
// calls. The first mount must be writable.
func Record(mounts []Mount, name string, rows calls.Selection, mix Mix, seed uint64) (History, error) {
	s := &scene{Mix: mix, alone: len(mounts) == 1, begun: time.Now(), files: map[uint64]mark{}}
	start, err := s.prepare(filepath.Join(mounts[0].Dir, name))
	if mix.Limit == nil {
		rows = rows.Without(calls.Quota)
	}
	sample := rows.Of(mix.effects()...).Sample(rand.New(rand.NewPCG(0, seed)))
	var programs []*program
	var mortals sync.WaitGroup
	stop := make(chan struct{})
	for i, m := range mounts {
		if m.Mortal != nil {
			path := filepath.Join(m.Dir, name, "file")
			mortals.Go(func() { m.Mortal.Add(scribble(path, rand.New(rand.NewPCG(seed, seed)), stop)) })
			continue
		}
		for nth := 0; err == nil && (nth == 0 || nth == 1 && !m.Released); nth++ {
			p := &program{
				scene: s, dir: filepath.Join(m.Dir, name), mount: i, Mount: m, rows: sample,
				marks: mark(len(programs) * 2 * callsEach), random: rand.New(rand.NewPCG(seed, uint64(len(programs)))),
			}
			if m.Exact {
				p.rows = sample.ForDirectIO()
			}
			if m.Released {
				p.rows = rows.Where(suitsRelease)
			}
			p.rows = p.rows.For(m.Limits)
			p.file = p.rows.File(filepath.Join(p.dir, "file"))
			programs, err = append(programs, p), p.file.OpenAll()
		}
	}
	if err == nil && mix.Names {
		stop := names.Beside(Places(mounts, filepath.Join(name, "names")), rand.New(rand.NewPCG(1, seed)))
		err = errors.Join(runAll(programs), stop())
	} else if err == nil {
		err = runAll(programs)
	}
	close(stop)
	mortals.Wait()
	h := History{start: start}
	for i, p := range programs {
		if err == nil && (i == 0 || programs[i-1].mount != p.mount) {
			err = p.lookAtAll()
		}
		h.calls, err = append(h.calls, p.calls...), errors.Join(err, p.file.Close())
	}
	return h, err
}

// prepare makes the empty file, and files under half of the names.
func (s *scene) prepare(dir string) (start state, err error) {
	names := filepath.Join(dir, "names")
	err = errors.Join(os.MkdirAll(names, 0o755), s.makeFile(filepath.Join(dir, "file")))
	for i := range len(start.names) / 2 {
		var st unix.Stat_t
		path := filepath.Join(names, strconv.Itoa(i))
		err = errors.Join(err, os.WriteFile(path, nil, 0o644), unix.Stat(path, &st))
		start.names[i], s.files[st.Ino] = mark(i+1), mark(i+1)
	}
	if err == nil && s.Limit != nil {
		err = s.Limit(dir)
	}
	return start, err
}

func (s *scene) makeFile(path string) error {
	if s.Make != nil {
		return s.Make(path)
	}
	err := unix.Mknod(path, unix.S_IFREG|0o600, 0)
	if err == nil && s.base() > 0 {
		err = os.Truncate(path, s.base())
	}
	return err
}

func runAll(programs []*program) error {
	var all sync.WaitGroup
	errs := make([]error, len(programs))
	for i, p := range programs {
		all.Go(func() {
			if err := p.run(); err != nil {
				errs[i] = fmt.Errorf("mount %d: %w", p.mount, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

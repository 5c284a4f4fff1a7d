package linear

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Mount is one of the mounts of a file system.
type Mount struct {
	Dir      string
	Released bool // it is of 0.4.0
	// Mortal is set for one that only writes beside the records of a Parallel file. It counts the writes that succeed.
	Mortal *atomic.Int64
}

// Mix says what a history has besides appends, writes, reads and questions for the size.
type Mix struct {
	Truncations, Names bool
	// Parallel: most calls are writes, on both sides of the end of a chunk, so that the mounts share W.
	Parallel bool
	// Make makes a Parallel file with Base bytes; nil: they are a hole.
	Make func(path string) error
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

// callsEach keeps a history short, and its marks within a byte.
const callsEach = 14

// scene is what the programs of a history share. It does not change while they run.
type scene struct {
	Mix
	begun time.Time
	files map[uint64]mark // those that are renamed, by inode
}

// Record makes a directory, and runs two programs in it on each mount.
func Record(mounts []Mount, name string, mix Mix, seed uint64) (History, error) {
	s := &scene{Mix: mix, begun: time.Now(), files: map[uint64]mark{}}
	start, err := s.prepare(filepath.Join(mounts[0].Dir, name))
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
				scene: s, dir: filepath.Join(m.Dir, name), mount: i, released: m.Released,
				marks: mark(len(programs) * callsEach), random: rand.New(rand.NewPCG(seed, uint64(len(programs)))),
			}
			programs, err = append(programs, p), p.open()
		}
	}
	if err == nil {
		err = runAll(programs)
	}
	close(stop)
	mortals.Wait()
	h := History{start: start}
	for i, p := range programs {
		if err == nil && (i == 0 || programs[i-1].mount != p.mount) {
			err = p.lookAtAll()
		}
		h.calls, err = append(h.calls, p.calls...), errors.Join(err, p.close())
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
	return start, err
}

func (s *scene) makeFile(path string) error {
	if s.Make != nil {
		return s.Make(path)
	}
	err := unix.Mknod(path, unix.S_IFREG|0o644, 0)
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

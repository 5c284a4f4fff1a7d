// Package shared has programs on several mounts use one file at the same time, with rows of test/stress/calls. Each
// workload has a rule by which the right bytes are known without a search for the order of the calls;
// test/stress/linear does that search.
//
// test/stress/torment calls Run, which owns all state. A workload's lock comes before that of the trace.
package shared

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
)

// workload is a way to share a file.
type workload interface {
	// step makes some calls of a program, and checks them.
	step(p *program) error
	// check verifies the file's contents from file.base on, after the last step.
	check(content []byte) error
}

// Workloads lists the names for Run.
const Workloads = "blocks,log,locked,rights"

var workloads = map[string]func(*file, *rand.Rand) workload{
	"blocks": newBlocks, "log": newLog, "locked": newLocked, "rights": newRights,
}

// file is the shared file under test, with the state that its programs share.
type file struct {
	mounts   []calls.Mount
	rows     calls.Selection
	base     int64 // no call touches a byte before this offset
	programs []*program
	born     time.Time
	over     atomic.Bool
	progress func()

	mu    sync.Mutex
	trace []string
}

// Run creates a file, tests it with the named workload, and removes it. mounts has its path on each mount, of which the
// first must be writable. It calls progress after each call on the file, and returns their number.
func Run(name string, mounts []calls.Mount, rows calls.Selection, seed uint64, progress func()) (int, error) {
	if workloads[name] == nil {
		return 0, fmt.Errorf("%q is none of %s", name, Workloads)
	}
	random := rand.New(rand.NewPCG(seed, uint64(strings.Index(Workloads, name))))
	f := &file{mounts: mounts, rows: rows.Sample(random), born: time.Now(), progress: progress}
	w := workloads[name](f, random)
	err := f.open(random)
	if err == nil {
		err = f.run(w, []int{4, 8, 8, 30}[random.IntN(4)])
		err = errors.Join(err, f.check(w))
	}
	for _, p := range f.programs {
		err = errors.Join(err, p.handles.Close())
	}
	if err = errors.Join(err, os.Remove(mounts[0].Path)); err != nil {
		err = fmt.Errorf("%s, seed %d: %w\nthe calls on %v:\n%s", name, seed, err, mounts, strings.Join(f.trace, ""))
	}
	return len(f.trace), err
}

// open creates the file and its programs: one or two on each mount, or now and then all on one mount.
func (f *file) open(random *rand.Rand) error {
	if err := os.WriteFile(f.mounts[0].Path, nil, 0o600); err != nil {
		return err
	}
	first, stride := calls.Writer(f.mounts, random), min(random.IntN(6), 1)
	for i := range max(3, len(f.mounts)) * (1 + random.IntN(2)) {
		p := f.newProgram((first+i*stride)%len(f.mounts), rand.New(rand.NewPCG(random.Uint64(), 0)))
		f.programs = append(f.programs, p)
		if err := p.handles.OpenAll(); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) run(w workload, steps int) error {
	var all sync.WaitGroup
	errs := make([]error, len(f.programs))
	for i, p := range f.programs {
		all.Go(func() {
			for n := 0; n < steps && !f.over.Load(); n++ {
				if err := w.step(p); err != nil {
					errs[i] = fmt.Errorf("%s: %w", p.last, err)
					f.over.Store(true)
				}
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// check verifies the final contents through each program: first with O_DIRECT, and then through the page cache.
func (f *file) check(w workload) error {
	for _, row := range []*calls.Row{calls.Named("read/pread/O_DIRECT"), calls.Common(calls.Read)} {
		for _, p := range f.programs {
			const page = 4096
			st, statErr := p.handles.Do(calls.Common(calls.Stat), calls.Args{})
			got, err := p.handles.Do(row, calls.Args{Off: f.base, N: max(st.Size-f.base, 0)/page*page + page})
			if err = cmp.Or(statErr, err, w.check(got.Data)); err != nil {
				return fmt.Errorf("in the end, mount %d: %s: %w", p.mount+1, row.Name, err)
			}
		}
	}
	return nil
}

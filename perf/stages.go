package perf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/inode"
	"golang.org/x/sys/unix"
)

// The daemons that have stages.
const (
	inMount = iota
	inChunkserver
)

var daemonNames = [...]string{inMount: perMount, inChunkserver: perChunkserver}

// What a stage is one for.
const (
	perRequest     = "request"
	perThread      = "thread"
	perFile        = "file"
	perLoop        = "loop"
	perMount       = "mount"
	perConnection  = "connection"
	perDisk        = "disk"
	perShard       = "shard"
	perChunkserver = "chunkserver"
)

// loopsMost is how many loops on /dev/fuse a mount has on a large machine.
const loopsMost = 16

// serialStages are the work that only one goroutine at a time can do, and the functions in which it is done. Where one
// stage calls another, the time counts for both, since both are held up.
var serialStages = []struct {
	name, oneFor string
	daemon       int
	functions    []string
	large        []string // in their place for large reads, which are handed on sooner
}{
	{"mount: a loop on /dev/fuse", perLoop, inMount, []string{"fuse/internal/transport.(*loop).work"},
		[]string{"fuse/internal/transport.(*loop).next", "fuse/internal/transport.(*loop).admit"}},
	{"mount: reading a connection", perConnection, inMount, connReading, nil},
	{"mount: writing a connection", perConnection, inMount, connWriting, nil},
	{"chunkserver: reading a connection", perConnection, inChunkserver, connReading, nil},
	{"chunkserver: writing a connection", perConnection, inChunkserver, connWriting, nil},
	{"chunkserver: the ring of a disk", perDisk, inChunkserver, []string{"engine/uring.(*owner).run"}, nil},
	{"chunkserver: a borrowed ring, of 4", perDisk, inChunkserver, []string{"engine/uring.(*Disk).runPlugged"}, nil},
}

var (
	connReading = []string{"link.(*Conn).readLoop"}
	connWriting = []string{"link.(*Conn).writeLoop", "link.(*Conn).writeQueued"} // by whoever has the right to write
)

// Stage is what a row costs in a serial stage: a goroutine or a lock of a daemon, or work of the kernel.
type Stage struct {
	Name    string  `json:"name"`
	Samples int     `json:"samples"` // of the profile, or timed calls or holds; 0: the row hardly passes this stage
	Cost    float64 `json:"cost"`    // serial time, in the unit of Row.Machine
	Ceiling float64 `json:"ceiling"` // the row's value at which one such stage is always busy

	OneFor string  `json:"one_for"`         // file, mount, connection and so on
	Taken  float64 `json:"taken,omitempty"` // of a lock: how often for each call of the row
}

// Bound is the lowest ceiling among some stages, in the unit of its row.
type Bound struct {
	Ceiling float64 `json:"ceiling"`
	Stage   string  `json:"stage"`
}

// StagesOptions say how Stages measures.
type StagesOptions struct {
	Program  string        // varve
	Dir      string        // an existing directory on the disk to use
	Size     int64         // of the file
	Duration time.Duration // of each row, in whole seconds
}

// Stages starts a cluster with one chunkserver and a mount that reads through connections. It loads the mount while it
// profiles both, and makes the same small reads with package fsys.
func Stages(ctx context.Context, o StagesOptions) (*Report, error) {
	r := newReport("a mount, the library and one chunkserver", "")
	r.Notes = []string{
		"A ceiling is arithmetic: the rate at which one such stage is always busy. 100 samples are good to 10 %.",
		"A goroutine's time includes system calls and waiting awake, but not Go's scheduler.",
		fmt.Sprintf("The bounds of a file and a mount assume %d loops, and enough connections, disks and chunkservers.", loopsMost),
		"The kernel's one FUSE queue for each mount is not measured. Others report that it bounds small reads at about",
		"400,000 a second.",
	}
	return r, withCluster(ctx, o, func(c *ownCluster) error {
		w := &stageWork{ownCluster: c, path: filepath.Join(c.mount, "data")}
		w.Size, w.Duration = o.Size, o.Duration
		err := w.run(ctx)
		r.Rows = w.rows
		if err == nil && w.rows[0].Locks == nil {
			r.Notes = append(r.Notes, "Locks are left out. The program of 'make varve-locks' measures them, too.")
		}
		return err
	})
}

// stageWork is a run of Stages.
type stageWork struct {
	fileWork
	*ownCluster
	path string
}

func (w *stageWork) run(ctx context.Context) (err error) {
	if _, err := w.stream(ctx, w.path, os.O_WRONLY|os.O_CREATE, (*os.File).WriteAt); err != nil {
		return err
	}
	lib, err := client.Connect(ctx, client.Config{Masters: []string{w.master}, KeyFile: w.keyFile, NoShort: true})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, lib.Close(ctx)) }()
	root := fsys.New(lib, inode.Cred{})
	const direct = os.O_RDONLY | unix.O_DIRECT
	for _, s := range []struct {
		name    string
		measure func() (Row, error)
	}{
		{"rand read 4 KiB, direct, 16 callers",
			w.profiled(ctx, false, func() (Row, error) { return w.small(ctx, times(16, w.path), direct, readAt) })},
		{"fsys: ReadAt 4 KiB, 16 callers", func() (Row, error) { return w.library(ctx, root, 16, 1) }},
		{"fsys: ReadRanges 16 x 4 KiB", func() (Row, error) { return w.library(ctx, root, 1, 16) }},
		{"fsys: ReadRanges 1024 x 4 KiB", func() (Row, error) { return w.library(ctx, root, 1, 1024) }},
		{"seq read 1 MiB, direct", w.profiled(ctx, true, func() (Row, error) { return w.laps(ctx, direct, readAt) })},
		{"seq write 1 MiB, fsync each 64", w.profiled(ctx, false, func() (Row, error) { return w.writeNew(ctx, os.O_WRONLY) })},
		{"seq write 1 MiB, O_RDWR, fsync each 64",
			w.profiled(ctx, false, func() (Row, error) { return w.writeNew(ctx, os.O_RDWR) })},
		{"seq read 1 MiB", w.profiled(ctx, true, func() (Row, error) { return w.readCached(ctx) })},
		{"rand read 4 KiB, 16 callers",
			w.profiled(ctx, false, func() (Row, error) { return w.small(ctx, times(16, w.path), os.O_RDONLY, w.readMissing()) })},
	} {
		if err := w.row(s.name, false, s.measure); err != nil {
			return err
		}
	}
	return nil
}

// laps goes through the file again and again.
func (w *stageWork) laps(ctx context.Context, flags int, op fileOp) (Row, error) {
	f, err := os.OpenFile(w.path, flags, 0)
	if err != nil {
		return Row{}, err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_SEQUENTIAL) // as cp does; a hint
	buf, off := noise(engine.Alloc(streamBlock)), int64(0)
	defer engine.Free(buf)
	row, err := timed(ctx, "", 1, w.Duration, func(int) error {
		err := op(f, buf, off)
		off = (off + int64(len(buf))) % w.Size
		return err
	})
	row.scale(float64(len(buf))/1e6, "MB/s")
	return row, errors.Join(err, f.Close())
}

// library reads at random without the mount, so many blocks with each call. The latencies are those of calls.
func (w *stageWork) library(ctx context.Context, root *fsys.Root, callers, blocks int) (Row, error) {
	f, err := root.Open(ctx, filepath.Base(w.path))
	if err != nil {
		return Row{}, err
	}
	all := make([]fsys.Range, callers*blocks)
	for i := range all {
		all[i].Buf = make([]byte, 4096)
	}
	row, err := repeated(ctx, "", callers, w.Duration, func(caller int) error {
		ranges := all[caller*blocks:][:blocks]
		for i := range ranges {
			ranges[i].Off = rand.Int64N(w.Size/4096) * 4096
		}
		if blocks > 1 {
			return f.ReadRanges(ranges)
		}
		_, err := f.ReadAt(ranges[0].Buf, ranges[0].Off)
		return err
	})
	row.scale(float64(blocks), row.Unit)
	return row, errors.Join(err, f.Close())
}

// profiled adds the daemons' stages to a row that takes w.Duration, and its bounds.
func (w *stageWork) profiled(ctx context.Context, largeReads bool, measure func() (Row, error)) func() (Row, error) {
	return func() (Row, error) {
		profiles, errs := make([]profile, len(w.http)), make([]error, len(w.http))
		for _, addr := range w.http {
			if _, err := takeLocks(ctx, addr); err != nil { // those of earlier rows
				return Row{}, err
			}
		}
		var wg sync.WaitGroup
		for i, addr := range w.http {
			wg.Go(func() { profiles[i], errs[i] = takeProfile(ctx, addr, w.Duration) })
		}
		row, err := measure()
		wg.Wait()
		row.addStages(profiles, largeReads)
		for i, addr := range w.http {
			sites, err := takeLocks(ctx, addr)
			row.addLocks(i, sites)
			errs = append(errs, err)
		}
		row.addBounds()
		return row, cmp.Or(err, errors.Join(errs...))
	}
}

// addStages takes a profile for each daemon. Its stages precede those that the row has.
func (r *Row) addStages(profiles []profile, largeReads bool) {
	for i, s := range serialStages {
		if largeReads && s.large != nil {
			s.functions = s.large
		}
		samples, d := profiles[s.daemon].within(s.functions)
		r.Stages = slices.Insert(r.Stages, i, r.stage(s.name, s.oneFor, samples, d))
	}
}

// stage is one that was busy for d during the row.
func (r *Row) stage(name, oneFor string, samples int, d time.Duration) Stage {
	s := Stage{Name: name, OneFor: oneFor, Samples: samples, Cost: r.cost(d)}
	if d > 0 {
		s.Ceiling = r.work / d.Seconds()
	}
	return s
}

// addBounds finds the stages that more hardware does not multiply. Even one file lies on many disks and chunkservers.
// But a stream has one thread, and only several threads start further loops.
func (r *Row) addBounds() {
	for _, s := range r.Stages {
		switch s.OneFor {
		case perFile, perThread:
			r.OneFile.lower(s)
		case perMount:
			r.OneFile.lower(s)
			r.OneMount.lower(s)
		case perLoop:
			all := Stage{Name: fmt.Sprintf("%s, times %d", s.Name, loopsMost), Ceiling: s.Ceiling * loopsMost}
			if r.Unit != "MB/s" {
				s = all
			}
			r.OneFile.lower(s)
			r.OneMount.lower(all)
		}
	}
}

func (b *Bound) lower(s Stage) {
	if s.Ceiling > 0 && (b.Ceiling == 0 || s.Ceiling < b.Ceiling) {
		*b = Bound{s.Ceiling, s.Name}
	}
}

// rarely is how often a call takes a lock that only JSON shows, unless it is a bound.
const rarely = 0.005

// stagesTable prints the stages of the rows that have any, and below each lock its call sites.
func (r *Report) stagesTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range r.Rows {
		if len(row.Stages) == 0 {
			continue
		}
		fmt.Fprintf(t, "\n%s\tone for each\ttaken\tserial time\tceiling, %s\tsamples\n", row.Name, row.Unit)
		for _, s := range row.Stages {
			taken := ""
			if s.Taken > 0 {
				if taken = Figure(s.Taken); s.Taken < rarely && s.Name != row.OneFile.Stage && s.Name != row.OneMount.Stage {
					continue
				}
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\n", s.Name, s.OneFor, taken, row.costCell(s.Cost), number(s.Ceiling), s.Samples)
			for _, l := range row.Locks {
				if l.Stage == s.Name && l.Taken >= rarely {
					fmt.Fprintf(t, "    %s, %s\t\t%s\t%.0f ns each\t\t%d\n", l.Function, l.Line, Figure(l.Taken), l.Hold, l.Timed)
				}
			}
		}
		if row.Locks != nil {
			fmt.Fprintf(t, "all locks of the whole mount\t\t%s\t\t\t\n", Figure(row.MountLocks))
		}
		fmt.Fprintf(t, "ONE FILE is bounded by %s\t\t\t\t%s\t\n", row.OneFile.Stage, number(row.OneFile.Ceiling))
		fmt.Fprintf(t, "A MOUNT is bounded by %s\t\t\t\t%s\t\n", row.OneMount.Stage, number(row.OneMount.Ceiling))
	}
	return t.Flush()
}

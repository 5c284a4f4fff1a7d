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

// serialStages are the work that only one goroutine at a time can do, and the functions in which it is done. Where one
// stage calls another, the time counts for both, since both are held up.
var serialStages = []struct {
	name      string
	daemon    int
	functions []string
	large     []string // in their place for large requests, if those are handed on sooner
}{
	{"mount: a loop on /dev/fuse", inMount, []string{"fuse/internal/transport.(*loop).work"},
		[]string{"fuse/internal/transport.(*loop).next", "fuse/internal/transport.(*loop).admit"}},
	{"mount: reading a connection", inMount, connReading, nil},
	{"mount: writing a connection", inMount, connWriting, nil},
	{"chunkserver: reading a connection", inChunkserver, connReading, nil},
	{"chunkserver: writing a connection", inChunkserver, connWriting, nil},
	{"chunkserver: the ring of a disk", inChunkserver, []string{"engine/uring.(*owner).run"}, nil},
	{"chunkserver: a borrowed ring, of 4", inChunkserver, []string{"engine/uring.(*Disk).runPlugged"}, nil},
}

var (
	connReading = []string{"link.(*Conn).readLoop"}
	connWriting = []string{"link.(*Conn).writeLoop", "link.(*Conn).writeQueued"} // by whoever has the right to write
)

// Stage is what a row costs in a serial stage of a daemon.
type Stage struct {
	Name    string  `json:"name"`
	Samples int     `json:"samples"` // of the profile; 0: the row hardly passes this stage
	Cost    float64 `json:"cost"`    // processor time, in the unit of Row.Machine
	Ceiling float64 `json:"ceiling"` // the row's value at which the stage fills a core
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
		"A ceiling is arithmetic: the rate at which a stage fills a core. Each loop, connection and disk is one.",
		"Serial time includes system calls and waiting awake, but not Go's scheduler. 100 samples are good to 10 %.",
	}
	return r, withCluster(ctx, o, func(c *ownCluster) error {
		w := &stageWork{ownCluster: c, path: filepath.Join(c.mount, "data")}
		w.Size, w.Duration = o.Size, o.Duration
		err := w.run(ctx)
		r.Rows = w.rows
		return err
	})
}

// stageWork is a run of Stages. Its reads are direct, so that no cache has to be dropped.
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
			w.profiled(ctx, func() (Row, error) { return w.small(ctx, times(16, w.path), direct, readAt) })},
		{"fsys: ReadAt 4 KiB, 16 callers", func() (Row, error) { return w.library(ctx, root, 16, 1) }},
		{"fsys: ReadRanges 16 x 4 KiB", func() (Row, error) { return w.library(ctx, root, 1, 16) }},
		{"fsys: ReadRanges 1024 x 4 KiB", func() (Row, error) { return w.library(ctx, root, 1, 1024) }},
		{"seq read 1 MiB, direct", w.profiled(ctx, func() (Row, error) { return w.laps(ctx, direct, readAt) })},
		{"seq write 1 MiB, fsync each 64",
			w.profiled(ctx, func() (Row, error) { return w.laps(ctx, os.O_WRONLY, writeOn) })},
	} {
		if err := w.row(s.name, false, s.measure); err != nil {
			return err
		}
	}
	return nil
}

// writeOn writes a stream of which little is left in the mount when the profile ends.
func writeOn(f *os.File, b []byte, off int64) error {
	if (off+int64(len(b)))%(64<<20) == 0 {
		return writeAndSync(f, b, off)
	}
	return writeAt(f, b, off)
}

// laps goes through the file again and again.
func (w *stageWork) laps(ctx context.Context, flags int, op fileOp) (Row, error) {
	f, err := os.OpenFile(w.path, flags, 0)
	if err != nil {
		return Row{}, err
	}
	buf, off := noise(engine.Alloc(1<<20)), int64(0)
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

// profiled adds the stages to a row that takes w.Duration.
func (w *stageWork) profiled(ctx context.Context, measure func() (Row, error)) func() (Row, error) {
	return func() (Row, error) {
		profiles, errs := make([]profile, len(w.http)), make([]error, len(w.http))
		var wg sync.WaitGroup
		for i, addr := range w.http {
			wg.Go(func() { profiles[i], errs[i] = takeProfile(ctx, addr, w.Duration) })
		}
		row, err := measure()
		wg.Wait()
		row.addStages(profiles)
		return row, cmp.Or(err, errors.Join(errs...))
	}
}

// addStages takes a profile for each daemon.
func (r *Row) addStages(profiles []profile) {
	for _, s := range serialStages {
		if r.Unit == "MB/s" && s.large != nil {
			s.functions = s.large
		}
		samples, d := profiles[s.daemon].within(s.functions)
		stage := Stage{Name: s.name, Samples: samples, Cost: r.cost(d)}
		if d > 0 {
			stage.Ceiling = r.work / d.Seconds()
		}
		r.Stages = append(r.Stages, stage)
	}
}

// stagesTable prints the stages of the rows that have any.
func (r *Report) stagesTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, row := range r.Rows {
		if len(row.Stages) > 0 {
			fmt.Fprintf(t, "\n%s\tserial time\tceiling, %s\tsamples\t\n", row.Name, row.Unit)
		}
		for _, s := range row.Stages {
			fmt.Fprintf(t, "%s\t%s\t%s\t%d\t\n", s.Name, row.costCell(s.Cost), number(s.Ceiling), s.Samples)
		}
	}
	return t.Flush()
}

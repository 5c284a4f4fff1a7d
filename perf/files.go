package perf

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/varvefs/varve/engine"
	"golang.org/x/sys/unix"
)

// FilesOptions say what Files measures, and where.
type FilesOptions struct {
	Dirs     []string      // mounted directories, in turn
	Parts    []string      // of FilesParts; nil: all
	Size     int64         // of the file whose bytes are read and written
	Duration time.Duration // of each row of random reads or writes
	Files    int           // that are made, looked at, renamed and removed
	Rounds   int
	Remount  string // shell command that mounts the directory $1 anew, before each cold row; "": none
	Progress func(string)
}

// FilesParts are the groups of rows, in their order.
var FilesParts = []string{"data", "names", "tree", "callers"}

// Beside is what a row had in another directory, in turn with the first.
type Beside struct {
	Dir    string  `json:"dir"`
	Value  float64 `json:"value"`  // the median of all rounds
	Ratio  float64 `json:"ratio"`  // the first directory's value to this one's, the median of all rounds
	Lowest float64 `json:"lowest"` // the lowest such ratio of a round

	Machine float64 `json:"machine_cpu,omitempty"` // as in Row
}

// Files does what programs do to files, in one mounted directory or in several in turn, and
// compares the first with the others. It needs root, to read what no cache has.
func Files(ctx context.Context, o FilesOptions) (*Report, error) {
	return files(ctx, o, dropCaches, sourceFiles)
}

func files(ctx context.Context, o FilesOptions, drop func() error, tree int) (*Report, error) {
	if err := drop(); err != nil {
		return nil, err
	}
	local, err := os.MkdirTemp("", "perf-files")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(local)
	all := make([][][]Row, len(o.Dirs)) // by directory and round
	for round := range o.Rounds {
		for i, dir := range o.Dirs {
			o.Progress(fmt.Sprintf("round %d of %d: %s", round+1, o.Rounds, dir))
			cool := func() error { return errors.Join(o.remount(ctx, dir), drop()) }
			w := &fileWork{FilesOptions: o, drop: cool, local: local, tree: tree}
			if err := w.run(ctx, dir); err != nil {
				return nil, fmt.Errorf("%s: %w", dir, err)
			}
			all[i] = append(all[i], w.rows)
		}
	}
	r := newReport("files in "+strings.Join(o.Dirs, " beside "), "")
	for k := range all[0][0] {
		column := func(i int) (rounds []Row) {
			for _, rows := range all[i] {
				rounds = append(rounds, rows[k])
			}
			return rounds
		}
		first := column(0)
		row := median(first)
		for i, dir := range o.Dirs[1:] {
			row.Beside = append(row.Beside, beside(dir, first, column(i+1)))
		}
		r.Rows = append(r.Rows, row)
	}
	return r, nil
}

// beside compares the rounds of a row in two directories. Of an even number of rounds the lower
// of both ratios in the middle counts.
func beside(dir string, first, other []Row) Beside {
	var ratios []float64
	for i := range first {
		ratios = append(ratios, first[i].Value/other[i].Value)
	}
	slices.Sort(ratios)
	m := median(other)
	return Beside{Dir: dir, Value: m.Value, Machine: m.Machine, Ratio: ratios[(len(ratios)-1)/2], Lowest: ratios[0]}
}

// besideTable prints a report of several directories.
func (r *Report) besideTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "row\tvalue\tunit\tmachine\t")
	for _, b := range r.Rows[0].Beside {
		fmt.Fprintf(t, "%s\tratio\tlowest\tmachine\t", b.Dir)
	}
	fmt.Fprintln(t)
	for _, row := range r.Rows {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t", row.Name, number(row.Value), row.Unit, row.costCell(row.Machine))
		for _, b := range row.Beside {
			fmt.Fprintf(t, "%s\t%.2f\t%.2f\t%s\t", number(b.Value), b.Ratio, b.Lowest, row.costCell(b.Machine))
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}

// remount empties the caches of a mount's own process. The command gets no pipe, which a daemon might keep open.
func (o *FilesOptions) remount(ctx context.Context, dir string) error {
	if o.Remount == "" {
		return nil
	}
	c := exec.CommandContext(ctx, "sh", "-c", o.Remount, "remount", dir)
	c.Stdout, c.Stderr = os.Stderr, os.Stderr
	if err := c.Run(); err != nil {
		return fmt.Errorf("remount with %q: %w", o.Remount, err)
	}
	return nil
}

// dropCaches makes the kernel forget what it has of files, so that the next reader has to fetch
// it. What is not written yet is written first: it could not be forgotten.
func dropCaches() error {
	f, err := os.OpenFile("/proc/sys/vm/drop_caches", os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("rows that read without caches need root: %w", err)
	}
	unix.Sync()
	_, err = f.WriteString("3")
	return errors.Join(err, f.Close())
}

// fileWork is one round in one directory.
type fileWork struct {
	FilesOptions
	drop  func() error
	local string // directory on a local disk
	tree  int    // files of the source tree
	dir   string
	rows  []Row
}

func (w *fileWork) run(ctx context.Context, dir string) (err error) {
	if w.dir, err = scratchDir(ctx, dir, "perf-files"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(w.dir)) }()
	for i, part := range []func(context.Context) error{w.data, w.names, w.source, w.callers} {
		if w.Parts != nil && !slices.Contains(w.Parts, FilesParts[i]) {
			continue
		}
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// row measures one, without the kernel's caches if it is to be cold.
func (w *fileWork) row(name string, cold bool, measure func() (Row, error)) error {
	if cold {
		if err := w.drop(); err != nil {
			return err
		}
	}
	row, err := onMachine(measure)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	row.Name = name
	w.rows = append(w.rows, row)
	return nil
}

// data reads and writes one large file, each time without caches.
func (w *fileWork) data(ctx context.Context) error {
	name := filepath.Join(w.dir, "data")
	for _, s := range []struct {
		name  string
		flags int
		op    func(*os.File, []byte, int64) (int, error)
	}{
		{"seq write 1 MiB, fsync at the end", os.O_WRONLY | os.O_CREATE, (*os.File).WriteAt},
		{"seq read 1 MiB", os.O_RDONLY, (*os.File).ReadAt},
		{"seq read 1 MiB, direct", os.O_RDONLY | unix.O_DIRECT, (*os.File).ReadAt},
	} {
		if err := w.row(s.name, true, func() (Row, error) { return w.stream(ctx, name, s.flags, s.op) }); err != nil {
			return err
		}
	}
	one, many, logs := times(1, name), times(16, name), times(16, name)
	for i := range logs {
		logs[i] += strconv.Itoa(i)
	}
	for _, s := range []struct {
		name  string
		files []string
		flags int
		op    fileOp
	}{
		{"rand read 4 KiB, 1 caller", one, os.O_RDONLY, readAt},
		{"rand read 4 KiB, 16 callers", many, os.O_RDONLY, readAt},
		{"rand read 4 KiB, direct, 16 callers", many, os.O_RDONLY | unix.O_DIRECT, readAt},
		{"rand write 4 KiB, direct, 16 callers", many, os.O_WRONLY | unix.O_DIRECT, writeAt},
		{"rand write 4 KiB, fsync after each", one, os.O_WRONLY, writeAndSync},
		{"rand write 4 KiB, fsync after each, 16 callers", many, os.O_WRONLY, writeAndSync},
		{"rand write 4 KiB, direct, O_DSYNC, 16 callers", many, os.O_WRONLY | unix.O_DIRECT | unix.O_DSYNC, writeAt},
		{"append 4 KiB, fsync after each, 16 files", logs, os.O_WRONLY | os.O_CREATE, appendAndSync},
	} {
		if err := w.row(s.name, true, func() (Row, error) { return w.small(ctx, s.files, s.flags, s.op) }); err != nil {
			return err
		}
	}
	return os.Remove(name)
}

func times(n int, name string) []string { return slices.Repeat([]string{name}, n) }

// fileOp is one operation of a row.
type fileOp func(f *os.File, b []byte, off int64) error

func readAt(f *os.File, b []byte, off int64) error  { _, err := f.ReadAt(b, off); return err }
func writeAt(f *os.File, b []byte, off int64) error { _, err := f.WriteAt(b, off); return err }

func writeAndSync(f *os.File, b []byte, off int64) error {
	return errors.Join(writeAt(f, b, off), f.Sync())
}

func appendAndSync(f *os.File, b []byte, _ int64) error {
	_, err := f.Write(b)
	return errors.Join(err, f.Sync())
}

// noise fills b with bytes that nobody can compress.
func noise(b []byte) []byte {
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // it never fails
	return b
}

// stream goes through a file once.
func (w *fileWork) stream(ctx context.Context, name string, flags int, op func(*os.File, []byte, int64) (int, error)) (Row, error) {
	f, err := os.OpenFile(name, flags, 0o600)
	if err != nil {
		return Row{}, err
	}
	defer f.Close()
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_SEQUENTIAL) // as cp does; a hint
	buf := noise(engine.Alloc(1 << 20))
	defer engine.Free(buf)
	begin := time.Now()
	for off := int64(0); off < w.Size && err == nil; off += int64(len(buf)) {
		_, err = op(f, buf, off)
		err = errors.Join(err, ctx.Err())
	}
	if flags&os.O_WRONLY != 0 {
		err = errors.Join(err, f.Sync())
	}
	return rate("", "MB/s", float64(w.Size)/1e6, time.Since(begin)), err
}

// small repeats op with 4 KiB and random offsets. Each of the files has a caller, who opens it for itself.
func (w *fileWork) small(ctx context.Context, files []string, flags int, op fileOp) (Row, error) {
	callers := len(files)
	open, bufs, rngs := make([]*os.File, callers), make([][]byte, callers), make([]*rand.Rand, callers)
	for i, name := range files {
		f, err := os.OpenFile(name, flags, 0o600)
		if err != nil {
			return Row{}, err
		}
		defer f.Close()
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // a hint: nothing is to be read ahead
		open[i], bufs[i], rngs[i] = f, noise(engine.Alloc(4096)), rand.New(rand.NewPCG(uint64(i), 3))
		defer engine.Free(bufs[i])
	}
	begun := time.Now()
	row, err := timed(ctx, "", callers, w.Duration, func(i int) error {
		return op(open[i], bufs[i], rngs[i].Int64N(w.Size/4096)*4096)
	})
	if took := time.Since(begun); err == nil && flags&os.O_WRONLY != 0 { // else it would measure a buffer
		err = open[0].Sync()
		row.Value *= took.Seconds() / time.Since(begun).Seconds()
	}
	return row, err
}

// unnumbered is the name of file i. A mount of Varve prefetches along numbered names, which would flatter it. The factor
// is odd, so no two names are the same.
func unnumbered(i int) string { return fmt.Sprintf("%016x", uint64(i+1)*0x9e3779b97f4a7c15) }

// names makes small files in one directory, and what else is done to names.
func (w *fileWork) names(ctx context.Context) error {
	const threads = 8
	dirs := []string{filepath.Join(w.dir, "one")}
	for i := range threads {
		dirs = append(dirs, filepath.Join(w.dir, "of8-"+strconv.Itoa(i)))
	}
	for _, dir := range dirs {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
	}
	small := noise(make([]byte, 4096))
	name := func(i int) string { return filepath.Join(dirs[0], unnumbered(i)) }
	var list []os.DirEntry
	for _, s := range []struct {
		name    string
		cold    bool
		threads int
		op      func(i int) error
	}{
		{"create", false, 1, func(i int) error { return makeEmpty(name(i)) }},
		{"stat, cold", true, 1, func(i int) error { _, err := os.Lstat(name(i)); return err }},
		{"write 4 KiB files", false, 1, func(i int) error {
			f, err := os.OpenFile(name(i), os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.Write(small)
			return errors.Join(err, f.Close())
		}},
		{"read 4 KiB files, cold", true, 1, func(i int) error { _, err := os.ReadFile(name(i)); return err }},
		{"ls -l, cold", true, 1, func(i int) (err error) {
			if i == 0 {
				list, err = os.ReadDir(dirs[0])
			}
			if err == nil && len(list) != w.Files {
				err = fmt.Errorf("%d names are listed, not %d", len(list), w.Files)
			}
			if err == nil {
				_, err = list[i].Info()
			}
			return err
		}},
		{"rename", false, 1, func(i int) error { return os.Rename(name(i), name(i)+"r") }},
		{"unlink", false, 1, func(i int) error { return os.Remove(name(i) + "r") }},
		{"create, 8 threads", false, threads, func(i int) error {
			return makeEmpty(filepath.Join(dirs[1+i%threads], unnumbered(i)))
		}},
	} {
		if err := w.row(s.name, s.cold, func() (Row, error) { return counted(ctx, "", s.threads, w.Files, s.op) }); err != nil {
			return err
		}
	}
	return nil
}

// callers has many make small files at once, and look at them: each in a directory of its own, then all in one.
func (w *fileWork) callers(ctx context.Context) error {
	const threads = 16
	dir := func(i int) string { return filepath.Join(w.dir, "of16-"+strconv.Itoa(i)) }
	for i := range threads + 1 {
		if err := os.Mkdir(dir(i), 0o755); err != nil {
			return err
		}
	}
	own := func(i int) string { return filepath.Join(dir(i%threads), unnumbered(i)) }
	for _, s := range []struct {
		name  string
		cold  bool
		files int
		op    func(i int) error
	}{
		{"create, 16 callers", false, threads * w.Files, func(i int) error { return makeEmpty(own(i)) }},
		{"stat, cold, 16 callers", true, threads * w.Files, func(i int) error { _, err := os.Lstat(own(i)); return err }},
		{"create, 16 callers in one directory", false, w.Files, func(i int) error { return makeEmpty(filepath.Join(dir(threads), unnumbered(i))) }},
	} {
		if err := w.row(s.name, s.cold, func() (Row, error) { return counted(ctx, "", threads, s.files, s.op) }); err != nil {
			return err
		}
	}
	return nil
}

// source lets programs unpack, copy, read and remove a tree of sources. The originals are on a
// local disk, and in the kernel's cache since they were just made.
func (w *fileWork) source(ctx context.Context) error {
	archive, tree := filepath.Join(w.local, "tree.tar"), filepath.Join(w.dir, "tree")
	entries, err := writeSource(archive, w.tree)
	if err == nil {
		err = program(ctx, "tar", "xf", archive, "-C", w.local)
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(filepath.Join(w.local, "tree"))
	unix.Sync()
	for _, s := range []struct {
		name string
		cold bool
		args []string
	}{
		{"untar", false, []string{"tar", "xf", archive, "-C", w.dir}},
		{"cp -a", false, []string{"cp", "-a", filepath.Join(w.local, "tree"), filepath.Join(w.dir, "copy")}},
		{"tar (read), cold", true, []string{"tar", "cf", "-", "-C", w.dir, "tree"}},
		{"rm -rf", false, []string{"rm", "-rf", tree}},
	} {
		if err := w.row(s.name, s.cold, func() (Row, error) {
			begin := time.Now()
			err := errors.Join(program(ctx, s.args...), syncFS(w.dir))
			return rate("", "files/s", float64(entries), time.Since(begin)), err
		}); err != nil {
			return err
		}
	}
	return nil
}

// syncFS lets a local file system write what it has in its cache, so that it is not compared by that alone.
func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

// program runs one and takes what it prints through a pipe: tar reads no files when it writes to /dev/null.
func program(ctx context.Context, args ...string) error {
	var said strings.Builder
	c := exec.CommandContext(ctx, args[0], args[1:]...)
	c.Stdout, c.Stderr = io.Discard, &said
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w %s", strings.Join(args, " "), err, strings.TrimSpace(said.String()))
	}
	return nil
}

// The tree of sources is as Go's own: so many files in so many directories, half of them
// smaller than 1.8 KB and a twentieth larger than 35 KB.
const (
	sourceFiles = 11_500
	sourceEach  = 9 // files to a directory, in the mean
)

// writeSource writes the tree as a tar archive and returns how many entries it has.
func writeSource(path string, files int) (int, error) {
	rng := rand.New(rand.NewPCG(1, 2))
	dirs := []string{"tree/"}
	for len(dirs) < max(1, files/sourceEach) {
		dirs = append(dirs, dirs[len(dirs)/5]+"package"+strconv.Itoa(len(dirs))+"/")
	}
	names := slices.Clone(dirs)
	for i := range files {
		// Most directories have few files, and a few have many.
		names = append(names, dirs[int(float64(len(dirs))*math.Pow(rng.Float64(), 3))]+"file"+strconv.Itoa(i)+".go")
	}
	slices.Sort(names) // a directory before what is in it

	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	to, content := tar.NewWriter(f), rand.NewChaCha8([32]byte{1})
	for _, name := range names {
		h := &tar.Header{Name: name, Mode: 0o755, ModTime: time.Unix(1e9, 0)}
		if !strings.HasSuffix(name, "/") {
			h.Mode, h.Size = 0o644, min(3<<20, int64(1800*math.Exp(1.8*rng.NormFloat64())))
		}
		if err = to.WriteHeader(h); err == nil {
			_, err = io.CopyN(to, content, h.Size)
		}
		if err != nil {
			break
		}
	}
	return len(names), errors.Join(err, to.Close(), f.Close())
}

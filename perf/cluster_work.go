package perf

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// ClusterParts are the groups of rows, in their order.
var ClusterParts = []string{"files", "segments", "strided", "log", "names", "locks", "syncs", "popular"}

// The sizes of IO500's hard patterns, and of the rest.
const (
	hardBlock  = 47008
	smallFile  = 3901
	largeBlock = 1 << 20
	logRecord  = 100

	noiseBytes = 2 * largeBlock
)

// clusterWork is one round on one host.
type clusterWork struct {
	ClusterOptions
	team  *team
	round int
	noise []byte
	dir   string // of the workload
	rows  []Row
}

// calls times the calls of one host in a row.
type calls struct {
	ctx   context.Context
	began time.Time
	each  []time.Duration
}

// repeat calls do up to most times, and for up to d if that is not 0.
func (c *calls) repeat(most int, d time.Duration, do func(i int) error) error {
	for i := range most {
		before := time.Now()
		if err := cmp.Or(c.ctx.Err(), do(i)); err != nil {
			return err
		}
		if c.each = append(c.each, time.Since(before)); d > 0 && time.Since(c.began) >= d {
			break
		}
	}
	return nil
}

// share is what has been done until now.
func (c *calls) share() share {
	return share{Calls: len(c.each), Took: time.Since(c.began), P99: percentile(c.each, 0.99), Max: percentile(c.each, 1)}
}

func (w *clusterWork) run(ctx context.Context) error {
	own := func(rank int) string { return strconv.Itoa(rank) }
	one := func(int) string { return "shared" }
	strided := func(rank, i int) int { return i*w.Hosts + rank }
	perHost := int(w.Size / largeBlock)
	for _, load := range []struct {
		part string
		run  func() error
	}{
		{"files", func() error { return w.blocks(ctx, "a file each", largeBlock, own, func(_, i int) int { return i }) }},
		{"segments", func() error {
			return w.blocks(ctx, "one file in segments", largeBlock, one, func(rank, i int) int { return rank*perHost + i })
		}},
		{"strided", func() error { return w.blocks(ctx, "one file strided by 1 MiB", largeBlock, one, strided) }},
		{"strided", func() error { return w.blocks(ctx, "one file strided by 47,008 bytes", hardBlock, one, strided) }},
		{"log", func() error { return w.log(ctx, "one log: appends of all", w.Hosts) }},
		{"log", func() error { return w.log(ctx, "one log: appends of one, followed by the others", 1) }},
		{"names", func() error { return w.smallFiles(ctx, "a directory each", own) }},
		{"names", func() error { return w.smallFiles(ctx, "one directory", one) }},
		{"locks", func() error { return w.counter(ctx) }},
		{"syncs", func() error { return w.syncs(ctx) }},
		{"popular", func() error { return w.popularFile(ctx) }},
		{"popular", func() error { return w.epochs(ctx) }},
	} {
		if w.Parts == nil || slices.Contains(w.Parts, load.part) {
			if err := w.inFreshDir(ctx, load.run); err != nil {
				return err
			}
		}
	}
	return nil
}

// inFreshDir runs a workload. Host 0 makes its directory with an empty file "shared", and removes it afterwards.
func (w *clusterWork) inFreshDir(ctx context.Context, run func() error) error {
	w.dir = filepath.Join(w.team.top, strconv.Itoa(w.team.step))
	if w.team.rank == 0 {
		if err := cmp.Or(os.Mkdir(w.dir, 0o755), makeEmpty(w.path("shared"))); err != nil {
			return err
		}
	}
	if err := w.barrier(ctx); err != nil {
		return err
	}
	revalidate(w.team.top)
	if err := run(); err != nil {
		return err
	}
	if err := w.barrier(ctx); err != nil || w.team.rank != 0 {
		return err
	}
	return os.RemoveAll(w.dir)
}

func (w *clusterWork) path(name string) string { return filepath.Join(w.dir, name) }

func (w *clusterWork) barrier(ctx context.Context) error {
	_, err := w.team.exchange(ctx, share{})
	return err
}

// before is the rank of the host whose work this one reads back, n places before it.
func (w *clusterWork) before(n int) int { return (w.team.rank + n*(w.Hosts-1)) % w.Hosts }

// content is block number i of a host. Each begins at another place of the noise.
func (w *clusterWork) content(rank, i, size int) []byte {
	return w.noise[(i*w.Hosts+rank)*4099%largeBlock:][:size]
}

// row has all hosts begin work at once, and adds the sum. A call moves so many bytes; 0: calls are counted.
func (w *clusterWork) row(ctx context.Context, name string, size int, work func(*calls) error) ([]share, error) {
	if err := w.barrier(ctx); err != nil {
		return nil, err
	}
	c := &calls{ctx: ctx, began: time.Now()}
	if err := work(c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	shares, err := w.team.exchange(ctx, c.share())
	if err != nil {
		return nil, err
	}
	worth, unit := 1.0, "ops/s"
	if size > 0 {
		worth, unit = float64(size)/1e6, "MB/s"
	}
	row := sumShares(shares, worth)
	row.Name, row.Unit = name, unit
	w.rows = append(w.rows, row)
	w.Progress(fmt.Sprintf("round %d of %d: %s: %s %s", w.round+1, w.Rounds, name, Figure(row.Value), unit))
	return shares, nil
}

// with opens a file for do, and syncs it afterwards if it is open for writing.
func (w *clusterWork) with(name string, flags int, do func(*os.File) error) error {
	f, err := os.OpenFile(w.path(name), flags, 0o644)
	if err != nil {
		return err
	}
	if err = do(f); err == nil && flags&unix.O_ACCMODE != os.O_RDONLY {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// blocks has each host write blocks to the places that slot names, and read those of another.
func (w *clusterWork) blocks(ctx context.Context, name string, size int, file func(rank int) string, slot func(rank, i int) int) error {
	rank, from := w.team.rank, w.before(1)
	written, err := w.row(ctx, name+": write", size, func(c *calls) error {
		return w.with(file(rank), os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
			return c.repeat(int(w.Size/int64(size)), w.Duration, func(i int) error {
				return writeAt(f, w.content(rank, i, size), int64(slot(rank, i))*int64(size))
			})
		})
	})
	if err != nil {
		return err
	}
	_, err = w.row(ctx, name+": read", size, func(c *calls) error {
		b := make([]byte, size)
		return w.with(file(from), os.O_RDONLY, func(f *os.File) error {
			return c.repeat(written[from].Calls, 0, func(i int) error {
				off := int64(slot(from, i)) * int64(size)
				if err := readAt(f, b, off); err != nil || !bytes.Equal(b, w.content(from, i, size)) {
					return w.wrong(from, fmt.Sprint("the bytes at offset ", off), err)
				}
				return nil
			})
		})
	})
	return err
}

// wrong reports that something reads differently here.
func (w *clusterWork) wrong(writer int, what string, err error) error {
	if err != nil {
		return fmt.Errorf("%s of %s cannot be read: %w", what, w.team.names[writer], err)
	}
	return fmt.Errorf("WRONG DATA: %s are not what %s has written", what, w.team.names[writer])
}

func logLine(rank, i int) []byte { return fmt.Appendf(nil, "%9d%*d\n", rank, logRecord-10, i) }

// log has the first hosts append to one file, which the others follow ten times a second. The last host checks it.
func (w *clusterWork) log(ctx context.Context, name string, writers int) error {
	rank := w.team.rank
	written, err := w.row(ctx, name, 0, func(c *calls) error {
		if rank >= writers {
			return w.with("shared", os.O_RDONLY, func(f *os.File) error {
				return (&calls{ctx: ctx, began: c.began}).repeat(math.MaxInt, w.Duration, func(int) error {
					time.Sleep(100 * time.Millisecond)
					_, err := io.CopyN(io.Discard, bufio.NewReaderSize(f, largeBlock), largeBlock)
					return ignoreEOF(err)
				})
			})
		}
		return w.with("shared", os.O_WRONLY|os.O_APPEND, func(f *os.File) error {
			return c.repeat(int(w.Size/logRecord), w.Duration, func(i int) error { _, err := f.Write(logLine(rank, i)); return err })
		})
	})
	if err != nil || rank != w.Hosts-1 {
		return err
	}
	return w.with("shared", os.O_RDONLY, func(f *os.File) error { return w.checkLog(f, written) })
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// checkLog expects the records of each host once, and in their order.
func (w *clusterWork) checkLog(f io.Reader, written []share) error {
	const hint = "; if appends of several hosts are not atomic here, as on NFS, leave the part 'log' out"
	next, line, in := make([]int, w.Hosts), make([]byte, logRecord), bufio.NewReaderSize(f, largeBlock)
	for off := 0; ; off += logRecord {
		if _, err := io.ReadFull(in, line); errors.Is(err, io.EOF) {
			break
		} else if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		rank, err := strconv.Atoi(string(bytes.TrimSpace(line[:9])))
		if err != nil || rank < 0 || rank >= w.Hosts || !bytes.Equal(line, logLine(rank, next[rank])) {
			return fmt.Errorf("WRONG DATA: the log has %q at offset %d%s", bytes.Join(bytes.Fields(line), []byte(" ")), off, hint)
		}
		next[rank]++
	}
	for rank, s := range written {
		if next[rank] != s.Calls {
			return fmt.Errorf("WRONG DATA: the log has %d of the %d records of %s%s", next[rank], s.Calls, w.team.names[rank], hint)
		}
	}
	return nil
}

// smallFiles has each host make files, which three others in turn look at, read and remove.
func (w *clusterWork) smallFiles(ctx context.Context, name string, dir func(rank int) string) error {
	path := func(rank, i int) string { return w.path(dir(rank) + ".d/" + unnumbered(i*w.Hosts+rank)) }
	if err := os.MkdirAll(filepath.Dir(path(w.team.rank, 0)), 0o755); err != nil {
		return err
	}
	made, err := w.row(ctx, name+": create", 0, func(c *calls) error {
		return c.repeat(w.Files, w.Duration, func(i int) error {
			return os.WriteFile(path(w.team.rank, i), w.content(w.team.rank, i, smallFile), 0o644)
		})
	})
	for n, phase := range []struct {
		name string
		do   func(rank, i int) error
	}{
		{"stat", func(rank, i int) error {
			if a, err := os.Stat(path(rank, i)); err != nil || a.Size() != smallFile {
				return w.wrong(rank, "the attributes of "+path(rank, i), err)
			}
			return nil
		}},
		{"read", func(rank, i int) error {
			if b, err := os.ReadFile(path(rank, i)); err != nil || !bytes.Equal(b, w.content(rank, i, smallFile)) {
				return w.wrong(rank, "the bytes of "+path(rank, i), err)
			}
			return nil
		}},
		{"unlink", func(rank, i int) error { return os.Remove(path(rank, i)) }},
	} {
		if err != nil {
			break
		}
		from := w.before(1 + n%max(w.Hosts-1, 1))
		_, err = w.row(ctx, name+": "+phase.name, 0, func(c *calls) error {
			return c.repeat(made[from].Calls, 0, func(i int) error { return phase.do(from, i) })
		})
	}
	return err
}

// counter has all hosts raise one number under a lock.
func (w *clusterWork) counter(ctx context.Context) error {
	count := func(f *os.File, add int) (n int, err error) {
		lock := unix.Flock_t{Type: unix.F_WRLCK}
		for err = unix.EINTR; errors.Is(err, unix.EINTR); {
			err = unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &lock)
		}
		if err != nil {
			return 0, fmt.Errorf("lock %s: %w", f.Name(), err)
		}
		var b [16]byte
		got, err := f.ReadAt(b[:], 0)
		n, _ = strconv.Atoi(string(bytes.TrimSpace(b[:got]))) // anything else counts as 0, and fails the check
		if err = ignoreEOF(err); err == nil {
			err = writeAt(f, fmt.Appendf(nil, "%16d", n+add), 0)
		}
		lock.Type = unix.F_UNLCK
		return n, errors.Join(err, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &lock))
	}
	shares, err := w.row(ctx, "a counter under a lock", 0, func(c *calls) error {
		return w.with("shared", os.O_RDWR, func(f *os.File) error {
			return c.repeat(math.MaxInt, w.Duration, func(int) error { _, err := count(f, 1); return err })
		})
	})
	if err != nil || w.team.rank != w.Hosts-1 {
		return err
	}
	return w.with("shared", os.O_RDWR, func(f *os.File) error {
		steps := 0
		for _, s := range shares {
			steps += s.Calls
		}
		n, err := count(f, 0)
		if err == nil && n != steps {
			err = fmt.Errorf("WRONG DATA: the counter is at %d after %d steps: do locks hold between hosts here?", n, steps)
		}
		return err
	})
}

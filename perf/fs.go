package perf

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"
)

// FS measures data on any mounted directory through ordinary system calls.
func FS(ctx context.Context, o Options) (*Report, error) {
	dir, err := scratchDir(ctx, o.Dir, "perf-fs")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	r := newReport("file system data in "+o.Dir, "")
	f, err := os.OpenFile(filepath.Join(dir, "f"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	big, small := make([]byte, 1<<20), make([]byte, 4096)
	rng := rand.New(rand.NewPCG(1, 2))
	pos := func() int64 { return rng.Int64N(o.Size/4096) * 4096 }

	row, err := onMachine(func() (Row, error) {
		begin := time.Now()
		for off := int64(0); off < o.Size; off += int64(len(big)) {
			if _, err := f.WriteAt(big, off); err != nil {
				return Row{}, err
			}
		}
		err := f.Sync()
		return rate("seq write 1 MiB and fsync", "MB/s", float64(o.Size)/1e6, time.Since(begin)), err
	})
	if err != nil {
		return r, err
	}
	r.Rows = append(r.Rows, row)
	for _, w := range []struct {
		name string
		op   func(int) error
	}{
		{"rand read 4 KiB", func(int) error { _, err := f.ReadAt(small, pos()); return err }},
		{"rand write 4 KiB", func(int) error { _, err := f.WriteAt(small, pos()); return err }},
		{"rand write 4 KiB and fsync", func(int) error {
			_, err := f.WriteAt(small, pos())
			return errors.Join(err, f.Sync())
		}},
	} {
		row, err := onMachine(func() (Row, error) { return timed(ctx, w.name, 1, o.Duration, w.op) })
		if err != nil {
			return r, fmt.Errorf("%s: %w", w.name, err)
		}
		r.Rows = append(r.Rows, row)
	}
	row, err = onMachine(func() (Row, error) {
		begin := time.Now()
		n, err := io.CopyBuffer(io.Discard, io.NewSectionReader(f, 0, o.Size), big)
		return rate("seq read 1 MiB", "MB/s", float64(n)/1e6, time.Since(begin)), err
	})
	r.Rows = append(r.Rows, row)
	return r, err
}

// roomFor gives each caller a processor of Go's scheduler, so that none waits for one that is in the kernel. It returns
// how many there were.
func roomFor(callers int) (before int) {
	return runtime.GOMAXPROCS(max(callers, runtime.GOMAXPROCS(0)))
}

// timed repeats op for a while, by so many callers at the same time.
func timed(ctx context.Context, name string, callers int, d time.Duration, op func(caller int) error) (Row, error) {
	defer runtime.GOMAXPROCS(roomFor(callers))
	return repeated(ctx, name, callers, d, op)
}

// repeated is timed for callers that do not wait in the kernel.
func repeated(ctx context.Context, name string, callers int, d time.Duration, op func(caller int) error) (Row, error) {
	lats, errs := make([][]time.Duration, callers), make([]error, callers)
	var wg sync.WaitGroup
	begin := time.Now()
	for i := range callers {
		wg.Go(func() {
			for last := begin; last.Sub(begin) < d && ctx.Err() == nil; {
				if errs[i] = op(i); errs[i] != nil {
					return
				}
				now := time.Now()
				lats[i] = append(lats[i], now.Sub(last))
				last = now
			}
		})
	}
	wg.Wait()
	all := slices.Concat(lats...)
	row := rate(name, "IOPS", float64(len(all)), time.Since(begin))
	row.latencies(all)
	return row, errors.Join(errors.Join(errs...), ctx.Err())
}

// Meta measures metadata on any mounted directory: files files, one thread and then eight.
func Meta(ctx context.Context, o Options, files int) (*Report, error) {
	dir, err := scratchDir(ctx, o.Dir, "perf-meta")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	r := newReport("file system metadata in "+o.Dir, "")
	small := make([]byte, 4096)
	name := func(i int) string { return filepath.Join(dir, "f"+strconv.Itoa(i)) }
	for _, w := range []struct {
		name    string
		threads int
		op      func(i int) error
	}{
		{"create", 1, func(i int) error { return closeAll(os.OpenFile(name(i), os.O_CREATE|os.O_WRONLY, 0o600)) }},
		{"stat", 1, func(i int) error { _, err := os.Stat(name(i)); return err }},
		{"write 4 KiB file", 1, func(i int) error { return os.WriteFile(name(i), small, 0o600) }},
		{"read 4 KiB file", 1, func(i int) error { _, err := os.ReadFile(name(i)); return err }},
		{"rename", 1, func(i int) error { return os.Rename(name(i), name(i)+"r") }},
		{"unlink", 1, func(i int) error { return os.Remove(name(i) + "r") }},
		{"create, 8 threads", 8, func(i int) error { return closeAll(os.OpenFile(name(i), os.O_CREATE|os.O_WRONLY, 0o600)) }},
		{"unlink, 8 threads", 8, func(i int) error { return os.Remove(name(i)) }},
	} {
		row, err := onMachine(func() (Row, error) { return counted(ctx, w.name, w.threads, files, w.op) })
		if err != nil {
			return r, fmt.Errorf("%s: %w", w.name, err)
		}
		r.Rows = append(r.Rows, row)
	}
	return r, nil
}

func closeAll(f *os.File, err error) error {
	if err != nil {
		return err
	}
	return f.Close()
}

// counted runs op for 0..n-1, shared out among threads.
func counted(ctx context.Context, name string, threads, n int, op func(i int) error) (Row, error) {
	defer runtime.GOMAXPROCS(roomFor(threads))
	lats := make([]time.Duration, n)
	errs := make([]error, threads)
	var wg sync.WaitGroup
	begin := time.Now()
	for t := range threads {
		wg.Go(func() {
			for i := t; i < n && ctx.Err() == nil; i += threads {
				start := time.Now()
				if errs[t] = op(i); errs[t] != nil {
					return
				}
				lats[i] = time.Since(start)
			}
		})
	}
	wg.Wait()
	row := rate(name, "ops/s", float64(n), time.Since(begin))
	row.latencies(lats)
	return row, errors.Join(errors.Join(errs...), ctx.Err())
}

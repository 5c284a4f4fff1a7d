package perf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"
)

// lockstep is one round of the rows in which mounts wait for each other at every step. One process drives all of them,
// since a message through the file system would take longer than the step.
type lockstep struct {
	ClusterOptions
	dirs  []string // one directory, through each mount
	noise []byte
}

func lockstepRound(ctx context.Context, o ClusterOptions) (_ []Row, err error) {
	dir, err := scratchDir(ctx, o.Dir, "perf-lockstep")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	l := lockstep{o, []string{dir}, noise(make([]byte, noiseBytes))}
	for _, mount := range o.Mounts {
		same := filepath.Join(mount, filepath.Base(dir))
		if _, err := os.Stat(same); err != nil {
			return nil, fmt.Errorf("%s is not another mount of %s: %w", mount, o.Dir, err)
		}
		l.dirs = append(l.dirs, same)
	}
	relay, err := l.relay(ctx)
	if err != nil {
		return nil, err
	}
	collective, err := l.collective(ctx)
	return []Row{relay, collective}, err
}

func (l *lockstep) path(mount int, name string) string {
	return filepath.Join(l.dirs[mount%len(l.dirs)], name)
}

func (l *lockstep) content(i, size int) []byte { return l.noise[i*4099%largeBlock:][:size] }

// row ends a measurement in which each step is worth so many units.
func (l *lockstep) row(name, unit string, worth float64, steps *calls) Row {
	own := steps.share()
	own.Host = l.Name
	row := sumShares([]share{own}, worth)
	row.Name, row.Unit = name, unit
	l.Progress(fmt.Sprintf("%s: %s %s", name, Figure(row.Value), unit))
	return row
}

// relay has a mount write and rename a small file. The next mount reads and removes it, and writes the next file.
func (l *lockstep) relay(ctx context.Context) (Row, error) {
	steps := &calls{ctx: ctx, began: time.Now()}
	err := steps.repeat(math.MaxInt, l.Duration, func(i int) error {
		name, want := unnumbered(i), l.content(i, smallFile)
		draft, arrived := l.path(i, name+".tmp"), l.path(i+1, name)
		if err := os.WriteFile(draft, want, 0o644); err != nil {
			return err
		}
		if err := os.Rename(draft, l.path(i, name)); err != nil {
			return err
		}
		got, err := os.ReadFile(arrived)
		if err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("WRONG DATA in %s", arrived)
		}
		return os.Remove(arrived)
	})
	return l.row("a small file from mount to mount", "files/s", 1, steps), err
}

// collective makes the system calls of ROMIO for MPI_File_write_at_all with one block for each rank: the ranks wait
// for each other, and then each calls pwrite.
func (l *lockstep) collective(ctx context.Context) (Row, error) {
	ranks := len(l.dirs)
	defer runtime.GOMAXPROCS(roomFor(ranks))
	files := make([]*os.File, ranks)
	for rank := range files {
		f, err := os.OpenFile(l.path(rank, "shared"), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return Row{}, err
		}
		defer f.Close()
		files[rank] = f
	}
	steps := &calls{ctx: ctx, began: time.Now()}
	err := steps.repeat(int(l.Size/hardBlock), l.Duration, func(i int) error {
		return together(ranks, func(rank int) error {
			block := i*ranks + rank
			return writeAt(files[rank], l.content(block, hardBlock), int64(block)*hardBlock)
		})
	})
	if err := errors.Join(err, together(ranks, func(rank int) error { return files[rank].Sync() })); err != nil {
		return Row{}, err
	}
	row := l.row("one file strided by 47,008 bytes: collective write", "MB/s", float64(ranks)*hardBlock/1e6, steps)
	// The last rank has written the end of the file, so even a mount that caches attributes knows the size.
	return row, l.checkBlocks(l.path(ranks-1, "shared"), ranks*len(steps.each))
}

func (l *lockstep) checkBlocks(path string, blocks int) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	got := make([]byte, hardBlock)
	for block := range blocks {
		if err := readAt(f, got, int64(block)*hardBlock); err != nil {
			return fmt.Errorf("block %d of %s: %w", block, path, err)
		}
		if !bytes.Equal(got, l.content(block, hardBlock)) {
			return fmt.Errorf("WRONG DATA in block %d of %s", block, path)
		}
	}
	return nil
}

// together runs do for all ranks at once, and waits for them.
func together(ranks int, do func(rank int) error) error {
	var all errgroup.Group
	for rank := range ranks {
		all.Go(func() error { return do(rank) })
	}
	return all.Wait()
}

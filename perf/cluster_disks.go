package perf

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/engine"
)

// These rows of Cluster show what a server's memory and SSD add to its hard disks.

const (
	smallBlock  = 4096
	sampleBytes = 100_000
	mostSamples = 4000
	mostPopular = 1 << 30 // bytes of the file that all hosts read
)

// syncs has each host append to a file of its own, and then overwrite it, with an fsync after each block.
func (w *clusterWork) syncs(ctx context.Context) error {
	rank := w.team.rank
	row := func(name string, most int, place func(i int) int) ([]share, error) {
		return w.row(ctx, "4 KiB with fsync: "+name, 0, func(c *calls) error {
			return w.with(fmt.Sprint(rank), os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
				return c.repeat(most, w.Duration, func(i int) error {
					if err := writeAt(f, w.content(rank, i, smallBlock), int64(place(i))*smallBlock); err != nil {
						return err
					}
					return f.Sync()
				})
			})
		})
	}
	appended, err := row("append", int(w.Size/smallBlock), func(i int) int { return i })
	if err == nil {
		_, err = row("overwrite", math.MaxInt, func(int) int { return rand.IntN(appended[rank].Calls) })
	}
	return err
}

// only is work for the hosts for which it is true. The others look on.
func only(mine bool, work func(*calls) error) func(*calls) error {
	if !mine {
		return func(*calls) error { return nil }
	}
	return work
}

// popularFile has the first host write a file. The hosts between read it at once, then the last one does, and then all
// read it at random. With fewer than three hosts, a host's own cache answers some of that.
func (w *clusterWork) popularFile(ctx context.Context) error {
	const name = "a popular file: "
	rank, last := w.team.rank, w.Hosts-1
	written, err := w.row(ctx, name+"write", largeBlock, only(rank == 0, func(c *calls) error {
		return w.with("shared", os.O_WRONLY, func(f *os.File) error {
			return c.repeat(int(min(w.Size, mostPopular)/largeBlock), w.Duration, func(i int) error {
				return writeAt(f, w.content(0, i, largeBlock), int64(i)*largeBlock)
			})
		})
	}))
	if err != nil {
		return err
	}
	blocks := written[0].Calls
	stream := func(c *calls) error {
		return w.readPopular(c, 0, largeBlock, blocks, func(i int) int64 { return int64(i) * largeBlock })
	}
	if _, err := w.row(ctx, name+"first readers, at once", largeBlock, only(rank < last && rank > 0 || last < 2, stream)); err != nil {
		return err
	}
	if _, err := w.row(ctx, name+"the next reader", largeBlock, only(rank == last, stream)); err != nil {
		return err
	}
	_, err = w.row(ctx, name+"random 4 KiB reads", 0, func(c *calls) error {
		return w.readPopular(c, unix.O_DIRECT, smallBlock, math.MaxInt, func(int) int64 {
			return rand.Int64N(int64(blocks)*largeBlock/smallBlock) * smallBlock
		})
	})
	return err
}

// readPopular makes n reads of that file, or as many as fit into the time of a row if n is math.MaxInt.
func (w *clusterWork) readPopular(c *calls, flags, size, n int, place func(i int) int64) error {
	b, limit := engine.Alloc(size), w.Duration
	defer engine.Free(b)
	if n < math.MaxInt {
		limit = 0
	}
	return w.with("shared", os.O_RDONLY|flags, func(f *os.File) error {
		return c.repeat(n, limit, func(i int) error {
			off := place(i)
			want := w.content(0, int(off/largeBlock), largeBlock)[off%largeBlock:][:size]
			if err := readAt(f, b, off); err != nil || !bytes.Equal(b, want) {
				return w.wrong(0, fmt.Sprint("the bytes at offset ", off), err)
			}
			return nil
		})
	})
}

// epochs has the first host write samples, which the next three read in turn, each in a new order.
func (w *clusterWork) epochs(ctx context.Context) error {
	path := func(i int) string { return w.path(unnumbered(i)) }
	made, err := w.row(ctx, "samples of 100 kB: write", 0, only(w.team.rank == 0, func(c *calls) error {
		return c.repeat(min(w.Files, mostSamples, int(w.Size/sampleBytes)), w.Duration, func(i int) error {
			return os.WriteFile(path(i), w.content(0, i, sampleBytes), 0o644)
		})
	}))
	for epoch := 1; epoch <= 3 && err == nil; epoch++ {
		order := rand.Perm(made[0].Calls)
		_, err = w.row(ctx, fmt.Sprint("samples of 100 kB: epoch ", epoch), 0, only(w.team.rank == epoch%w.Hosts, func(c *calls) error {
			revalidate(w.dir)
			return c.repeat(len(order), 0, func(i int) error {
				if b, err := os.ReadFile(path(order[i])); err != nil || !bytes.Equal(b, w.content(0, order[i], sampleBytes)) {
					return w.wrong(0, "the bytes of "+path(order[i]), err)
				}
				return nil
			})
		}))
	}
	return err
}

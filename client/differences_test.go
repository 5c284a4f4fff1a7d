package client

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// jobName returns names that form no numbered series.
func jobName(i int) string { return fmt.Sprintf("job-%08x.todo", uint32(i)*2654435761) }

// addJob looks a name up and makes it, as the kernel does.
func addJob(c *Client, name string) error {
	if _, err := c.Lookup(bg, c.Root(), name); !errors.Is(err, status.NotFound) {
		return errors.Join(err, status.Exists)
	}
	_, err := c.Make(bg, wire.Make{Parent: c.Root(), Name: name, What: inode.FIFO, Mode: 0o644})
	return err
}

// takeJob looks a name up and removes it, as the kernel does.
func takeJob(c *Client, name string) error {
	if _, err := c.Lookup(bg, c.Root(), name); err != nil {
		return err
	}
	return c.Remove(bg, c.Root(), name, false)
}

// connectSpool makes a directory with some names, and returns mounts of it that have cached nothing.
func (c *cluster) connectSpool(dir string, names, mounts int, disabled optim.Set) (list []*Client) {
	maker := c.connect(nil)
	made, err := maker.Make(bg, wire.Make{Parent: maker.Root(), Name: dir, What: inode.Dir, Mode: 0o755})
	for i := 0; i < names && err == nil; i++ {
		_, err = maker.Make(bg, wire.Make{Parent: made.Attr.Ino, Name: jobName(i), What: inode.FIFO, Mode: 0o644})
	}
	if err = errors.Join(err, maker.Close(bg)); err != nil {
		c.t.Fatal(err)
	}
	for range mounts {
		list = append(list, c.connect(func(cfg *Config) { cfg.Path, cfg.disabled = "/"+dir, disabled }))
	}
	return list
}

// listJobs returns up to most names of the root, and how many pages it has fetched.
func listJobs(t testing.TB, c *Client, most int) (names []string, pages int) {
	d, err := c.OpenDir(bg, c.Root())
	if err == nil {
		err = errors.Join(d.ReadNames(bg, 0, func(e DirEntry) bool {
			names = append(names, e.Name)
			return len(names) < most
		}), d.Close())
		pages = d.fetches
	}
	if err != nil {
		t.Error(err)
	}
	return names, pages
}

func TestListingOutlastsAnotherMountsChanges(t *testing.T) {
	const size = 2*dirPage + 1
	mounts := startLongLeased(t, 1).connectSpool("spool", size, 2, optim.PrefetchEntries)
	reader, writer := mounts[0], mounts[1]
	time.Sleep(inode.ContendedFor) // so that the writer's changes do not contend with the making of the names
	listJobs(t, reader, 2*size)
	for round, changes := range []int{1, 10} { // the master revokes a name, and then D
		for i := range changes {
			noError(t, addJob(writer, jobName(size+100*round+i)))
			noError(t, takeJob(writer, jobName(100*round+i)))
		}
		if names, pages := listJobs(t, reader, 2*size); len(names) != size || pages > 1 {
			t.Errorf("after %d changes: %d names in %d pages", 2*changes, len(names), pages)
		}
	}

	for i := range 10 {
		noError(t, takeJob(writer, jobName(200+i)))
	}
	misses := reader.met.entryMiss.Get()
	for i := range 100 {
		if err := takeJob(reader, jobName(200+i)); errors.Is(err, status.NotFound) != (i < 10) {
			t.Fatalf("name %d: %v", i, err)
		}
	}
	if misses = reader.met.entryMiss.Get() - misses; misses > 2 {
		t.Errorf("100 unlinks have waited for %d lookups", misses)
	}
}

// together runs b.N calls on some mounts, and reports how many requests for names and attributes a call has waited for.
func together(b *testing.B, mounts []*Client, work func(rank int, c *Client) error) {
	misses := func() (sum uint64) {
		for _, c := range mounts {
			sum += c.met.entryMiss.Get() + c.met.attrMisses.Get()
		}
		return sum
	}
	var all sync.WaitGroup
	before := misses()
	b.ResetTimer()
	for rank, c := range mounts {
		all.Go(func() {
			if err := errors.Join(work(rank, c), c.async.drain(bg)); err != nil {
				b.Error(err)
			}
		})
	}
	all.Wait()
	b.StopTimer()
	b.ReportMetric(float64(misses()-before)/float64(b.N), "lookups/op")
}

// BenchmarkSharedRemoval has mounts list a directory, and then remove a share of its names each.
func BenchmarkSharedRemoval(b *testing.B) {
	for _, hosts := range []int{4, 16} {
		b.Run(fmt.Sprint("mounts=", hosts), func(b *testing.B) {
			mounts := newLeased(b, 1, false, nil, time.Minute).connectSpool("spool", b.N, hosts, 0)
			for _, c := range mounts {
				listJobs(b, c, b.N)
			}
			together(b, mounts, func(rank int, c *Client) (err error) {
				for i := rank; i < b.N && err == nil; i += hosts {
					err = takeJob(c, jobName(i))
				}
				return err
			})
		})
	}
}

// BenchmarkSpool has two mounts add names, and two take those that they find at the beginning of the listing. Give it a
// count, such as -benchtime 200000x.
func BenchmarkSpool(b *testing.B) {
	for _, size := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("names=", size), func(b *testing.B) {
			mounts := newLeased(b, 1, false, nil, time.Minute).connectSpool("spool", min(size, 1000*b.N), 4, 0)
			var added atomic.Int64
			together(b, mounts, func(rank int, c *Client) (err error) {
				for left := b.N / len(mounts); left > 0 && err == nil && !b.Failed(); {
					if rank < 2 {
						err, left = addJob(c, jobName(size+int(added.Add(1)))), left-1
						continue
					}
					_, err = c.GetAttr(bg, c.Root())
					names, _ := listJobs(b, c, min(left, 500))
					for _, name := range names {
						if taken := takeJob(c, name); taken == nil {
							left--
						} else if !errors.Is(taken, status.NotFound) {
							err = taken
						}
					}
				}
				return err
			})
		})
	}
}

package system

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/test/rig/seeds"
)

const (
	counterFiles = 3
	counterSlots = 24 // of all files
	counterSize  = 8192
)

// counter writes the numbers 1, 2, 3 ... in quick succession, each into the next one of its slots, which lie in several
// chunks of several files. So a copy of its files from one moment has consecutive numbers.
type counter struct {
	dir    string // below the mounts
	mapped bool   // it writes into a mapping
	last   uint64 // the last number written
	// Number n was being written from began[n] to ended[n].
	began, ended []time.Duration
}

// slot returns the file and the offset at which the number n is written.
func (c *counter) slot(n uint64) (file string, off int64) {
	k := int64(n % counterSlots)
	row := k / counterFiles
	return fmt.Sprintf("%s/%d", c.dir, k%counterFiles), row*counterSize + row%2*chunk.Size
}

// page returns the bytes that are written for the number n.
func (c *counter) page(n uint64) []byte {
	b := make([]byte, counterSize)
	for i := 0; n > 0 && i < len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], n)
	}
	return b
}

// count writes through a mount until it is told to stop.
func (c *counter) count(mnt string, since time.Time, stop *atomic.Bool) error {
	files := map[string]io.WriterAt{}
	for n := range uint64(counterFiles) {
		name, _ := c.slot(n)
		f, err := os.OpenFile(filepath.Join(mnt, name), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		defer f.Close()
		files[name] = f
		if c.mapped {
			m, err := newMapping(f)
			if err != nil {
				return err
			}
			defer m.close()
			files[name] = m
		}
	}
	c.began, c.ended = []time.Duration{0}, []time.Duration{0}
	for !stop.Load() {
		n := c.last + 1
		name, off := c.slot(n)
		c.began = append(c.began, time.Since(since))
		if _, err := files[name].WriteAt(c.page(n), off); err != nil {
			return err
		}
		c.ended = append(c.ended, time.Since(since))
		c.last = n
		if n%7 == 0 {
			pace(10 * time.Millisecond)
		}
		if c.mapped {
			time.Sleep(50 * time.Microsecond) // without a pause the loop would take a whole processor
			continue
		}
		if n%97 == 0 {
			if err := files[name].(*os.File).Sync(); err != nil {
				return err
			}
		}
	}
	return nil
}

// mapping writes into a file by storing into memory.
type mapping []byte

func newMapping(f *os.File) (mapping, error) {
	const size = chunk.Size + counterSlots/counterFiles*counterSize
	if err := f.Truncate(size); err != nil {
		return nil, err
	}
	return unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

func (m mapping) WriteAt(b []byte, off int64) (int, error) { return copy(m[off:], b), nil }

func (m mapping) close() { _ = unix.Munmap(m) }

// read returns the last number in a copy of the counter's files. It fails unless all slots are from that same moment.
func (c *counter) read(top string) (last uint64, err error) {
	var got [counterSlots][]byte
	for k := range uint64(counterSlots) {
		name, off := c.slot(k)
		f, err := os.Open(filepath.Join(top, name))
		if err != nil {
			return 0, err
		}
		got[k] = make([]byte, counterSize)
		_, err = f.ReadAt(got[k], off) // a slot may lie beyond the end
		_ = f.Close()
		if n := binary.LittleEndian.Uint64(got[k]); n > last {
			last = n
		} else if n == 0 && err == nil && !bytes.Equal(got[k], c.page(0)) {
			return 0, fmt.Errorf("%s has half a page at %d", name, off)
		}
	}
	for k := range uint64(counterSlots) {
		want := last - (last+counterSlots-k)%counterSlots
		if want > last {
			want = 0 // the slot was never written
		}
		if name, off := c.slot(k); !bytes.Equal(got[k], c.page(want)) {
			return 0, fmt.Errorf("%s/%s has %d at %d, and must have %d, since the last number is %d",
				top, name, binary.LittleEndian.Uint64(got[k]), off, want, last)
		}
	}
	return last, nil
}

// within checks a copy that was made between the times asked and done. Its pages need not be from one moment, but it
// must have all that was written before, and nothing written afterwards.
func (c *counter) within(top string, asked, done time.Duration) error {
	for k := range uint64(counterSlots) {
		name, off := c.slot(k)
		f, err := os.Open(filepath.Join(top, name))
		if err != nil {
			return err
		}
		var b [8]byte
		_, _ = f.ReadAt(b[:], off) // the slot may lie beyond the end
		_ = f.Close()
		n := binary.LittleEndian.Uint64(b[:])
		next := n + counterSlots
		if n == 0 && k > 0 {
			next = k
		}
		switch {
		case n > c.last || n > 0 && n%counterSlots != k:
			return fmt.Errorf("%s/%s has %d at %d", top, name, n, off)
		case next <= c.last && c.ended[next] < asked:
			return fmt.Errorf("%s/%s has %d at %d, and %d was there at %v, before %v", top, name, n, off, next, c.ended[next], asked)
		case c.began[n] > done:
			return fmt.Errorf("%s/%s has %d at %d, which was written at %v, after %v", top, name, n, off, c.began[n], done)
		}
	}
	return nil
}

// sameCopies opens the stores of the chunkservers of a stopped cluster and compares all copies of each chunk, byte by
// byte.
func sameCopies(t *testing.T, dirs []string) {
	type seen struct {
		dir  string
		info segment.Info
		data []byte
	}
	first, compared := map[chunk.ID]seen{}, 0
	for _, dir := range dirs {
		disk, err := open.Open(dir, open.POSIX, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		store, err := segment.Open(segment.Config{Disk: disk, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		store.Chunks(func(id chunk.ID, info segment.Info) bool {
			if id>>63 != 0 { // a note about a chunk, and not a chunk
				return true
			}
			data := make([]byte, info.Length)
			if _, err := store.Read(id, info.Version, info.Version, 0, data, nil); err != nil {
				t.Errorf("chunk %v in %s: %v", id, dir, err)
				return true
			}
			other, known := first[id]
			if !known || other.info.Version < info.Version {
				first[id] = seen{dir, info, data}
				return true
			}
			if other.info.Version == info.Version {
				if compared++; !bytes.Equal(other.data, data) {
					t.Errorf("chunk %v, version %d: the copies in %s and %s differ", id, info.Version, other.dir, dir)
				}
			}
			return true
		})
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		if err := disk.Close(); err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d copies compared with another one", compared)
	if compared < len(first) {
		t.Errorf("%d chunks, and %d copies beside the first ones", len(first), compared)
	}
}

// copyChunks copies a file of a counter by copy_file_range(2), which shares its chunks.
func copyChunks(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	defer out.Close()
	for {
		n, err := unix.CopyFileRange(int(in.Fd()), nil, int(out.Fd()), nil, 1<<30, 0)
		if err != nil || n == 0 {
			return err
		}
	}
}

// moments takes snapshots and other copies of a tree in which counters write.
type moments struct {
	t           *testing.T
	c           *cluster
	mounts      []string
	since       time.Time
	writers     []*counter
	asked, done []time.Duration // when each copy began and ended
}

// take makes the next copy: of the tree, and then of the files of one writer, each by itself.
func (m *moments) take() error {
	i := len(m.done)
	mnt := m.mounts[i%len(m.mounts)]
	m.asked = append(m.asked, time.Since(m.since))
	if out, err := exec.Command(program, "snapshot", mnt+"/s", fmt.Sprintf("%s/copy%d", mnt, i)).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	m.done = append(m.done, time.Since(m.since))
	w := m.writers[i%len(m.writers)]
	shared := fmt.Sprintf("%s/shared%d", mnt, i)
	if err := os.MkdirAll(filepath.Join(shared, w.dir), 0o755); err != nil {
		return err
	}
	for n := range uint64(counterFiles) {
		name, _ := w.slot(n)
		if err := copyChunks(filepath.Join(mnt, "s", name), filepath.Join(shared, name)); err != nil {
			return err
		}
	}
	return nil
}

// check looks at a copy through a mount.
func (m *moments) check(i int, mnt string) {
	from, to := time.Duration(0), m.done[i] // bounds on the moment that the copy shows
	for _, w := range m.writers {
		if w.mapped {
			if err := w.within(fmt.Sprintf("%s/copy%d", mnt, i), m.asked[i], m.done[i]); err != nil {
				m.t.Errorf("mapped: %v", err)
			}
			continue
		}
		last, err := w.read(fmt.Sprintf("%s/copy%d", mnt, i))
		if err != nil {
			m.t.Error(err)
			continue
		}
		from = max(from, w.began[last])
		if last < w.last {
			to = min(to, w.ended[last+1])
		}
	}
	if from > to || to < m.asked[i] {
		m.t.Errorf("copy %d, asked for at %v, has something that was written at %v, and lacks something from %v", i, m.asked[i], from, to)
	}
	w, until := m.writers[i%len(m.writers)], time.Since(m.since)
	if i+1 < len(m.asked) {
		until = m.asked[i+1]
	}
	if err := w.within(fmt.Sprintf("%s/shared%d", mnt, i), m.done[i], until); err != nil {
		m.t.Errorf("by copy_file_range: %v", err)
	}
}

// TestSnapshotOfOneMoment copies files while programs write to them on two mounts, and chunkservers die. What
// is in a snapshot, of all writers, must have been there at one moment, and all chunkservers must have the same bytes.
func TestSnapshotOfOneMoment(t *testing.T) {
	// Call TempDir first, so that the temporary directories are removed only after the comparison.
	t.TempDir()
	var stores []string
	t.Cleanup(func() {
		if !t.Failed() {
			sameCopies(t, stores)
		}
	})
	c := start(t, "--goal", "3")
	for i := range 3 {
		stores = append(stores, filepath.Join(c.Dir, fmt.Sprintf("chunkd%d", i+1)))
	}
	m := &moments{t: t, c: c, mounts: []string{c.mnt, c.second()}, since: time.Now()}
	var running sync.WaitGroup
	var stop atomic.Bool
	for i := range 4 {
		w := &counter{dir: fmt.Sprintf("w%d", i), mapped: i == 3}
		m.writers = append(m.writers, w)
		if err := os.MkdirAll(filepath.Join(c.mnt, "s", w.dir), 0o755); err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			if err := w.count(filepath.Join(m.mounts[i%2], "s"), m.since, &stop); err != nil {
				t.Errorf("writer %d: %v", i, err)
			}
		})
	}
	c.until(time.Minute, "the writers have made their files", func() bool {
		names, _ := filepath.Glob(c.mnt + "/s/*/*")
		return len(names) == len(m.writers)*counterFiles
	})
	copies := seeds.Count(8, 24)
	for i := range copies {
		if i%8 == 5 {
			c.kill(filepath.Base(stores[i%3]))
		}
		if err := m.take(); err != nil {
			t.Errorf("copy %d: %v", i, err)
			break
		}
	}
	stop.Store(true)
	running.Wait()
	for i := range m.done {
		m.check(i, m.mounts[(i+1)%2])
	}
	for i, w := range m.writers {
		t.Logf("writer %d wrote %d pages", i, w.last)
		if last, err := w.read(filepath.Join(m.mounts[(i+1)%2], "s")); err != nil || last != w.last {
			t.Errorf("writer %d wrote up to %d, and there is %d: %v", i, w.last, last, err)
		}
	}
	c.healed(2 * time.Minute)
}

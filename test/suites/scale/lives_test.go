package scale

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment"
)

// These constants roughly imitate how a mount and a master use a store.
const (
	mountBuffer = 128 * mib              // bytes that are written and not yet durable
	mountRun    = 32 * mib               // bytes of a chunk that are synced together
	syncDelay   = 200 * time.Millisecond // from the close of a file to its sync
	lineSpeed   = 2e9                    // bytes a second, of all writers
	deleteEvery = 100 * time.Millisecond
)

var (
	zeroRoom  = sync.OnceValue(clearedRoom)
	zeroSums  = sync.OnceValue(func() []uint32 { return chunk.AppendSums(nil, 0, zeroRoom()[segment.HeadRoom:]) })
	spareRoom = sync.Pool{New: func() any { return (*[segment.HeadRoom + mib]byte)(clearedRoom()) }}
)

func clearedRoom() []byte {
	b := engine.Alloc(segment.HeadRoom + mib)[:segment.HeadRoom+mib]
	clear(b)
	return b
}

// user writes, removes and reads files in a store, as a life directs.
type user struct {
	t     testing.TB
	store *segment.Store

	mu       sync.Mutex
	changed  sync.Cond
	rnd      *rand.Rand
	last     chunk.ID
	files    [][]piece // oldest first
	live     int64     // bytes of the files, and of those being written
	doomed   []chunk.ID
	buffered int64
	written  int64
	longest  time.Duration // of a write or a sync
	syncs    sync.WaitGroup
}

// piece is a chunk of a file.
type piece struct {
	id   chunk.ID
	size int
}

func newUser(t testing.TB, s *segment.Store) *user {
	u := &user{t: t, store: s, rnd: rand.New(rand.NewPCG(1, 1))}
	u.changed.L = &u.mu
	return u
}

// timed runs a call of the store, and notes the longest duration. The caller holds mu, which is released meanwhile.
func (u *user) timed(call func() error) {
	u.mu.Unlock()
	began := time.Now()
	err := call()
	u.mu.Lock()
	if u.longest = max(u.longest, time.Since(began)); err != nil && !u.t.Failed() {
		u.t.Error(err)
	}
}

// write writes zeros, up to a MiB. mu is held.
func (u *user) write(id chunk.ID, off, n int) {
	for u.buffered > mountBuffer {
		u.changed.Wait()
	}
	u.written += int64(n)
	room := spareRoom.Get().(*[segment.HeadRoom + mib]byte)
	u.timed(func() error {
		// Data has the same zeros as Room, but is one shared buffer, which stays in the processor's cache.
		_, err := u.store.Write(segment.Write{Chunk: id, Version: 1, Create: true, Off: uint32(off),
			Data: zeroRoom()[segment.HeadRoom:][:n], Sums: zeroSums()[:n/blockSize],
			Room: room[:segment.HeadRoom+n], Done: func() { spareRoom.Put(room) }})
		return err
	})
}

// sync makes n bytes of some chunks durable in the background. mu is held.
func (u *user) sync(after time.Duration, n int, ids ...chunk.ID) {
	u.buffered += int64(n)
	u.syncs.Go(func() {
		time.Sleep(after)
		u.mu.Lock()
		defer u.mu.Unlock()
		u.timed(func() error { return u.store.Sync(ids) })
		u.buffered -= int64(n)
		u.changed.Broadcast()
	})
}

// writeFile writes a new file, at its share of lineSpeed among the given number of writers. mu is held.
func (u *user) writeFile(size, writers int) {
	var file []piece
	for ; size > 0; size -= chunk.Size {
		u.last++
		p := piece{u.last, min(size, chunk.Size)}
		for off := 0; off < p.size; off += mib {
			n := min(mib, p.size-off)
			u.write(p.id, off, n)
			if end := off + n; end%mountRun == 0 {
				u.sync(0, mountRun, p.id)
			} else if end == p.size {
				u.sync(u.closeDelay(), end%mountRun, p.id)
			}
			u.mu.Unlock()
			time.Sleep(time.Duration(float64(n*writers) / lineSpeed * float64(time.Second)))
			u.mu.Lock()
		}
		file = append(file, p)
	}
	u.files = append(u.files, file)
}

// closeDelay lets the files that are closed at about the same time be synced together.
func (u *user) closeDelay() time.Duration {
	return time.Until(time.Now().Add(syncDelay).Truncate(syncDelay / 2))
}

// remove removes the file at an index. mu is held.
func (u *user) remove(i int) {
	for _, p := range u.files[i] {
		u.doomed, u.live = append(u.doomed, p.id), u.live-int64(p.size)
	}
	u.files = slices.Delete(u.files, i, i+1)
}

// run calls work in one goroutine for each writer, with mu held, until n more bytes are written and durable.
func (u *user) run(writers int, n int64, work func()) {
	var wg sync.WaitGroup
	until, done := u.written+n, make(chan struct{})
	for range writers {
		wg.Go(func() {
			u.mu.Lock()
			defer u.mu.Unlock()
			for u.written < until && !u.t.Failed() {
				work()
			}
		})
	}
	go func() {
		wg.Wait()
		u.syncs.Wait()
		close(done)
	}()
	for over := false; !over; {
		select {
		case <-done:
			over = true
		case <-time.After(deleteEvery):
		}
		u.mu.Lock()
		ids := u.doomed
		u.doomed = nil
		u.mu.Unlock()
		if err := u.store.Delete(ids); err != nil {
			u.t.Error(err)
		}
	}
}

// read reads about n bytes from random chunks, and returns how many it has read.
func (u *user) read(n int64) (done int64) {
	buf, all := engine.Alloc(mib), slices.Concat(u.files...)
	defer engine.Free(buf)
	for _, i := range u.rnd.Perm(len(all)) {
		for p, off := all[i], 0; off < p.size && done < n; off += mib {
			part := buf[:min(mib, p.size-off)]
			_, err := u.store.Read(p.id, 1, 1, uint32(off), part, nil)
			must(u.t, err)
			done += int64(len(part))
		}
	}
	return done
}

// life is a pattern of writes and removals with which a store is aged.
type life interface {
	// fill writes until the store holds level bytes.
	fill(u *user, level int64)
	// churn writes n bytes, and removes as many.
	churn(u *user, level, n int64)
}

// wholeFiles is the pattern of use in which files are written once, and later removed.
type wholeFiles struct {
	writers int
	size    func(*rand.Rand) int // bytes, a multiple of blockSize
	inOrder bool                 // remove the oldest file instead of a random one
}

func (l wholeFiles) fill(u *user, level int64) { l.churn(u, level, level-u.live) }

func (l wholeFiles) churn(u *user, level, n int64) {
	u.run(l.writers, n, func() {
		size := l.size(u.rnd)
		for u.live += int64(size); u.live > level && len(u.files) > 0; {
			if l.inOrder {
				u.remove(0)
			} else {
				u.remove(u.rnd.IntN(len(u.files)))
			}
		}
		u.writeFile(size, l.writers)
	})
}

func mixedSize(r *rand.Rand) int { return int(math.Exp2(16+9*r.Float64())) &^ (blockSize - 1) }
func largeSize(r *rand.Rand) int { return (64 + r.IntN(192)) * mib }

// Parameters of the life images, which imitates disk images.
const (
	imageBlock    = 64 << 10
	imageSync     = 64 // blocks that are synced together
	hourlyPercent = 5  // of the images that is overwritten between two snapshots
	snapshotsKept = 4
)

// images is the pattern of use in which chunks are overwritten at random. As under a master, the first write after a
// snapshot goes to a clone, and the snapshot keeps the old chunk.
type images struct {
	snapshots [][]chunk.ID
	frozen    chunk.ID // chunks up to this one belong to a snapshot
	left      int64    // bytes until the next snapshot
}

// fill writes as many images as come nearest to level, with their snapshots. The number does not depend on how the
// writers are scheduled.
func (l *images) fill(u *user, level int64) {
	const writers = 4
	level = level * 100 / (100 + hourlyPercent*snapshotsKept)
	missing := (level - u.live + chunk.Size/2) / chunk.Size
	u.run(writers, missing*chunk.Size, func() {
		if missing == 0 {
			u.changed.Wait() // for the other writers
			return
		}
		missing--
		u.live += chunk.Size
		u.writeFile(chunk.Size, writers)
	})
}

func (l *images) churn(u *user, _, n int64) {
	u.run(1, n, func() {
		if l.left -= imageSync * imageBlock; l.left < 0 {
			l.snapshot(u)
		}
		ids := make([]chunk.ID, imageSync)
		for i := range ids {
			p := &u.files[u.rnd.IntN(len(u.files))][0]
			if p.id <= l.frozen {
				u.last++
				u.timed(func() error { return u.store.Clone(p.id, 1, u.last, 1) })
				newest := &l.snapshots[len(l.snapshots)-1]
				*newest, p.id = append(*newest, p.id), u.last
			}
			ids[i] = p.id
			u.write(p.id, u.rnd.IntN(chunk.Size/imageBlock)*imageBlock, imageBlock)
		}
		u.sync(0, imageSync*imageBlock, ids...)
	})
}

func (l *images) snapshot(u *user) {
	l.snapshots, l.frozen, l.left = append(l.snapshots, nil), u.last, u.live*hourlyPercent/100
	if len(l.snapshots) > snapshotsKept {
		u.doomed, l.snapshots = append(u.doomed, l.snapshots[0]...), l.snapshots[1:]
	}
}

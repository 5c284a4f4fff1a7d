package statefile

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/daemon/bounded"
	"github.com/varvefs/varve/internal/daemon/procstatus"
)

const (
	// writePause is how long changes gather that nobody waits for.
	writePause = 20 * time.Millisecond
	// RetryPause is the time between two attempts to use a disk that fails.
	RetryPause = time.Second
	// TemporarySuffix ends the name of a file until it is whole.
	TemporarySuffix = ".new"
)

// ErrBusy says that a living process has a file.
var ErrBusy = errors.New("another process has it")

// Claim opens a file and takes its flock, which a killed process does not keep. It writes nothing.
func Claim(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0) // NFS wants that for the lock
	if errors.Is(err, unix.EROFS) {
		f, err = os.Open(path)
	}
	if err != nil {
		return nil, err
	}
	if lock(f) != nil && !procstatus.LockedByDying(path) && lock(f) != nil || replaced(f) { // it may just have ended
		return nil, errors.Join(ErrBusy, f.Close())
	}
	return f, nil
}

func lock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }

func replaced(f *os.File) bool {
	own, _ := f.Stat()
	named, err := os.Stat(f.Name())
	return err == nil && !os.SameFile(own, named)
}

// Config describes a File.
type Config struct {
	Path   string
	Memory *Memory
	Health *Health
	// Claimed is what Claim has returned, or nil. The File closes it.
	Claimed *os.File
	// Prepare runs before the file is written anew. Written, which may be nil, runs after each write.
	Prepare func() error
	Written func(anew bool) error
	// Changes passes on what has changed since its last call, or all that counts. put copies it, and does not wait.
	Changes func(all bool, put func(offset int, b []byte))
}

// File is the copy of a Memory on the disk. It holds the file's flock. After an error it puts a new file in its place.
type File struct {
	Config
	file    *os.File
	sound   bool // file has all but the latest changes
	touched atomic.Bool
	wake    chan struct{}
	hurry   chan struct{}
	closing chan func()
	closed  chan struct{}

	mu     sync.Mutex
	coming *round // the next write, if somebody waits for it
}

// round is one write, for all who have asked before it began.
type round struct {
	done chan struct{}
	ok   bool
}

var sweep sync.Once

// Start begins to write the file.
func Start(cfg Config) *File {
	f := &File{
		Config: cfg, file: cfg.Claimed, wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1),
		closing: make(chan func(), 1), closed: make(chan struct{}),
	}
	f.Memory.setPath(f.Path)
	sweep.Do(func() { go removeAbandoned(time.Now().Add(-abandonedAfter)) })
	go f.run()
	return f
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Touch says that the memory has changed.
func (f *File) Touch() {
	if !f.touched.Load() && !f.touched.Swap(true) {
		signal(f.wake)
	}
}

// Flush waits until the page cache has all changes so far. It reports false if the disk fails or hangs.
func (f *File) Flush() bool {
	if f.Health.Failing() {
		return false
	}
	f.mu.Lock()
	if f.coming == nil {
		f.coming = &round{done: make(chan struct{})}
		signal(f.hurry)
	}
	r := f.coming
	f.mu.Unlock()
	select {
	case <-r.done:
		return r.ok
	case <-f.closed:
	case <-time.After(bounded.Patience):
	}
	return false
}

// Persist reports whether all changes so far outlive the mount. If the memory may not, it calls Flush. f may be nil.
func (f *File) Persist() bool { return f == nil || f.Memory.Lasting || f.Flush() }

// Close writes a last time, and detaches the memory. If that write succeeds, it calls a finish that is not nil, and
// removes the memory. A disk that hangs holds up only the goroutine.
func (f *File) Close(finish func()) {
	f.closing <- finish
	select {
	case <-f.closed:
	case <-time.After(bounded.Patience):
	}
}

func (f *File) run() {
	defer close(f.closed)
	var due <-chan time.Time
	for f.update(); ; {
		if !f.sound && due == nil {
			due = time.After(RetryPause)
		}
		wake := f.wake
		if due != nil {
			wake = nil
		}
		select {
		case <-wake:
			due = time.After(writePause)
		case <-due:
			due = nil
			f.update()
		case <-f.hurry:
			f.update()
		case finish := <-f.closing:
			f.update()
			f.end(finish)
			return
		}
	}
}

func (f *File) end(finish func()) {
	if f.sound && finish != nil {
		finish()
	}
	if finish != nil && (f.sound || !f.Memory.named) { // else it corrects an outdated file
		f.Memory.Remove()
	}
	f.Memory.Detach()
	_ = f.file.Close() // it may be nil
}

func (f *File) update() {
	var err error
	f.mu.Lock()
	r := f.coming
	f.coming = nil
	f.mu.Unlock()
	f.touched.Store(false)
	f.Health.Watch(func() {
		if f.sound {
			err = f.write(f.file, false)
		} else if err = f.Prepare(); err == nil {
			err = f.replace()
		}
		if err != nil && f.file != nil && f.Memory.named {
			_ = f.write(f.file, true) // a full disk may take this, and so forget what is done
		}
		if err == nil && f.Written != nil {
			err = f.Written(!f.sound)
		}
	})
	f.sound = err == nil
	if f.Health.Set(err); r != nil {
		r.ok = f.sound
		close(r.done)
	}
}

func (f *File) replace() error {
	if f.file == nil {
		f.file, _ = Claim(f.Path) // it may be missing
	}
	if f.file != nil {
		_ = lock(f.file) // keeps other mounts out while the disk takes no new file; a killed process may still have it
	}
	temporary := f.Path + TemporarySuffix
	_ = os.Remove(temporary) // of a process that was killed
	next, err := os.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = errors.Join(lock(next), f.write(next, true)); err == nil {
		err = os.Rename(temporary, f.Path)
	}
	if err == nil {
		f.file, next, f.Memory.named = next, f.file, true
	} else {
		_ = os.Remove(temporary) // else the next attempt does
	}
	_ = next.Close() // it may be nil
	return err
}

func (f *File) write(to *os.File, all bool) error {
	type extent struct {
		offset int64
		bytes  []byte
	}
	var list []extent
	f.Changes(all, func(offset int, b []byte) { list = append(list, extent{int64(offset), append([]byte(nil), b...)}) })
	for _, e := range list {
		if _, err := to.WriteAt(e.bytes, e.offset); err != nil {
			return err
		}
	}
	return nil
}

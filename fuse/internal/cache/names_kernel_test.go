package cache

import (
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/inode"
)

// This is a model of how Linux caches names (fs/namei.c, fs/fuse/dir.c). It is the Host of a real Invalidator, on the
// clock of package synctest. It assumes the following; the tests in brackets try that on the real kernel.
//
//   - A path asks for a directory's attributes, unless they are valid, before it follows a name there. A call that
//     changes the directory asks once more under its lock, and /proc tells these apart (TestRenameBesideLockedDirectory).
//   - A notification voids the answers with attributes that are under way (TestAttrOfWhatIsLookedUp).
//   - A TTL begins when the caller's thread gets to the answer, which undoes an expiry (TestRenameBesideStarvedLookup).
//   - An expiry needs the directory's lock (TestEntryDoesNotWaitForAnotherEntry). Newer kernels take it only for a dentry
//     that they have found.
//   - A rename moves a dentry with its TTL (TestRenameCarriesNoStaleTTL).

// namesHost is a kind of host.
type namesHost struct {
	timed, findsFirst bool // the kernel cannot expire a name; or looks for it before it takes the lock
	noStacks, noProc  bool // /proc tells only the states of threads; or nothing
	outsiders         bool // every second thread is in another PID namespace
}

type dentry struct {
	file  int
	until time.Time
}

type directory struct {
	names      map[string]*dentry
	validUntil time.Time // of its attributes
	version    int       // of those
	holders    int       // of its lock; -1: one has it exclusively
}

// thread is what /proc knows of one. It takes no processor time.
type thread struct {
	number uint32 // in requests
	state  proc.State
	walk   proc.Walk
	random *rand.Rand
}

// namesKernel is the model. A goroutine holds mu unless it sleeps or is in the mount.
type namesKernel struct {
	linux
	namesHost
	t *testing.T
	n *Invalidator

	mu       sync.Mutex
	dirs     map[inode.Ino]*directory
	threads  map[uint32]*thread
	requests uint64
}

func newNamesKernel(t *testing.T, host namesHost) *namesKernel {
	k := &namesKernel{namesHost: host, t: t, n: NewInvalidator(), dirs: map[inode.Ino]*directory{}, threads: map[uint32]*thread{}}
	k.n.Inodes.Host = k
	k.n.Attach(k.tell, func() inode.Ino { return inode.Root }, slog.Default())
	k.n.Dirs.Timed.Store(host.timed)
	return k
}

func (k *namesKernel) Sleep(d time.Duration, done <-chan struct{}) bool {
	return timeout.Within(d, done)
}
func (k *namesKernel) Await(n notify.Notice, _ time.Duration) bool { <-n.Done; return true }
func (k *namesKernel) Shows(thread uint32) bool                    { return thread != 0 }
func (k *namesKernel) RunTime(uint32) (time.Duration, bool)        { return time.Second, !k.noProc }
func (k *namesKernel) State(thread uint32) proc.State              { return k.look(thread, k.noProc).state }
func (k *namesKernel) Walk(thread uint32) proc.Walk {
	return k.look(thread, k.noProc || k.noStacks).walk
}

func (k *namesKernel) look(number uint32, silent bool) thread {
	k.mu.Lock()
	defer k.mu.Unlock()
	if silent || number == 0 {
		return thread{}
	}
	return *k.threads[number]
}

// outside runs f without mu.
func (k *namesKernel) outside(f func()) {
	k.mu.Unlock()
	defer k.mu.Lock()
	f()
}

// pause lets a thread spend some time in a state: mostly microseconds, and sometimes longer than a brief TTL.
func (k *namesKernel) pause(p *thread, state proc.State) {
	most := []time.Duration{3 * briefTTL, 10 * time.Millisecond, 100 * time.Microsecond}[min(p.random.IntN(12), 2)]
	p.state = state
	k.outside(func() { time.Sleep(1 + time.Duration(p.random.Int64N(int64(most)))) })
	p.state = proc.Runnable
}

func (k *namesKernel) lock(p *thread, d *directory, exclusive bool) (unlock func()) {
	for p.state = proc.Blocked; d.holders < 0 || exclusive && d.holders > 0; {
		k.outside(func() { time.Sleep(time.Millisecond) })
	}
	share := 1
	if p.state = proc.Runnable; exclusive {
		share = -1
	}
	d.holders += share
	return func() { d.holders -= share }
}

// tell carries a notification out.
func (k *namesKernel) tell(b []byte) error {
	const entry, nameAt = 3, 32
	k.mu.Lock()
	defer k.mu.Unlock()
	d := k.dirs[inode.Ino(binary.NativeEndian.Uint64(b[16:]))]
	if binary.NativeEndian.Uint32(b[4:]) == entry {
		if k.timed {
			k.t.Error("the kernel is told to drop a name")
		}
		name := b[nameAt : len(b)-1]
		found := d.names[string(name)]
		if k.findsFirst && found == nil {
			return nil
		}
		defer k.lock(new(thread), d, true)()
		if e := d.names[string(name)]; e != nil && (e == found || !k.findsFirst) {
			e.until = time.Time{}
		}
	}
	d.validUntil = time.Time{}
	d.version++
	return nil
}

// ask lets a thread make a request, which the mount answers in handle.
func (k *namesKernel) ask(p *thread, handle func(h *gofuse.InHeader)) {
	k.requests++
	h := &gofuse.InHeader{Unique: k.requests, Caller: gofuse.Caller{Pid: p.number}}
	k.pause(p, 'S')
	p.state = 'S'
	k.outside(func() { handle(h) })
	k.pause(p, 'S')
	k.n.Dirs.Sent(h.Pid, h.Unique)
	k.pause(p, proc.Runnable)
}

// permission is fuse_permission.
func (k *namesKernel) permission(p *thread, dir inode.Ino, walk proc.Walk) {
	d, dirs := k.dirs[dir], k.n.Dirs
	if time.Now().Before(d.validUntil) {
		return
	}
	version, ttl := d.version, MaxTTL
	p.walk = walk
	k.ask(p, func(h *gofuse.InHeader) {
		if dirs.AwaitExpired(k.t.Context(), dir, h.Pid) {
			dirs.Shorten(true)
		}
		if dirs.Pending(dir) {
			ttl = 0
		}
	})
	if d.version == version {
		d.validUntil = time.Now().Add(ttl)
	}
}

// follow gives the dentry of a name. find is the client's lookup.
func (k *namesKernel) follow(p *thread, at state.EntryName, locked bool, find func() int) *dentry {
	d, dirs := k.dirs[at.Dir], k.n.Dirs
	lookup := func() dentry {
		var file int
		var ttl time.Duration
		k.ask(p, func(h *gofuse.InHeader) {
			dirs.BeginLook(at.Dir)
			if file = find(); dirs.EndLook(at.Dir, h) {
				ttl = dirs.TTL()
			}
		})
		return dentry{file, time.Now().Add(ttl)}
	}
	for {
		e := d.names[at.Name]
		switch {
		case e == nil && !locked:
			defer k.lock(p, d, false)()
			locked = true
		case e == nil:
			e = new(lookup())
			d.names[at.Name] = e
			return e
		case time.Now().Before(e.until):
			return e
		default:
			if now := lookup(); now.file == e.file {
				*e = now
				return e
			}
			if d.names[at.Name] == e {
				delete(d.names, at.Name)
			}
		}
	}
}

package cache

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// onDirs runs a test on a simulated clock, with one thread that sleeps. /proc does not tell where.
func onDirs(t *testing.T, test func(t *testing.T, d *Dirs, h *gofuse.InHeader)) {
	synctest.Test(t, func(t *testing.T) {
		k := newNamesKernel(t, namesHost{noStacks: true})
		k.threads[1] = &thread{state: 'S'}
		test(t, k.n.Dirs, &gofuse.InHeader{Caller: gofuse.Caller{Pid: 1}})
	})
}

func TestDirsForgetWhatIsOver(t *testing.T) {
	onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
		for ino := range inode.Ino(100_000) {
			h.Pid = 1 + uint32(ino)
			if d.BeginLook(ino); !d.EndLook(ino, h) {
				t.Fatal("the entry may not be cached")
			}
			time.Sleep(applyLimit / 100)
		}
		if dirs, answers := len(d.shards[0].m), len(d.answers[0].m); max(dirs, answers) > sweepAt {
			t.Errorf("a shard remembers %d directories and %d answers", dirs, answers)
		}
	})
}

func TestDirsBecomeHot(t *testing.T) {
	onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
		var sent []string
		for begin := time.Now(); time.Since(begin) < 2*MaxTTL; time.Sleep(inode.ContendedFor / 2) {
			if pending, settles := d.changed(3, []string{"a", "b"}); pending {
				d.expire(3, settles, func(name string) { sent = append(sent, name) })
			}
			if d.BeginLook(3); d.EndLook(3, h) || d.Pending(3) {
				t.Fatal("an entry of a hot directory may be cached, or a name is not expired")
			}
		}
		// When all TTLs from before are over, there is nothing to expire.
		if want := slices.Repeat([]string{"a", "b"}, 1+int(2*(MaxTTL+applyLimit)/inode.ContendedFor)); !slices.Equal(sent, want) {
			t.Errorf("expired %d names: %v", len(sent), sent)
		}
	})
}

// TestDirsDoubtSlowRequests: what a request has found before another mount's change is not given to the kernel to
// keep, even if the directory has long been quiet again when it is answered.
func TestDirsDoubtSlowRequests(t *testing.T) {
	onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
		for what, request := range map[string]struct {
			begin func(inode.Ino)
			end   func(inode.Ino, *gofuse.InHeader) bool
		}{"lookup": {d.BeginLook, d.EndLook}, "change": {d.BeginChange, d.EndChange}} {
			request.begin(3)
			d.changed(3, []string{"a"})
			time.Sleep(time.Minute)
			if request.end(3, h) {
				t.Errorf("the entry of a slow %s may be cached", what)
			}
			if request.begin(3); !request.end(3, h) {
				t.Errorf("the entry of the next %s may not be cached", what)
			}
		}
	})
}

// TestNamesAreWaitedOut: while an expiry cannot pass, a caller waits until no name from before can be valid.
func TestNamesAreWaitedOut(t *testing.T) {
	for what, c := range map[string]struct {
		prepare func(*Dirs)
		wait    time.Duration
	}{
		"long":      {func(*Dirs) {}, MaxTTL},
		"brief":     {func(d *Dirs) { d.Shorten(false) }, briefTTL},
		"shortened": {func(d *Dirs) { d.Shorten(true); time.Sleep(time.Second) }, MaxTTL - time.Second},
	} {
		onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
			c.prepare(d)
			d.changed(3, []string{"a"})
			go d.expire(3, true, func(string) { <-t.Context().Done() })
			begin := time.Now()
			for i := range 2 { // the second caller has nothing left to wait for
				ranOut := d.AwaitExpired(t.Context(), 3, h.Pid)
				if late := time.Since(begin) - c.wait - tickGrace; ranOut != (i == 0) || late < 0 || late > 2*tickGrace {
					t.Errorf("%s: waited %v", what, time.Since(begin))
				}
			}
		})
	}
}

// TestStarvedThreadIsWaitedFor: a thread that never gets a processor holds an expiry up until the limit.
func TestStarvedThreadIsWaitedFor(t *testing.T) {
	for state, want := range map[proc.State]time.Duration{
		'S': 0, proc.Absent: 0, proc.Blocked: nearPatience, proc.Runnable: applyLimit, 0: applyLimit,
	} {
		onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
			d.inodes.Host.(*namesKernel).threads[1].state = state
			d.BeginLook(3)
			d.EndLook(3, h)
			d.Sent(h.Pid, h.Unique)
			begin := time.Now()
			d.moved(5, 6)
			d.expire(4, true, nil)
			elsewhere := time.Since(begin)
			d.expire(3, true, nil)
			if late := time.Since(begin) - want; elsewhere > 0 || late < 0 || late > longestPause {
				t.Errorf("state %q: waited %v, and %v in another directory", state, time.Since(begin), elsewhere)
			}
		})
	}
}

// A rename may hold the old dentry of any changed name, however many there are, and whatever has happened since.
func TestDirsRememberChangedNames(t *testing.T) {
	onDirs(t, func(t *testing.T, d *Dirs, h *gofuse.InHeader) {
		change := func(dir inode.Ino, names ...string) {
			_, settles := d.changed(dir, names)
			d.expire(dir, settles, func(string) {})
		}
		many := make([]string, 2*changedMost)
		for i := range many {
			many[i] = strconv.Itoa(i)
		}
		change(2, many[0])
		change(2, many...)
		change(3, "a")
		time.Sleep(2 * inode.ContendedFor)
		for ino := range inode.Ino(10 * dirShards * sweepAt) {
			d.BeginLook(10 + ino)
			d.EndLook(10+ino, h)
		}
		change(3, "b")
		for _, n := range []state.EntryName{{Dir: 2, Name: many[len(many)-1]}, {Dir: 3, Name: "a"}} {
			if !d.outdated(n) {
				t.Errorf("%v is forgotten", n)
			}
		}
	})
}

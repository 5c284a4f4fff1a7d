package master

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestLimits tries the limits of docs/reference/limits.md beside another tenant, and prints how long that has waited.
// "make limits" runs it. Without VARVE_LIMITS it runs only the first two rows, and judges no time.
func TestLimits(t *testing.T) {
	slow(t)
	rows, full := limitRows, os.Getenv("VARVE_LIMITS") != ""
	if !full {
		rows = rows[:2]
	}
	table := "| row | tried | refusal | longest wait | wait for a new leader that is ready |\n|---|---|---|---|---|\n"
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			x := newLimitRig(t)
			row.try(x)
			x.stopProbe()
			table += fmt.Sprintf("| %s | %s | %s | %d ms | %d ms |\n",
				row.name, row.what, x.refusal, x.longest.Milliseconds(), x.takeover.Milliseconds())
			if full && (x.longest >= time.Second || x.takeover >= time.Second && !x.crowded) {
				t.Errorf("the other tenant has waited for %v, and %v for the new leader", x.longest, x.takeover)
			}
		})
	}
	if full {
		fmt.Print(table)
	}
}

// limitRig is two masters and a metalogger with two tenants: one goes to a limit, the other one probes.
type limitRig struct {
	*trio
	m         *Master // the leader
	tenant    *holder
	own       *tenantMount
	dir, file inode.Ino // of the tenant
	mounts    []*tenantMount

	other     *tenantMount
	stopProbe func()
	longest   time.Duration // that the other tenant has waited for an answer
	takeover  time.Duration // from when a new leader is ready until its first answer to the other tenant
	crowded   bool          // the takeover is that of many tenants at their limits, and is not judged
	refusal   string        // the last one
}

// tenantMount is a mount that follows a failover.
type tenantMount struct {
	*mount
	holder  *holder
	claims  wire.SessionOpen
	sending sync.Mutex
}

func newLimitRig(t *testing.T) *limitRig {
	x := &limitRig{trio: newTrio(t, func(c *Config) {
		c.Light = false
		c.SessionLease, c.SessionKeep, c.TrashTime, c.Beat = time.Hour, time.Hour, time.Hour, time.Minute
		c.Log = slog.New(slog.DiscardHandler)
	})}
	x.m = x.leader()
	keyed := newMount(t, x.m)
	x.dir = keyed.mkdir(inode.Root, "own").Ino
	keyed.mkdir(inode.Root, "other")
	keyed.must(&wire.SessionClose{}, nil)
	x.tenant = newHolder(t, x.m, "/own", wire.CredentialArgs{})
	x.own, x.other = x.mount(x.tenant), x.mount(newHolder(t, x.m, "/other", wire.CredentialArgs{}))
	x.file = x.own.mkfile(x.dir, "file").Ino
	x.startProbe()
	return x
}

func (x *limitRig) mount(h *holder) *tenantMount {
	mt := &tenantMount{mount: h.mount(x.m), holder: h}
	x.mounts = append(x.mounts, mt)
	return mt
}

// send starts a request, whose reply may be nil. Requests leave in the order of their numbers, however many threads send.
func (mt *tenantMount) send(req, reply wire.Message) <-chan error {
	mt.sending.Lock()
	defer mt.sending.Unlock()
	mt.number(req)
	done := make(chan error, 1)
	mt.conn.Start(req, nil, func(r *link.Reply) {
		defer r.Free()
		if reply == nil {
			done <- r.Err
		} else {
			done <- r.Decode(reply)
		}
	})
	return done
}

// do waits for the answer without a deadline.
func (mt *tenantMount) do(req wire.Message) error { return <-mt.send(req, nil) }

// probe makes a logged change, and takes and frees a lock.
func (x *limitRig) probe() (longest time.Duration) {
	root := x.other.session.Root
	for _, req := range []wire.Message{
		&wire.SetAttr{Ino: root, Valid: wire.SetMtimeNow},
		&wire.Lock{Ino: root, Type: wire.LockWrite}, &wire.Lock{Ino: root, Type: wire.LockFree},
	} {
		begun := time.Now()
		if err := x.other.do(req); err != nil && !x.t.Failed() {
			x.t.Errorf("the other tenant: %T: %v", req, err)
		}
		longest = max(longest, time.Since(begun))
	}
	return longest
}

func (x *limitRig) startProbe() {
	var stop atomic.Bool
	var group sync.WaitGroup
	group.Go(func() {
		for last := false; !last; time.Sleep(5 * time.Millisecond) {
			last = stop.Load()
			x.longest = max(x.longest, x.probe())
		}
	})
	x.stopProbe = func() { stop.Store(true); group.Wait() }
	x.t.Cleanup(x.stopProbe)
}

// failover kills the leader. All mounts take their sessions up at the other master, and must keep what they claim.
func (x *limitRig) failover() {
	x.stopProbe()
	next := x.trio.other(x.m)
	x.each(len(x.mounts), func(i int) error { // as mounts do, which wait at the standby
		mt := x.mounts[i]
		fresh := mt.holder.dial(next)
		fresh.seq, fresh.session, mt.claims.Session = mt.seq, mt.session, mt.session.Session
		mt.mount = fresh
		slices.SortFunc(mt.claims.Locks, func(a, b wire.HeldLock) int {
			return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Start, b.Start))
		})
		return nil
	})
	x.kill(x.m)
	x.m = x.leader()
	begun := time.Now()
	x.each(len(x.mounts), func(i int) error {
		mt := x.mounts[i]
		open := mt.claims
		for ; len(open.Locks) > wire.MaxHeldLocks; open.Locks = open.Locks[wire.MaxHeldLocks:] {
			if err := <-mt.start(&wire.SessionOpen{Locks: open.Locks[:wire.MaxHeldLocks], More: true}, &wire.Empty{}); err != nil {
				return err
			}
		}
		err := <-mt.start(&open, &mt.session)
		if r := &mt.session; err == nil && (r.LocksLost || len(r.Unlocked) > 0 || len(r.Kept) != len(mt.claims.Held)) {
			return fmt.Errorf("session %d has lost locks or capabilities", r.Session)
		}
		return err
	})
	x.probe()
	x.takeover = time.Since(begun)
	x.startProbe()
}

// each calls do for 0 to n-1, as 64 threads of a tenant would. All calls must succeed.
func (x *limitRig) each(n int, do func(i int) error) {
	x.t.Helper()
	var next atomic.Int64
	var group sync.WaitGroup
	for range min(n, 64) {
		group.Go(func() {
			for i := int(next.Add(1) - 1); i < n; i = int(next.Add(1) - 1) {
				if err := do(i); err != nil && next.Swap(1<<40) < 1<<40 {
					x.t.Errorf("number %d of %d: %v", i+1, n, err)
				}
			}
		})
	}
	if group.Wait(); x.t.Failed() {
		x.t.FailNow()
	}
}

func (x *limitRig) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *limitRig) refused(err error, want status.Code) {
	x.t.Helper()
	if status.CodeOf(err) != want {
		x.t.Fatalf("beyond the limit: %v, want %v", err, want)
	}
	x.refusal = err.Error()
}

// twice runs a check before and after a failover.
func (x *limitRig) twice(check func()) {
	check()
	x.failover()
	check()
}

// fill adds n things, and expects the refusal of one more before and after a failover.
func (x *limitRig) fill(n int, want status.Code, add func(i int) error) {
	x.t.Helper()
	x.each(n, add)
	x.twice(func() { x.refused(add(n), want) })
}

// edge expects that a size is accepted, and the next one refused.
func (x *limitRig) edge(size int, want status.Code, try func(size int) error) {
	x.t.Helper()
	x.must(try(size))
	x.refused(try(size+1), want)
}

// operate asks as a tool with the cluster key.
func (x *limitRig) operate(q *wire.Admin) error {
	_, err := x.m.Ask(x.t.Context(), q.What, q.Args)
	return err
}

// files makes a directory of the tenant with n files.
func (x *limitRig) files(name string, n int) (dir inode.Ino, files []inode.Ino) {
	dir, files = x.own.mkdir(x.dir, name).Ino, make([]inode.Ino, n)
	x.each(n, func(i int) error {
		var e wire.EntryReply
		err := <-x.own.send(&wire.Make{Parent: dir, Name: fmt.Sprint(i), What: inode.File}, &e)
		files[i] = e.Attr.Ino
		return err
	})
	return dir, files
}

func (x *limitRig) clone(source inode.Ino, name string) error {
	return x.own.do(asking(wire.AskCopyTree, wire.CopyArgs{
		Source: uint64(source), Parent: uint64(x.dir), Name: name, Links: true, Replace: true, Time: time.Now().UnixNano(),
	}))
}

// removeAll removes the names 0 to n-1 of a directory, and empties the trash.
func (x *limitRig) removeAll(dir inode.Ino, n int, file func(i int) inode.Ino) {
	x.each(n, func(i int) error { return x.own.do(&wire.Remove{Parent: dir, Name: fmt.Sprint(i), Ino: file(i)}) })
	x.must(x.own.do(asking(wire.AskTrashPurge, wire.TrashWorkArgs{Ino: uint64(x.dir), All: true})))
}

// take takes a lock, which the mount claims from then on.
func (mt *tenantMount) take(h wire.HeldLock) error {
	err := mt.do(&wire.Lock{Ino: h.Ino, Owner: h.Owner, Type: h.Type, Start: h.Start, End: h.End})
	if err == nil {
		mt.set(func() { mt.claims.Locks = append(mt.claims.Locks, h) })
	}
	return err
}

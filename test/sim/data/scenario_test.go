package data

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// A scenario scripts a situation that few seeds reach, and proves by require that it has come about. The usual checks
// of the world judge what the product does then.

// require ends a scenario that has missed its situation.
func (w *world) require(reached bool, what mark) {
	if !reached {
		w.Failf("the scenario has not reached this: %s", what)
	}
}

func (w *world) requireMark(m mark) { w.require(w.marks[m], m) }

// passUntil lets time pass until a situation has come about.
func (w *world) passUntil(what mark, reached func() bool) {
	for end := w.Now + patience; !reached(); w.Pass(100*seed.Us, nil) {
		w.require(w.Now < end, what)
		w.After(100*seed.Us, func() {})
	}
}

// playCalm runs a script in a world without faults, whose plan draw completes.
func playCalm(t *testing.T, draw, script func(*world)) Stats {
	t.Helper()
	w := &world{}
	r, err := seed.Play(1, nil, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		w.startCalm(draw)
		script(w)
		w.finish()
	})
	if err != nil {
		t.Fatal(err)
	}
	return w.outcome(r)
}

func TestPowerCutRightAfterFsync(t *testing.T) {
	playCalm(t, func(w *world) { w.plan.mounts, w.plan.notes = 2, false }, func(w *world) {
		f := w.mounts[0].openFile(w.files[0])
		w.plan.disk = 20 * seed.Ms
		w.step(0, func() {
			w.must("write", f.write(0, window, false))
			f.data.Chunk(0).Push() // without the wish for a sync
			f.unlock()
			w.Sleep(5 * seed.Ms)
			w.must("fsync", f.fsync(false))
			for _, h := range w.servers {
				h.end(sim.Oldest)
				w.After(seed.Ms, h.start)
			}
		})
		w.plan.disk = 0
		w.step(1, w.mounts[1].readAll)
		w.requireMark(syncWaited)
	})
}

// playSlowLeader has the standbys apply what begin asks for while the leader's own write of it hangs.
func playSlowLeader(t *testing.T, begin, meanwhile func(*world), want mark) {
	t.Helper()
	playCalm(t, func(w *world) { w.plan.mounts, w.plan.masters = 2, 3 }, func(w *world) {
		w.passUntil("the files are made", func() bool { return len(w.files) > 0 })
		leader := w.masters[slices.IndexFunc(w.masters, func(h *masterHost) bool { return h.run.m.Ready() })].run
		begin(w)
		leader.slow = 100 * seed.Ms
		meanwhile(w)
		leader.slow = 0
		w.requireMark(want)
	})
}

func TestStatWhileStandbysAreAhead(t *testing.T) {
	playSlowLeader(t, func(w *world) {
		w.step(1, func() { w.mounts[1].file(w.files[0]).stat() })
		m := w.mounts[0]
		m.Go(func() { w.must("truncate", m.file(w.files[0]).set(wire.SetAttr{Valid: wire.SetSize, Size: 7})) })
	}, func(w *world) {
		w.passUntil("the truncation is committed", func() bool { return w.truth.attr(w.files[0]).Size == 7 })
		w.step(1, w.mounts[1].file(w.files[0]).stat)
	}, statBeforeApply)
}

func TestSnapshotWhileStandbysAreAhead(t *testing.T) {
	playSlowLeader(t, func(w *world) {
		tool := &operator{process: w.newHost("snapper").newProcess(wire.RoleAdmin)}
		w.snapper = &snapper{tool: tool}
		tool.Go(func() { tool.takeSnap(inode.Root); w.snapper.run() })
	}, func(w *world) {
		w.passUntil("the snapshot is committed", func() bool { return len(w.truth.snaps()) > 0 })
		w.mounts[0].Go(w.mounts[0].readSnaps)
		w.Pass(100*seed.Ms, nil)
	}, snapBeforeApply)
}

// A mount that has shared W knows only a lower bound of the size. It must not show that between a loss of W and the regain.
func TestStrandedSharerShowsWholeSize(t *testing.T) {
	playCutOff(t, func(other *open) {
		w := other.m.w
		w.must("read", other.look(0, pageSize))
		f := w.mounts[0].file(other.ino)
		f.m.Go(func() {
			var reply wire.AttrReply
			w.must("stat", f.m.do(&wire.GetAttr{Ino: f.ino}, &reply, func(k *request, _ error) {
				w.require(f.data.Stranded() && f.attr.Size < chunk.Size*2, "the answer finds stranded data and a lower size")
				f.proto.Grant(k.Num, reply.Rights, 0)
				if f.proto.Learn(&reply.Attr); f.attr.Size != other.attr.Size {
					w.Failf("the mount shows size %d, and the file has %d", f.attr.Size, other.attr.Size)
				}
			}))
		})
	})
}

// playGuest runs a script for a mount whose credential has this name and the widest rule.
func playGuest(t *testing.T, script func(w *world, a *access, m *mount, name string)) {
	t.Helper()
	playCalm(t, func(w *world) {
		w.plan.mounts, w.plan.credentials = 2, 1
		w.access = &access{keys: map[auth.PublicKey]*auth.PrivateKey{}}
	}, func(w *world) {
		a, m, name := w.access, w.mounts[1], w.credentialOf(1)
		a.operator = &operator{process: w.newHost("operator").newProcess(wire.RoleAdmin), done: true}
		a.Go(a.restore)
		w.Pass(noticed, nil)
		script(w, a, m, name)
	})
}

// The announcement of a rule ends with the connection. Under the old rule the mount would accept writes, and lose them.
func TestReconnectWhileARuleIsLogged(t *testing.T) {
	playGuest(t, func(w *world, a *access, m *mount, name string) {
		w.plan.log = 100 * seed.Ms
		a.Go(func() { a.change(&wire.CredentialArgs{Name: name, ReadOnly: new(true)}) })
		w.passUntil("the rule is being logged", func() bool { return m.guest.announced != nil && w.masters[0].run.writing })
		tries := m.ses.Tries.Load()
		a.hangUp()
		w.passUntil("the mount takes its session up", func() bool { return m.ses.Tries.Load() > tries })
		w.require(!w.credential(name).Rule.ReadOnly, "it does so before the rule is applied")
		w.passUntil("the master answers", func() bool { return m.guest.announced == nil })
		if !m.guest.rule.ReadOnly {
			w.Failf("the mount is told the old rule")
		}
	})
}

func TestMountLearnsOfALostLock(t *testing.T) {
	playGuest(t, func(w *world, a *access, m *mount, name string) {
		locked := func() bool {
			return slices.ContainsFunc(w.masters[0].run.m.Holdings(m.ses.ID.Load()), func(h master.Holding) bool { return h.ExclusiveLock })
		}
		req := &wire.Lock{Ino: a.files[0], Owner: 1, Flock: true, Type: wire.LockWrite}
		w.step(1, func() { w.must("lock", m.do(req, &wire.LockReply{}, nil)) })
		m.guest.locks.held = &heldLock{HeldLock: wire.HeldLock{Ino: req.Ino, Owner: 1, Flock: true, Type: req.Type}}
		w.require(locked(), "the mount has a lock")
		a.Go(func() { a.change(&wire.CredentialArgs{Name: name, ReadOnly: new(true)}) })
		w.Pass(noticed, nil)
		w.require(!locked() && m.guest.rule.ReadOnly, "a new rule has ended the lock, and the mount has reconnected")
		if m.guest.locks.held != nil {
			w.Failf("the mount believes in its lock")
		}
	})
}

package master

import (
	"strconv"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ofLoop returns what f finds on the loop of m.
func ofLoop[T any](m *Master, f func(*loop) T) (found T) {
	onLoop(m, func(l *loop) { found = f(l) })
	return found
}

// fallSilent has the session of a mount expire.
func (mt *mount) fallSilent(m *Master) {
	mt.t.Helper()
	mt.conn.Close()
	eventually(mt.t, "the session has expired", func() bool {
		return ofLoop(m, func(l *loop) bool {
			s := l.sessions[mt.session.Session]
			if !s.expiring {
				s.seen = l.now.Add(-2 * l.cfg.SessionLease)
			}
			return s.gone()
		})
	})
}

func patientConfig(t *testing.T) Config {
	cfg := testConfig(t, t.TempDir())
	cfg.keepWriters = false
	cfg.SessionLease, cfg.SessionKeep = time.Minute, 0
	return cfg
}

// A new leader does not wait for an expired session, but for one that has come back.
func TestGraceWithAnExpiredSession(t *testing.T) {
	cfg := patientConfig(t)
	m := startMaster(t, cfg)
	a := newMount(t, m)
	a.fallSilent(m)
	for _, back := range []bool{false, true} {
		m = nextLeader(t, m, cfg)
		if waits := ofLoop(m, (*loop).inGrace); waits != back {
			t.Errorf("the mount was back: %v; the leader waits: %v", back, waits)
		}
		if _, err := a.again(m); err != nil {
			t.Fatal(err)
		}
	}
}

// Async operations from before an outage destroy nothing that another mount has made or written since.
func TestOvertakenAsyncOperations(t *testing.T) {
	t.Parallel()
	t.Run("the link flaps", func(t *testing.T) { overtakenAsyncOperations(t, true, false) })
	t.Run("the leader changes", func(t *testing.T) { overtakenAsyncOperations(t, false, true) })
	t.Run("both", func(t *testing.T) { overtakenAsyncOperations(t, true, true) })
}

func overtakenAsyncOperations(t *testing.T, flap, failover bool) {
	cfg := patientConfig(t)
	m := startMaster(t, cfg)
	a, b, root := newMount(t, m), newMount(t, m), inode.Root
	inos := map[string]inode.Ino{}
	for _, name := range []string{"tmp", "chmod", "written", "replaced", "untouched"} {
		inos[name] = a.mkfile(root, name).Ino
	}
	a.getattr(root)
	early := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	b.must(&wire.SetAttr{Ino: inos["chmod"], Valid: wire.SetMode, Mode: 0o700}, nil)
	b.must(&wire.SetAttr{Ino: inos["written"], Valid: wire.SetMtimeNow}, nil)
	b.must(&wire.Remove{Parent: root, Name: "replaced", Ino: inos["replaced"]}, nil)
	b.mkfile(root, "replaced")
	b.mkfile(root, "made")
	a, err := a.again(m)
	if err != nil {
		t.Fatal(err)
	}
	if b.must(&wire.SessionClose{}, nil); flap {
		a.fallSilent(m)
	}
	if failover {
		m = nextLeader(t, m, cfg)
	}
	if a, err = a.again(m); err != nil {
		t.Fatal(err)
	}
	over := func(name string) *wire.Rename {
		return &wire.Rename{Parent: root, Name: "tmp", NewParent: root, NewName: name, Ino: inos[name], Early: early}
	}
	for _, name := range []string{"chmod", "written", "replaced", "made"} {
		a.fails(over(name), status.Exists)
		a.fails(&wire.Rename{Parent: root, Name: name, NewParent: root, NewName: "free", Early: early}, status.Exists)
		a.fails(&wire.Remove{Parent: root, Name: name, Ino: inos[name], Early: early}, status.Exists)
	}
	a.fails(&wire.SetAttr{Ino: inos["written"], Valid: wire.SetMtime, Early: early}, status.Exists)
	a.fails(&wire.SetXattr{Ino: inos["chmod"], Name: "user.a", Queued: early.Time}, status.Exists)
	a.fails(&wire.RemoveXattr{Ino: inos["chmod"], Name: "user.a", Queued: early.Time}, status.Exists)
	a.must(&wire.SetXattr{Ino: inos["chmod"], Name: "user.a"}, nil)
	a.must(&wire.SetXattr{Ino: inos["untouched"], Name: "user.a", Queued: early.Time}, nil)
	a.must(over("untouched"), nil)
	a.must(&wire.Remove{Parent: root, Name: "written"}, nil) // a program waits for this one
}

// After a failover, a second change of another mount does not hide the first, and the mount's own does not count.
func TestOvertakenAgainAfterTheReturn(t *testing.T) {
	cfg := patientConfig(t)
	m := startMaster(t, cfg)
	a, b := newMount(t, m), newMount(t, m)
	theirs, own := a.mkfile(inode.Root, "theirs").Ino, a.mkfile(inode.Root, "own").Ino
	a.getattr(own)
	held, early := wire.Held{Ino: own, Rights: inode.R}, wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	b.must(&wire.SetAttr{Ino: theirs, Valid: wire.SetMode, Mode: 0o700}, nil)
	a, err := a.again(m, held)
	if err != nil {
		t.Fatal(err)
	}
	a.must(&wire.SetXattr{Ino: own, Name: "user.a", Queued: early.Time}, nil)
	b.must(&wire.SetAttr{Ino: theirs, Valid: wire.SetMode, Mode: 0o600}, nil)
	b.must(&wire.SessionClose{}, nil)
	if a, err = a.again(nextLeader(t, m, cfg), held); err != nil {
		t.Fatal(err)
	}
	a.fails(&wire.SetAttr{Ino: theirs, Valid: wire.SetMode, Mode: 0o777, Early: early}, status.Exists)
	a.fails(&wire.SetXattr{Ino: theirs, Name: "user.a", Queued: early.Time}, status.Exists)
	a.must(&wire.SetXattr{Ino: own, Name: "user.b", Queued: early.Time}, nil)
}

// back reconnects a mount, or fails the test.
func (mt *mount) back(m *Master, held ...wire.Held) *mount {
	mt.t.Helper()
	next, err := mt.again(m, held...)
	if err != nil {
		mt.t.Fatal(err)
	}
	return next
}

// Another mount's change counts whenever it comes before the old operation, and by whatever clock.
func TestOvertakenJustAfterTheReturn(t *testing.T) {
	t.Parallel()
	for _, failover := range []bool{false, true} {
		cfg := patientConfig(t)
		m := startMaster(t, cfg)
		a, b := newMount(t, m), newMount(t, m)
		theirs, own := a.mkfile(inode.Root, "theirs").Ino, a.mkfile(inode.Root, "own").Ino
		early := wire.Early{Time: time.Now().UnixNano()}
		a.fallSilent(m)
		a = a.back(m)
		b.must(&wire.SetAttr{Ino: theirs, Valid: wire.SetMode, Mode: 0o700, Early: wire.Early{Time: early.Time - 1}}, nil)
		b.must(&wire.SessionClose{}, nil)
		a.must(&wire.SetXattr{Ino: own, Name: "user.a", Queued: early.Time}, nil)
		a.must(&wire.SetXattr{Ino: theirs, Name: "user.new"}, nil)
		if failover {
			a = a.back(nextLeader(t, m, cfg))
		}
		a.fails(&wire.SetAttr{Ino: theirs, Valid: wire.SetMode, Mode: 0o777, Early: early}, status.Exists)
		a.must(&wire.SetAttr{Ino: own, Valid: wire.SetMode, Mode: 0o777, Early: early}, nil)
	}
}

// The mount has queued "mv conf conf.bak; mv new conf", and "mv a conf.bak; touch a" before "rm a" or "mv a b".
func TestOperationsBehindARefusedOne(t *testing.T) {
	t.Parallel()
	m := startMaster(t, patientConfig(t))
	a, b, root := newMount(t, m), newMount(t, m), inode.Root
	for _, name := range []string{"conf", "new", "a"} {
		a.mkfile(root, name)
	}
	early := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	b.mkfile(root, "conf.bak")
	a = a.back(m)
	for _, names := range [][2]string{{"conf", "conf.bak"}, {"new", "conf"}, {"a", "conf.bak"}} {
		a.fails(&wire.Rename{Parent: root, Name: names[0], NewParent: root, NewName: names[1], Early: early}, status.Exists)
	}
	a.fails(&wire.Remove{Parent: root, Name: "a", Ino: 1000, Early: early}, status.Exists)
	a.fails(&wire.Rename{Parent: root, Name: "a", NewParent: root, NewName: "b", Moved: 1000, Early: early}, status.Exists)
}

// After an expiry that a master of 0.6.0 has logged, the ctimes decide.
func TestOvertakenWithoutVersions(t *testing.T) {
	t.Parallel()
	m := startMaster(t, patientConfig(t))
	a, b := newMount(t, m), newMount(t, m)
	theirs, own := a.mkfile(inode.Root, "theirs").Ino, a.mkfile(inode.Root, "own").Ino
	made := time.Now().UnixNano()
	onLoop(m, func(l *loop) {
		l.log1(&state.SessionExpiry{ID: a.session.Session, Expired: true}, nil)
	})
	b.must(chmodOf(theirs), nil)
	a = a.back(m)
	a.must(&wire.Acquire{Ino: theirs, Rights: inode.W}, nil)
	for _, name := range []string{"user.a", "user.b"} {
		a.fails(&wire.SetXattr{Ino: theirs, Name: name, Queued: made}, status.Exists)
		a.must(&wire.SetXattr{Ino: own, Name: name, Queued: made}, nil)
	}
}

// A change that is on its way to the changelog counts, too.
func TestOvertakenAtTheSameMoment(t *testing.T) {
	t.Parallel()
	m := startMaster(t, patientConfig(t))
	a, b := newMount(t, m), newMount(t, m)
	var inos []inode.Ino
	for i := range 50 {
		inos = append(inos, a.mkfile(inode.Root, strconv.Itoa(i)).Ino)
	}
	early := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	a = a.back(m)
	for _, ino := range inos {
		later := b.start(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o700}, &wire.AttrReply{})
		err := a.call(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o777, Early: early}, nil)
		if theirs := <-later; theirs != nil {
			t.Fatal(theirs)
		}
		if mode := ofLoop(m, func(l *loop) uint32 { return l.attr(ino).Mode }); mode != 0o700 {
			t.Fatalf("the mode is %o after an older chmod, which gave %v", mode, err)
		}
	}
}

// An operation is judged by what has happened since the first outage after it was queued, and by nothing before.
func TestOvertakenInTwoOutages(t *testing.T) {
	t.Parallel()
	m := startMaster(t, patientConfig(t))
	a, b := newMount(t, m), newMount(t, m)
	written, chmod := b.mkfile(inode.Root, "written").Ino, a.mkfile(inode.Root, "chmod").Ino
	first := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	b.must(&wire.SetAttr{Ino: written, Valid: wire.SetMtimeNow}, nil)
	b.must(chmodOf(chmod), nil)
	a = a.back(m, wire.Held{Ino: chmod, Rights: inode.R})
	second := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	a = a.back(m)
	a.getattr(written) // as through a hard link
	a.fails(&wire.Remove{Parent: inode.Root, Name: "written", Ino: written, Early: first}, status.Exists)
	a.fails(&wire.SetAttr{Ino: chmod, Valid: wire.SetMode, Mode: 0o777, Early: first}, status.Exists)
	a.must(&wire.Remove{Parent: inode.Root, Name: "written", Ino: written, Early: second}, nil)
	a.must(&wire.SetAttr{Ino: chmod, Valid: wire.SetMode, Mode: 0o777, Early: second}, nil)
}

// Neither the mount's own changes count, nor those of another mount that have failed.
func TestNotOvertaken(t *testing.T) {
	t.Parallel()
	m := startMaster(t, patientConfig(t))
	a, b := newMount(t, m), newMount(t, m)
	own, failed := a.mkfile(inode.Root, "own").Ino, a.mkfile(inode.Root, "failed").Ino
	a.getattr(own)
	early := wire.Early{Time: time.Now().UnixNano()}
	for range 2 {
		a.fallSilent(m)
		a = a.back(m, wire.Held{Ino: own, Rights: inode.R}, wire.Held{Ino: failed, Rights: inode.W})
		b.fails(&wire.RemoveXattr{Ino: failed, Name: "user.none"}, status.NoAttr)
		a.must(&wire.SetAttr{Ino: own, Valid: wire.SetMtime, Mtime: time.Now().Add(time.Hour).UnixNano()}, nil)
		a.must(&wire.SetXattr{Ino: own, Name: "user.a", Queued: early.Time}, nil)
	}
	a.must(&wire.SetXattr{Ino: failed, Name: "user.a", Queued: early.Time}, nil)
}

func nextLeader(t *testing.T, m *Master, cfg Config) *Master {
	t.Helper()
	_ = m.Close()
	m = startMaster(t, cfg)
	eventually(t, "it leads", m.loop.published.ready.Load)
	return m
}

// A mount that is cut off across two failovers keeps W and its lock, unless any leader has given them away.
func TestLapsedAcrossFailovers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		other   string
		term    int
		w, lock bool
	}{
		{"rests", 0, true, true},
		{"reads", 0, false, true}, {"reads", 1, false, true}, {"reads", 2, false, true},
		{"locks", 0, false, false}, {"locks", 1, false, false}, {"locks", 2, false, false},
		{"locks, and the answer to the return is lost", 1, false, false},
	} {
		cfg := patientConfig(t)
		cfg.ServerWait = time.Millisecond
		m, _ := cluster(t, cfg, 2)
		a := newMount(t, m)
		ino, _ := a.create("f")
		lock := wire.Lock{Ino: ino, Owner: 1, Flock: true, Type: wire.LockWrite}
		a.must(&lock, nil)
		a.fallSilent(m)
		onLoop(m, func(l *loop) { l.sessions[a.session.Session].state = sessionAbsent })
		back := &wire.SessionOpen{
			Session: a.session.Session, Lapsed: time.Hour, Held: []wire.Held{{Ino: ino, Rights: inode.R | inode.W}},
			Locks: []wire.HeldLock{{Ino: ino, Owner: 1, Flock: true, Type: wire.LockWrite}},
		}
		for term := range 3 {
			if term > 0 {
				m = nextLeader(t, m, cfg)
			}
			if term != c.term {
				continue
			}
			b := newMount(t, m)
			switch c.other {
			case "rests":
			case "reads":
				b.acquire(ino, inode.R)
			case "locks":
				b.must(&lock, nil)
			default:
				b.must(&lock, nil)
				dialMount(t, m).must(back, nil)
			}
			b.must(&wire.SessionClose{}, nil)
		}
		var got wire.SessionReply
		dialMount(t, m).must(back, &got)
		if w := got.Kept[0].Rights&inode.W != 0; w != c.w || got.LocksLost == c.lock {
			t.Errorf("%+v: has W: %v, has lost its lock: %v", c, w, got.LocksLost)
		}
	}
}

// While chunkservers come and go, a repair does not take W from a mount that may be behind the same switch.
func TestRepairSparesAMountThatMayBeCutOff(t *testing.T) {
	m, _ := cluster(t, patientConfig(t), 2)
	a := newMount(t, m)
	ino, _ := a.create("f")
	a.fallSilent(m)
	for _, since := range []time.Duration{0, time.Hour} {
		kept := ofLoop(m, func(l *loop) bool {
			defer func(now time.Time) { l.now = now }(l.now)
			l.now = l.chunks.Servers.Changed().Add(since)
			chunkHost{host{l}}.RevokeWrite(ino)
			return l.caps.Held(ino, a.session.Session)&inode.W != 0
		})
		if kept != (since == 0) {
			t.Errorf("%v after a chunkserver came, it has W: %v", since, kept)
		}
	}
}

// An expiry that is logged with a lagging time would tell the next leader nothing, so the session ends instead.
func TestExpiryDuringAPostponedStep(t *testing.T) {
	m := startMaster(t, patientConfig(t))
	a := newMount(t, m)
	onLoop(m, func(l *loop) { l.log1(&state.SessionRoot{ID: a.session.Session}, nil) }) // as beside an old master
	a.mkfile(inode.Root, "f")
	closing := ofLoop(m, func(l *loop) bool {
		s := l.sessions[a.session.Session]
		l.skew = 5 * time.Minute
		l.steps.Observe(l.reading())
		l.steps.Postpone()
		l.logExpiry(s)
		return s.state >= sessionClosing
	})
	if !closing {
		t.Error("the session lives on")
	}
}

package master

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// lock takes a lock on the first byte, and returns the claim of it.
func (mt *mount) lock(ino inode.Ino, owner uint64, kind uint8) wire.HeldLock {
	mt.t.Helper()
	mt.must(&wire.Lock{Ino: ino, Owner: owner, Type: kind}, nil)
	return wire.HeldLock{Ino: ino, Owner: owner, Type: kind}
}

// TestLocksEndWithTheirRule: a lock ends when its file leaves the root, or the rule forbids it. The mount learns which
// one, also if all is as before when it connects again, and keeps the others.
func TestLocksEndWithTheirRule(t *testing.T) {
	type scene struct {
		*twoSides
		h       *holder
		d, file inode.Ino
	}
	move := func(x *scene, dir inode.Ino, name string) func() {
		x.keyed.must(&wire.Rename{Parent: dir, Name: name, NewParent: x.secret.dir, NewName: name}, nil)
		return func() {
			x.keyed.must(&wire.Rename{Parent: x.secret.dir, Name: name, NewParent: dir, NewName: name}, nil)
		}
	}
	for name, end := range map[string]func(*scene) (undo func()){
		"its directory is moved": func(x *scene) func() { return move(x, x.own.dir, "d") },
		"it is moved":            func(x *scene) func() { return move(x, x.d, "f") },
		"its name is removed": func(x *scene) func() {
			x.keyed.must(&wire.Link{Ino: x.file, Parent: x.secret.dir, Name: "f"}, nil)
			x.keyed.unlink(x.d, "f", x.file)
			return func() {}
		},
		"read-only": func(x *scene) func() {
			order(x.h.t, x.m, wire.AskChangeCredential, wire.CredentialArgs{Name: x.h.name, ReadOnly: new(true)})
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := &scene{twoSides: newTwoSides(t, nil)}
			x.h, x.d = newHolder(t, x.m, "/own", wire.CredentialArgs{}), x.keyed.mkdir(x.own.dir, "d").Ino
			x.file = x.keyed.mkfile(x.d, "f").Ino
			guest := x.h.mount(x.m)
			claims := []wire.HeldLock{guest.lock(x.file, 1, wire.LockWrite), guest.lock(x.own.file, 1, wire.LockRead)}
			waiting := x.keyed.start(&wire.Lock{Ino: x.file, Type: wire.LockWrite, Wait: true}, &wire.LockReply{})
			undo := end(x)
			comes(t, "the lock of another mount", waiting)
			eventually(t, "it has to connect again", func() bool { return guest.conn.Err() != nil })
			undo()
			got := x.h.again(x.m, guest, wire.SessionOpen{Locks: claims}).session
			if got.LocksLost || !slices.Equal(got.Unlocked, claims[:1]) {
				t.Errorf("it has lost all: %v, or %+v", got.LocksLost, got.Unlocked)
			}
			x.keyed.fails(&wire.Lock{Ino: x.own.file, Type: wire.LockWrite}, status.NotWaited)
		})
	}
}

func TestWaitForALockEndsWithAMoveOut(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	x.keyed.lock(x.own.file, 1, wire.LockWrite)
	waiting := guest.start(&wire.Lock{Ino: x.own.file, Type: wire.LockWrite, Wait: true}, &wire.LockReply{})
	guest.must(&wire.Ping{}, nil)
	x.keyed.must(&wire.Rename{Parent: x.own.dir, Name: "own-file", NewParent: x.secret.dir, NewName: "f"}, nil)
	if err := result(t, "the lock", waiting); status.CodeOf(err) != status.Stale {
		t.Error(err)
	}
}

// TestLastNameInside: a file that lives on outside is gone with its last name inside, whoever removes that, and however
// open it is. What the mount has written arrives first.
func TestLastNameInside(t *testing.T) {
	for _, name := range []string{"another removes", "it removes", "it replaces"} {
		t.Run(name, func(t *testing.T) {
			x := newTwoSides(t, nil)
			h, file := newHolder(t, x.m, "/own", wire.CredentialArgs{}), x.secret.file
			guest := h.mount(x.m)
			for _, name := range []string{"first", "last"} {
				x.keyed.must(&wire.Link{Ino: file, Parent: x.own.dir, Name: name}, nil)
			}
			guest.set(func() { guest.open[file] = true })
			guest.getattr(file)
			x.keyed.unlink(x.own.dir, "first", file)
			guest.acquire(file, inode.R|inode.W)
			guest.set(func() {
				guest.before = func(wire.RecallItem) {
					_ = guest.call(&wire.Commit{Files: []wire.CommitFile{{Ino: file, Size: 5}}}, nil) // the size tells
				}
			})
			switch name {
			case "another removes":
				x.keyed.unlink(x.own.dir, "last", file)
			case "it removes":
				guest.must(&wire.Remove{Parent: x.own.dir, Name: "last", Ino: file, Open: true}, nil)
			default:
				guest.must(&wire.Rename{
					Parent: x.own.dir, Name: "own-file", NewParent: x.own.dir, NewName: "last", Ino: file, Open: true,
				}, nil)
			}
			guest.cutOff(file)
			if size := x.keyed.getattr(file).Attr.Size; size != 5 {
				t.Errorf("it has %d bytes", size)
			}
			x.keyed.unlink(x.secret.dir, "secret-file", file)
			guest.cutOff(file)

			kill(x.m)
			held := []wire.Held{{Ino: file, Rights: inode.R, Open: true}}
			guest = h.again(startMaster(t, x.m.cfg), guest, wire.SessionOpen{Held: held})
			guest.fails(&wire.Layout{Ino: file, Count: 1}, status.Stale)
		})
	}
}

// takeBatch takes the open batch from a master whose changelog is held up, as soon as it has a certain entry.
func takeBatch(t *testing.T, m *Master, what string, is func(state.Entry) bool) (b *batch) {
	t.Helper()
	eventually(t, what+" is logged", func() bool {
		onLoop(m, func(l *loop) {
			if l.batches.open != nil && slices.ContainsFunc(l.batches.open.entries, is) {
				b = l.batches.take()
			}
		})
		return b != nil
	})
	return b
}

// proposeBatch hands a batch that was taken to the changelog, ahead of the open one.
func proposeBatch(m *Master, b *batch) {
	onLoop(m, func(l *loop) {
		l.batches.open, b = b, l.batches.open
		l.propose()
		l.batches.open = b
	})
}

// TestLastNameInsideBehindALink: the name outside is in the changelog, and not yet in the tree, when the removal is
// logged. W that is granted between the two would be lost with what was written under it.
func TestLastNameInsideBehindALink(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, file := newHolder(t, x.m, "/own", wire.CredentialArgs{}).mount(x.m), x.own.file
	onLoop(x.m, func(l *loop) { l.batches.inFlight += maxInFlight }) // the changelog takes nothing
	linked := x.keyed.start(&wire.Link{Ino: file, Parent: x.secret.dir, Name: "link"}, &wire.EntryReply{})
	link := takeBatch(t, x.m, "the link", func(e state.Entry) bool { return e.Op.Code() == state.OpLink })
	removed := guest.start(&wire.Remove{Parent: x.own.dir, Name: "own-file", Ino: file, Open: true}, &wire.RemoveReply{})
	removes := func(e state.Entry) bool { return e.Session == guest.session.Session }
	removal := takeBatch(t, x.m, "the removal", removes)
	proposeBatch(x.m, link)
	comes(t, "the link", linked)
	written := guest.start(&wire.Acquire{Ino: file, Rights: inode.R | inode.W}, &wire.AttrReply{})
	guest.getattr(file)
	proposeBatch(x.m, removal)
	onLoop(x.m, func(l *loop) { l.batches.inFlight -= maxInFlight })
	comes(t, "the removal", removed)
	if err := result(t, "W", written); status.CodeOf(err) != status.Stale {
		t.Errorf("W: %v", err)
	}
}

// TestSessionOpenedDuringAMoveOut: the rename is logged behind the session's beginning, and has not seen it.
func TestSessionOpenedDuringAMoveOut(t *testing.T) {
	x := newTwoSides(t, nil)
	h, d := newHolder(t, x.m, "/own", wire.CredentialArgs{}), x.keyed.mkdir(x.own.dir, "d").Ino
	file := x.keyed.mkfile(d, "f").Ino
	onLoop(x.m, func(l *loop) { l.batches.inFlight += maxInFlight }) // the changelog takes nothing
	guest := h.dial(x.m)
	opened := guest.start(&wire.SessionOpen{}, &guest.session)
	opens := func(e state.Entry) bool { return e.Op.Code() == new(state.ConfinedOpen).Code() }
	first := takeBatch(t, x.m, "the session", opens)
	moved := x.keyed.start(&wire.Rename{Parent: x.own.dir, Name: "d", NewParent: x.secret.dir, NewName: "d"},
		&wire.RenameReply{})
	renames := func(c *change) bool { return c.q != nil && c.q.m.Kind() == wire.KindRename }
	eventually(t, "the rename is logged", func() (ok bool) {
		onLoop(x.m, func(l *loop) { ok = l.batches.open != nil && slices.ContainsFunc(l.batches.open.changes, renames) })
		return ok
	})
	proposeBatch(x.m, first)
	comes(t, "the session", opened)

	written := guest.start(&wire.Acquire{Ino: file, Rights: inode.R | inode.W}, &wire.AttrReply{})
	made := guest.start(&wire.Make{Parent: d, Name: "new", What: inode.File, Open: true}, &wire.EntryReply{})
	guest.getattr(file)
	onLoop(x.m, func(l *loop) { l.batches.inFlight -= maxInFlight })
	comes(t, "the rename", moved)
	for what, done := range map[string]<-chan error{"W": written, "a new file": made} {
		if err := result(t, what, done); status.CodeOf(err) != status.Stale {
			t.Errorf("%s: %v", what, err)
		}
	}
	guest.cutOff(d, file)
}

// TestMoveOutWorksInSteps: a mount with many capabilities reaches nothing outside while it loses them. With
// VARVE_CAPABILITIES=1000000 it is a measurement of the longest turn of the loop.
func TestMoveOutWorksInSteps(t *testing.T) {
	x := newTwoSides(t, nil)
	files := 3 * confine.SweepStep
	_, _ = fmt.Sscan(os.Getenv("VARVE_CAPABILITIES"), &files) // mostly it is not set
	guest := x.guest(t, wire.CredentialArgs{})
	d := x.keyed.mkdir(x.own.dir, "d").Ino
	guest.getattr(d) // a mount is granted nothing before its first request
	dir := d
	for range 6 {
		dir = x.keyed.mkdir(dir, "deep").Ino
	}
	onLoop(x.m, func(l *loop) { // behind the back of the changelog, which is never read
		apply := func(op state.Op) inode.Ino { return l.st.Apply(&state.Entry{Time: l.st.Time(), Op: op}).Ino }
		s, last := l.sessions[guest.session.Session], inode.Ino(0)
		for i := range files {
			last = apply(&state.Make{Parent: dir, Name: fmt.Sprint(i), What: inode.File})
			l.caps.Grant(s.id, last, inode.R)
		}
		apply(&state.Rename{Parent: x.own.dir, Name: "d", NewParent: x.secret.dir, NewName: "d"})
		began := time.Now()
		s.access().DropOutside(d)
		longest, steps := time.Since(began), 0
		for more := true; more; steps++ {
			if s.access().Reaches(last) {
				t.Errorf("it reaches a file after %d steps", steps)
			}
			turn := time.Now()
			more = l.confine.Sweep()
			l.sendRevocations()
			longest = max(longest, time.Since(turn))
		}
		if steps < files/confine.SweepStep {
			t.Errorf("%d steps", steps)
		}
		t.Logf("%d steps in %v, the longest %v", steps, time.Since(began), longest)
	})
	eventually(t, "it holds nothing", func() (ok bool) {
		onLoop(x.m, func(l *loop) { ok = l.caps.LenOf(guest.session.Session) == 0 })
		return ok
	})
}

// TestRequestsRepeatedAroundAMoveOut: their first answers went with a connection. The mount must not conclude from the
// second ones that it cannot write its new file, or that what it has written is lost.
func TestRequestsRepeatedAroundAMoveOut(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	create := &wire.Make{Parent: x.own.dir, Name: "f", What: inode.File, Open: true, Early: wire.Early{Time: 1}}
	var made wire.EntryReply
	guest.must(create, &made)
	guest.set(func() { guest.hold = true })
	moved := x.keyed.start(&wire.Rename{Parent: x.own.dir, Name: "f", NewParent: x.secret.dir, NewName: "f"},
		&wire.RenameReply{})
	eventually(t, "W is revoked", func() bool { return guest.recalled(made.Attr.Ino) > 0 })
	if guest.must(create, &made); made.Rights&inode.W == 0 {
		t.Errorf("it is told that it has %v", made.Rights)
	}
	commit := &wire.Commit{Files: []wire.CommitFile{{Ino: made.Attr.Ino, Size: 5}}}
	guest.must(commit, nil)
	guest.letGo()
	comes(t, "the rename", moved)
	guest.must(commit, nil)
}

// Neither the claims of a connection nor the lost locks in a reply grow without a bound.
func TestTooManyLockClaims(t *testing.T) {
	x := newTwoSides(t, nil)
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{})
	guest, claims := h.mount(x.m), make([]wire.HeldLock, wire.MaxHeldLocks+1)
	for i := range claims {
		claims[i] = wire.HeldLock{Ino: x.own.file, Owner: uint64(i)}
	}
	if got := h.again(x.m, guest, wire.SessionOpen{Locks: claims}).session; !got.LocksLost || len(got.Unlocked) > 0 {
		t.Errorf("it has lost all: %v, or %d", got.LocksLost, len(got.Unlocked))
	}
	if h.again(x.m, guest, wire.SessionOpen{}).session.LocksLost {
		t.Error("it has lost locks that it does not claim")
	}
	greedy, part := h.dial(x.m), &wire.SessionOpen{Locks: claims, More: true}
	for range locks.MaxClaims / len(claims) {
		greedy.must(part, nil)
	}
	greedy.fails(part, status.Invalid)
}

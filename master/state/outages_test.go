package state

import (
	"encoding/hex"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

func expiry(session uint64, expired bool, last AsyncOp) *SessionOutage {
	return &SessionOutage{SessionExpiry{session, expired}, last}
}

func TestOutageFormat(t *testing.T) {
	s := New(0)
	id := must(t, s, 0, &SessionOpen{}).Session
	must(t, s, 0, expiry(id, true, AsyncOp{}))
	back := expiry(id, false, AsyncOp{Seq: 5, Time: 6})
	must(t, s, 0, back)
	must(t, s, id, &SetAttr{Ino: inode.Root, Valid: inode.SetMode})
	entry := AppendEntry(nil, &Entry{Op: back})
	got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:])
	if got != "a401 01000000000000000005000000000000000600000000000000" {
		t.Errorf("in the changelog: %s", got)
	}
	_, again := sections(t, s)
	got = hex.EncodeToString(codec.Append(nil, &again.mounts.outages.list[0]))
	if got != "0100000000000000"+"01000000"+"02000000"+hex.EncodeToString(make([]byte, 28))+"05000000000000000600000000000000" ||
		again.mounts.outages.clock != (outageClock{now: 3, expiry: 1}) {
		t.Errorf("in the image: %s, %+v", got, again.mounts.outages.clock)
	}
}

// TestOvertakenModel compares the versions with a list of all changes. Within the bounds both agree, and past them the
// versions miss no change.
func TestOvertakenModel(t *testing.T) {
	for seed := range seeds.Of(t, 200) {
		h := newHistory(t, seed)
		for range 150 {
			h.step()
			h.compare()
		}
		checked(t, h.s)
	}
}

// history is a State with all that has happened to it.
type history struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand
	s       *State
	inos    []inode.Ino
	events  []happening
	expired int // in all
}

// happening is a change of an inode, or with ino 0 an expiry.
type happening struct {
	session uint64
	ino     inode.Ino
	writes  bool
}

const historySessions = 3

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), s: New(0)}
	for i := range historySessions {
		must(t, h.s, 0, &SessionOpen{})
		h.inos = append(h.inos, must(t, h.s, 0, &Make{Parent: inode.Root, Name: strconv.Itoa(i), What: inode.File}).Ino)
	}
	return h
}

func (h *history) step() {
	session, ino := 1+h.rng.Uint64N(historySessions), h.inos[h.rng.IntN(len(h.inos))]
	switch k := h.rng.IntN(10); {
	case ExpiredAt(h.s, session) != 0: // an operation has the number of the events before it as its request ID
		must(h.t, h.s, 0, expiry(session, false, AsyncOp{Seq: uint64(len(h.events)), Time: 1}))
	case k < 2:
		must(h.t, h.s, 0, expiry(session, true, AsyncOp{}))
		h.events, h.expired = append(h.events, happening{session: session}), h.expired+1
	case k == 2:
		_, h.s = sections(h.t, h.s)
	case k == 3: // a read
		must(h.t, h.s, session, &SetAttr{Ino: ino, Valid: inode.SetAtime | inode.SetCtime, Atime: h.s.Time()})
	default:
		changes := []Op{
			&SetAttr{Ino: ino, Valid: inode.SetMode, Time: 1}, &SetXattr{Ino: ino, Name: "user.a"},
			&Commit{Files: []CommitFile{{Ino: ino, Mtime: h.s.Time() + 1}}}, &SetAttr{Ino: ino, Valid: inode.SetSize},
		}
		k := h.rng.IntN(len(changes))
		must(h.t, h.s, session, changes[k])
		h.events = append(h.events, happening{session, ino, k >= len(changes)-2})
	}
}

// compare asks about an operation from just before each expiry of the sessions that are back.
func (h *history) compare() {
	for at, e := range h.events {
		if e.ino != 0 || ExpiredAt(h.s, e.session) != 0 {
			continue
		}
		overtaken := OvertakenSince(h.s, e.session, AsyncOp{Seq: uint64(at + 1), Time: math.MaxInt64})
		for _, ino := range h.inos {
			want := slices.ContainsFunc(h.events[at:], func(c happening) bool { return c.ino == ino && c.session != e.session })
			if got := overtaken(ino); got != want && (want || h.expired <= min(maxOutages, maxOwnVersions)) {
				h.t.Fatalf("seed %d: inode %d is overtaken since event %d: %t, in %v", h.seed, ino, at, got, h.events)
			}
			h.compareWrites(at, ino)
		}
	}
}

// compareWrites checks that no write is made up, and that only a further expiry hides one.
func (h *history) compareWrites(at int, ino inode.Ino) {
	session, since := h.events[at].session, h.events[at+1:]
	some := slices.ContainsFunc(since, func(c happening) bool { return c.ino == ino && c.writes })
	theirs := slices.ContainsFunc(since, func(c happening) bool { return c.ino == ino && c.writes && c.session != session })
	last := !slices.ContainsFunc(since, func(c happening) bool { return c.ino == 0 })
	got := WrittenSince(h.s, session, AsyncOp{Seq: uint64(at + 1), Time: math.MaxInt64}, ino)
	if got && !some && h.expired <= min(maxOutages, maxOwnVersions) || !got && theirs && last {
		h.t.Fatalf("seed %d: inode %d is written since event %d: %t, in %v", h.seed, ino, at, got, h.events)
	}
}

// The outage of a session outlasts its end by a day, whatever the clock of its mount says.
func TestOutageOfAnEndedSession(t *testing.T) {
	s := New(0)
	away, back := must(t, s, 0, &SessionOpen{}).Session, must(t, s, 0, &SessionOpen{}).Session
	file := must(t, s, 0, &Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
	for _, op := range []Op{
		expiry(away, true, AsyncOp{}), expiry(back, true, AsyncOp{}), expiry(back, false, AsyncOp{}),
		&SessionClose{away}, &SessionClose{back},
	} {
		must(t, s, 0, op)
	}
	ended := s.Time()
	_, s = sections(t, s)
	must(t, s, must(t, s, 0, &SessionOpen{}).Session, &SetAttr{Ino: file, Valid: inode.SetMode, Time: 1})
	overtaken := OvertakenSince(s, away, AsyncOp{Seq: math.MaxUint64, Time: math.MaxInt64})
	if !overtaken(file) || overtaken(inode.Root) || HasOutages(s, back) {
		t.Errorf("the file is overtaken: %t, the root: %t", overtaken(file), overtaken(inode.Root))
	}
	for _, later := range []int64{endedKeep / 2, 2 * endedKeep} {
		s.Apply(&Entry{Time: ended + later, Op: &SessionClose{must(t, s, 0, &SessionOpen{}).Session}})
		if kept := HasOutages(s, away); kept != (later < endedKeep) {
			t.Errorf("after %d ns it is kept: %t", later, kept)
		}
	}
}

// A clock that has run out leaves the decision to the leader, which goes by ctimes.
func TestOutageClockRunsOut(t *testing.T) {
	s := New(0)
	id := must(t, s, 0, &SessionOpen{}).Session
	s.mounts.outages.clock.now = maxVersion - 1
	for _, want := range []bool{true, false} {
		must(t, s, 0, expiry(id, true, AsyncOp{}))
		must(t, s, 0, expiry(id, false, AsyncOp{}))
		must(t, s, id, &SetAttr{Ino: inode.Root, Valid: inode.SetMode})
		if a, _ := s.Attr(inode.Root); HasOutages(s, id) != want || a.Gen>>33 != maxVersion || a.Extra != 0 {
			t.Errorf("outages: %t, with %+v", !want, a)
		}
	}
}

// The inodes of a clone are made long before they get their names.
func TestCloneThatLandsAfterAnExpiry(t *testing.T) {
	c := mergeScene(t)
	id := c.do(&SessionOpen{}).Session
	c.do(expiry(id, true, AsyncOp{}))
	c.do(&SnapshotEnd{})
	overtaken := OvertakenSince(c.kept, id, AsyncOp{})
	if !overtaken(c.at("/dst/d/e/changed")) || overtaken(c.at("/dst/d/own")) {
		t.Error("the replaced file and the untouched one are not told apart")
	}
}

// A further expiry between a Lease and its Commit does not hide a write that has kept size and mtime.
func TestBackdatedWriteAcrossAnExpiry(t *testing.T) {
	h := newHistory(t, 0)
	const cutOff, writer, other = 1, 2, 3
	s, ino := h.s, h.inos[0]
	must(t, s, 0, expiry(cutOff, true, AsyncOp{}))
	k := must(t, s, writer, &Lease{Ino: ino, Count: 1}).Chunks[0]
	must(t, s, 0, expiry(other, true, AsyncOp{}))
	a, _ := s.Attr(ino)
	ended := []LeaseEnd{{Chunk: k.ID, Version: k.Version, Written: true}}
	must(t, s, writer, &Commit{Files: []CommitFile{{Ino: ino, Size: a.Size, Mtime: a.Mtime, Ctime: a.Ctime + 1, Ended: ended}}})
	if !WrittenSince(s, cutOff, AsyncOp{}, ino) {
		t.Error("the write is not noticed")
	}
}

package caps

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

// world is a mount with one inode, its master, and all other mounts taken as one. They send each other
// messages that take their time.
type world struct {
	*rand.Rand
	log []string

	// The mount, with what package client does around a State.
	s       State
	number  uint64
	begun   []inode.Rights // uses
	waiting []*request     // requests without an answer
	revoked []*revocation  // that are not answered

	// The connection. What it has lost does not arrive.
	conn     int
	toMaster []message // in this order
	toMount  []message // in any

	// The master.
	lent   inode.Rights // to the mount
	others inode.Rights // to the others
	want   inode.Rights // what the others wait for
	out    []*revocation

	uses int
}

type message struct {
	name string
	run  func()
}

type request struct {
	number uint64
	want   inode.Rights
	use    bool // by who has asked, when it comes
}

type revocation struct {
	Revocation
	keep     inode.Rights
	conn     int
	answered bool // but not ended
}

func (w *world) note(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

// conflicts says whether two mounts may not hold these at the same time.
func conflicts(a, b inode.Rights) bool { return a&inode.W != 0 && b != 0 || b&inode.W != 0 && a != 0 }

// check holds that nobody uses what somebody else has, and nobody begins to use what has to be given back.
func (w *world) check(t *testing.T) {
	t.Helper()
	for _, r := range w.revoked {
		if w.usable()&r.Gone != 0 {
			t.Fatalf("%v may be used, and %v is revoked; %+v\n%s", w.usable(), r.Gone, w.s, tail(w.log))
		}
	}
	for _, r := range append(slices.Clone(w.begun), w.usable()) {
		if conflicts(r, w.others) {
			t.Fatalf("%v is used while other mounts have %v; %+v\n%s", r, w.others, w.s, tail(w.log))
		}
	}
}

func tail(log []string) (text string) {
	for _, line := range log[max(0, len(log)-40):] {
		text += line + "\n"
	}
	return text
}

func (w *world) usable() (r inode.Rights) {
	for _, one := range []inode.Rights{inode.R, inode.W, inode.D} {
		if w.s.May(one) {
			r |= one
		}
	}
	return r
}

// use is a program that reads or writes.
func (w *world) use(r inode.Rights) {
	switch w.s.Phase(r, true) {
	case Lent:
		w.s.Use(r)
		w.begun = append(w.begun, r)
		w.uses++
	case Absent:
		w.s.Ask(r)
		w.ask(r, true)
	}
}

// ask sends a request; the reply to any brings capabilities.
func (w *world) ask(r inode.Rights, use bool) {
	w.number++
	q := &request{w.number, r, use}
	w.waiting = append(w.waiting, q)
	w.send(q)
}

func (w *world) send(q *request) {
	w.toMaster = append(w.toMaster, message{fmt.Sprintf("request %d for %v", q.number, q.want), func() {
		lent := w.grant(inode.R | inode.D | q.want)
		w.toMount = append(w.toMount, message{fmt.Sprintf("reply %d: %v", q.number, lent), func() { w.reply(q, lent) }})
	}})
}

// reply takes an answer.
func (w *world) reply(q *request, lent inode.Rights) {
	w.waiting = slices.DeleteFunc(w.waiting, func(other *request) bool { return other == q })
	w.s.Grant(q.number, lent, q.want)
	if q.use {
		if w.s.May(q.want) && !w.s.Barred() {
			w.s.Use(q.want)
			w.begun = append(w.begun, q.want)
			w.uses++
		}
		w.s.Told(q.want)
	}
}

// grant is how the master lends.
func (w *world) grant(want inode.Rights) inode.Rights {
	if len(w.out) == 0 {
		if w.others&inode.W != 0 {
			want = 0
		} else if w.others != 0 {
			want &^= inode.W
		}
		w.lent |= want
	}
	lent := w.lent
	for _, r := range w.out {
		lent &= r.keep
	}
	return lent
}

// serve lets the others have what they want, or asks the mount for it.
func (w *world) serve() {
	switch {
	case w.want == 0:
	case !conflicts(w.want, w.lent):
		w.others, w.want = w.others|w.want, 0
	default:
		keep := inode.Rights(0)
		if w.want&inode.W == 0 {
			keep = w.lent &^ inode.W
		}
		w.revoke(keep)
	}
}

func (w *world) revoke(keep inode.Rights) {
	r := &revocation{keep: keep, conn: w.conn}
	w.out = append(w.out, r)
	w.toMount = append(w.toMount, message{fmt.Sprintf("keep %v", keep), func() {
		if keep == All {
			r.Revocation = w.s.RevokeNames()
		} else {
			r.Revocation = w.s.Revoke(keep)
		}
		w.revoked = append(w.revoked, r)
	}})
}

// answer goes on with a revocation: it is answered, and then it ends.
func (w *world) answer(i int) {
	r := w.revoked[i]
	switch {
	case r.answered:
		w.number++
		w.s.Answered(r.Revocation, w.number)
		w.revoked = slices.Delete(w.revoked, i, i+1)
	case !w.s.Used(r.Gone):
		r.answered = true
		w.s.Surrender(r.Revocation)
		if r.conn == w.conn {
			w.toMaster = append(w.toMaster, message{fmt.Sprintf("kept %v", r.keep), func() {
				w.lent &= r.keep
				w.out = slices.DeleteFunc(w.out, func(other *revocation) bool { return other == r })
			}})
		}
	}
}

// giveBack returns W that nobody uses.
func (w *world) giveBack() {
	if w.s.Holds(inode.W) && !w.s.Used(inode.W) && w.s.Revocations() == 0 {
		w.number++
		w.s.Return(w.number)
		w.toMaster = append(w.toMaster, message{"W is back", func() { w.lent &^= inode.W }})
	}
}

// reconnect loses what was on its way. ended: the session, too, so that others may have everything.
func (w *world) reconnect(ended bool) {
	w.conn++
	w.toMaster, w.toMount, w.out = nil, nil, nil
	w.lent &= w.s.Held()
	if ended {
		w.lent = 0
	}
	if lost := w.s.Confirm(w.lent); lost != 0 {
		w.begun = slices.DeleteFunc(w.begun, func(r inode.Rights) bool { // which is for the client to notice
			gone := !w.s.Holds(r) && !(r == inode.R && w.s.Holds(inode.W))
			if gone {
				w.s.Unuse(r)
			}
			return gone
		})
	}
	for _, q := range w.waiting {
		w.send(q)
	}
}

func (w *world) step() {
	switch n := w.IntN(100); {
	case n < 15:
		w.note("use R")
		w.use(inode.R)
	case n < 30:
		w.note("use W")
		w.use(inode.W)
	case n < 35:
		w.note("ask for something")
		w.ask([]inode.Rights{0, inode.W}[w.IntN(2)], false)
	case n < 50:
		if i := len(w.begun); i > 0 {
			i = w.IntN(i)
			w.note("%v is not used any more", w.begun[i])
			w.s.Unuse(w.begun[i])
			w.begun = slices.Delete(w.begun, i, i+1)
		}
	case n < 60:
		if i := len(w.revoked); i > 0 {
			w.note("answer")
			w.answer(w.IntN(i))
		}
	case n < 72:
		w.hearMaster()
	case n < 84:
		w.hearMount(w.IntN(max(len(w.toMount), 1)))
	case n < 87:
		w.want |= []inode.Rights{inode.R, inode.R | inode.D, inode.R | inode.W}[w.IntN(3)]
		w.note("others want %v", w.want)
	case n < 92:
		w.serve()
	case n < 95:
		w.note("others have done")
		w.others, w.want = 0, 0
	case n < 96:
		w.note("names have changed")
		w.revoke(All)
	case n < 98:
		w.note("give W back")
		w.giveBack()
	default:
		ended := w.IntN(4) == 0
		w.note("reconnect, the session has ended: %v", ended)
		w.reconnect(ended)
	}
}

func (w *world) hearMaster() {
	if len(w.toMaster) > 0 {
		m := w.toMaster[0]
		w.toMaster = w.toMaster[1:]
		w.note("master: %s", m.name)
		m.run()
	}
}

func (w *world) hearMount(i int) {
	if i < len(w.toMount) {
		m := w.toMount[i]
		w.toMount = slices.Delete(w.toMount, i, i+1)
		w.note("mount: %s", m.name)
		m.run()
	}
}

// rest lets everything come to an end, and then asks for everything.
func (w *world) rest(t *testing.T) {
	w.others, w.want = 0, 0
	for _, r := range []inode.Rights{0, inode.R, inode.W, inode.D} {
		for range 2 { // the answer to what was asked for before a revocation brings nothing
			if r != 0 && w.s.Phase(r, true) == Absent {
				w.ask(r, false)
			}
			for len(w.begun) > 0 {
				w.s.Unuse(w.begun[0])
				w.begun = w.begun[1:]
			}
			for len(w.revoked)+len(w.toMaster)+len(w.toMount) > 0 {
				w.hearMaster()
				w.hearMount(0)
				if len(w.revoked) > 0 {
					w.answer(0)
				}
				for len(w.begun) > 0 {
					w.s.Unuse(w.begun[0])
					w.begun = w.begun[1:]
				}
			}
		}
		if r != 0 && w.s.Phase(r, true) != Lent {
			t.Fatalf("%v is lost for ever: %+v\n%s", r, w.s, tail(w.log))
		}
	}
}

// Whatever is late, lost or revoked, nobody uses a capability that another mount may have, and all can be had again.
func TestNobodyUsesWhatIsGone(t *testing.T) {
	uses := 0
	for seed := range seeds.Of(t, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &world{Rand: rand.New(rand.NewPCG(seed, 0))}
			for range 400 {
				w.step()
				w.check(t)
			}
			w.rest(t)
			uses += w.uses
		})
		if t.Failed() {
			return
		}
	}
	if uses < 3000*5 {
		t.Errorf("only %d uses", uses)
	}
}

// What somebody is told who wants to use a capability.
func TestPhases(t *testing.T) {
	var s State
	var r, names Revocation
	for _, step := range []struct {
		what string
		do   func()
		r, w Phase
	}{
		{"nothing", func() {}, Absent, Absent},
		{"somebody asks for W", func() { s.Ask(inode.W) }, Absent, Asked},
		{"the reply brings it, and R with it", func() { s.Grant(1, inode.W, inode.W); s.Told(inode.W) }, Lent, Lent},
		{"names are revoked", func() { names = s.RevokeNames() }, Lent, Lent},
		{"W is revoked", func() { r = s.Revoke(inode.R | inode.D) }, Lent, Revoked},
		{"a reply that is late brings it again", func() { s.Grant(2, All, inode.W) }, Lent, Revoked},
		{"it is given back", func() { s.Surrender(r); s.Answered(r, 5) }, Lent, Revoked}, // until all revocations are over
		{"so are the names", func() { s.Answered(names, 6) }, Lent, Absent},
		{"the reply to an older request", func() { s.Grant(4, All, inode.W) }, Lent, Absent},
		{"the reply to one that did not ask for it", func() { s.Grant(7, All, 0) }, Lent, Absent},
		{"a truncation", func() { s.Bar() }, Barred, Barred},
		{"its end", func() { s.Unbar() }, Lent, Absent},
		{"a new connection", func() { s.Confirm(0) }, Absent, Absent},
	} {
		step.do()
		if gotR, gotW := s.Phase(inode.R, true), s.Phase(inode.W, true); gotR != step.r || gotW != step.w {
			t.Errorf("%s: R %d and W %d, want %d and %d", step.what, gotR, gotW, step.r, step.w)
		}
	}
}

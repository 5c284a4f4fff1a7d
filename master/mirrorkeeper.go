package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/listing"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/snapkeeper"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// snapkeeper.Mirrors serves the receivers of mirrors. This file connects it to the loop.

// mirrorHost is the loop as a snapkeeper.MirrorHost.
type mirrorHost struct{ host }

func (h mirrorHost) Connected(id uint64) bool {
	s := h.l.sessions[id]
	return s != nil && s.state <= sessionAttached
}

// checkResources lets no source exhaust this master, also without a quota.
func (h mirrorHost) checkResources() error {
	for _, f := range h.l.published.checks.Failures() {
		if f.Kind == checks.Space {
			text, remedy := f.Explain()
			return status.Errorf(status.Busy, "no mirror receives while the master %s; %s", text, remedy)
		}
	}
	return h.l.checkMemory(0)
}

func (h mirrorHost) Reserve(c pipeline.Pending, dir inode.Ino, use inode.Usage) error {
	if err := h.checkResources(); err != nil {
		return err
	}
	return h.l.quota.ReserveInDir(c, dir, use)
}

func (h mirrorHost) CheckQuota(dir inode.Ino) error { return h.l.quota.CheckMirror(dir) }

func (h mirrorHost) RevokeBelow(dir inode.Ino, done func()) {
	l, table, w := h.l, h.l.caps, h.l.waits.Group(done)
	scanned := w.Add()
	var scan func(cursor uint32)
	scan = func(cursor uint32) {
		if l.caps != table { // this master was deposed
			return
		}
		if table.AnyUnlisted() {
			h.After(tickTime, func() { scan(cursor) })
			return
		}
		held := map[inode.Ino]bool{} // a revocation may change the table
		next := table.Each(cursor, capsPerTurn, func(ino inode.Ino, _ uint64, _ inode.Rights) {
			if !ino.ReadOnly() && l.st.Within(ino, dir) {
				held[ino] = true
			}
		})
		for ino := range held {
			h.Revoke(w, ino, inode.R|inode.W|inode.D)
		}
		if next == 0 {
			scanned()
			return
		}
		h.Post(func() { scan(next) })
	}
	scan(0)
}

// aboutMirrors is the handler of a question that snapkeeper.Mirrors answers.
func aboutMirrors[Args, Answer any, P interface {
	*Args
	Common() *wire.SnapArgs
}](f func(*snapkeeper.Mirrors, *snapkeeper.Request, P, func(*Answer, error))) handler {
	return askLater(func(l *loop, q *request, args *Args) {
		dir := inode.Ino(P(args).Common().Ino)
		f(l.mirrors, l.snapRequest(q, dir, nil), args, func(answer *Answer, err error) {
			if err == nil && q.m.(*wire.Admin).What == wire.AskMirrorStep {
				l.mirrorGate.whenShown(dir, func() { l.answer(q, answer, nil) })
			} else {
				l.answer(q, answer, err)
			}
		})
	})
}

// listLost answers wire.AskLostChunks.
func (l *loop) listLost(args wire.LostChunksArgs) (listing.Job[wire.LostChunks], error) {
	census := l.chunks.Census
	return whenLoaded(census, listing.Lost(l.st, census.MissingFrom, args)), nil
}

// askHeal answers wire.AskHealChunk.
func (l *loop) askHeal(q *request, args *wire.HealChunkArgs) {
	l.chunks.Salvage.Heal(args, func(err error) { l.answer(q, &wire.Empty{}, err) })
}

// receive answers wire.Receive.
func (l *loop) receive(q *request, m *wire.Receive) {
	l.mirrors.Receive(l.snapRequest(q, m.Root, nil), m, func(inos, small []inode.Ino, err error) {
		l.leaseFirstChunks(q.s, small, func(leased []wire.LeasedFile) {
			reply := &wire.Received{Inos: inos}
			current := state.MirrorsOf(l.st).Current(state.Attempt{Root: m.Root, Number: m.Attempt}, q.s.id) && q.s.conn == q.conn
			for _, f := range leased {
				ino := f.Attr.Ino
				if current {
					l.caps.Grant(q.s.id, ino, inode.R|inode.W)
				}
				if l.caps.KeepsLeases(q.s.id, ino) && current {
					reply.Files = append(reply.Files, f)
				}
			}
			l.respond(q, reply, err)
		})
	})
}

// leaseFirstChunks spares a receiver two requests for each empty file, and keeps their chunks together. It passes over
// those that it cannot serve at once. done must grant W, or have the leases recovered.
func (l *loop) leaseFirstChunks(s *session, files []inode.Ino, done func([]wire.LeasedFile)) {
	var leased []wire.LeasedFile
	left := 1
	count := func() {
		if left--; left == 0 {
			done(leased)
		}
	}
	defer count()
	for _, ino := range slices.Compact(slices.Sorted(slices.Values(files))) {
		var place chunks.Placed
		s.small.Expect(l.now, true)
		if own, ok := l.st.Own(ino); !ok || own.Length+own.Chunks > 0 || l.caps.Held(ino, s.id) != 0 || l.barriers.Behind(ino) ||
			l.chunks.Placer.First(&place, s.id, state.ClassesOf(l.st).Of(ino).Policy(class.Write), &s.small) != nil {
			continue
		}
		left++
		l.logFor(s, &state.Lease{Ino: ino, Count: 1}, func(res state.Result, err error) {
			if pipeline.Err(&res, err) == nil {
				for _, loc := range l.chunks.Leases.Granted(s.id, mountOf(s, s.conn), ino, 0, 1, &place) {
					leased = append(leased, wire.LeasedFile{Attr: l.attr(ino), Chunk: loc})
				}
			}
			count()
		})
	}
}

// checkAttempt refuses the receiver of a mirror once its attempt is over, also after a promotion.
func (s *session) checkAttempt(st *state.State, m *wire.Acquire) error {
	if t := state.MirrorsOf(st); m.Attempt != 0 && !t.Current(state.Attempt{Root: t.Over(m.Ino), Number: m.Attempt}, s.id) {
		return snapkeeper.ErrFenced
	}
	return nil
}

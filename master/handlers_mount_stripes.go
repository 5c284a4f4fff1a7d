package master

import (
	"math"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// checkW returns an error unless a session holds W on a file that exists. W outlasts an orphan that goes with the
// session of its last holder.
func (l *loop) checkW(s *session, ino inode.Ino) error {
	if l.caps.Held(ino, s.id)&inode.W == 0 {
		return status.Errorf(status.NoLease, "inode %d: capability W is not held", ino)
	}
	if _, exists := l.st.Attr(ino); !exists {
		return status.Errorf(status.Stale, "inode %d", ino)
	}
	return nil
}

// checkVersion returns an error if a file has a coded chunk, and the version of a session's mount knows none. Such a
// mount gets no W, under which it would accept writes and tell their size, only to be refused the lease.
func (l *loop) checkVersion(s *session, ino inode.Ino) error {
	return l.chunks.Replicas.CheckMount(chunks.Mount{Features: featuresOf(s)}, ino, 0, math.MaxUint32)
}

// newParts answers wire.NewParts. A session that has lost W while the numbers were logged gets no tokens.
func (l *loop) newParts(q *request, m *wire.NewParts) {
	if err := l.checkW(q.s, m.Ino); err != nil {
		l.refuse(q, err)
		return
	}
	l.chunks.Streams.NewParts(q.s.id, mountOf(q.s, q.conn), m, func(reply *wire.PartsReply, err error) {
		if err == nil {
			err = l.checkW(q.s, m.Ino)
		}
		l.respond(q, reply, err)
	})
}

// sealStripe answers wire.SealStripe. Once its entry is applied the answer is no error, whatever has become of the
// lease: the mount must know that there is a stripe.
func (l *loop) sealStripe(q *request, m *wire.SealStripe) {
	sealed := func(bool) {}
	c := l.change(q, m.Once)
	c.op = func() (state.Op, error) {
		if err := l.checkW(c.s, m.Ino); err != nil {
			return nil, err
		}
		op, then, err := l.chunks.Streams.Seal(c.s.id, m)
		if err == nil {
			sealed = then
		}
		return op, err
	}
	c.fail = func(err error) {
		sealed(false)
		l.refuse(c.q, err)
	}
	c.done = c.finish(l, func(state.Result) wire.Message {
		sealed(true)
		reply := &wire.LeaseReply{Blocks: l.attr(m.Ino).Blocks}
		if !c.s.confined() || l.checkW(c.s, m.Ino) == nil {
			reply.Chunks = l.chunks.Leases.Sealed(c.s.id, mountOf(c.s, c.s.conn), m)
		}
		return reply
	})
	l.begin(c)
}

// hide answers wire.Hide.
func (l *loop) hide(q *request, m *wire.Hide) {
	c := l.change(q, m.Once)
	c.op = func() (state.Op, error) {
		if err := l.checkW(c.s, m.Ino); err != nil {
			return nil, err
		}
		return l.chunks.Streams.Hide(c.s.id, m)
	}
	c.done = c.finish(l, func(state.Result) wire.Message { return &wire.Empty{} })
	l.begin(c)
}

// verifyStripe answers wire.VerifyStripe.
func (l *loop) verifyStripe(q *request, m *wire.VerifyStripe) {
	l.respond(q, &wire.Empty{}, l.chunks.Verifier.Asked(q.s.id, m))
}

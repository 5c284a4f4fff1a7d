package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// sharing is a wire.AskShare.
type sharing struct {
	l    *loop
	args wire.ShareArgs
	from inode.Ino
	to   inode.Ino
}

// askShare answers wire.AskShare: one file gets chunks of another one.
func (l *loop) askShare(q *request, text []byte) {
	s := &sharing{l: l}
	l.whenShared(q, text, &s.args, func() {
		s.from, s.to = inode.Ino(s.args.From), inode.Ino(s.args.To)
		s.begin(q)
	})
}

// begin has the entry made when nobody writes to either file.
func (s *sharing) begin(q *request) {
	l := s.l
	c := &change{q: q}
	// Both are settled: nobody has written what the master does not know, and nobody holds a lease.
	c.touch = func() []inode.Ino { return []inode.Ino{s.from, s.to} }
	c.fail = func(err error) { l.refuse(c.q, err) }
	c.op = func() (state.Op, error) { return s.op(c) }
	c.done = func(res state.Result) {
		if res.Code != status.OK {
			c.fail(res.Code)
			return
		}
		l.answer(c.q, &wire.ShareReply{Size: l.attr(s.to).Size}, nil)
	}
	l.begin(c)
}

// op makes the entry, or parks c until writers that are gone have left nothing to find out.
func (s *sharing) op(c *change) (state.Op, error) {
	l := s.l
	who := l.caller(c.q, &s.args.Asker)
	for _, ino := range []inode.Ino{s.from, s.to} {
		_, err := l.file(uint64(ino))
		if err == nil && ino == s.from {
			if err = who.Read(ino); l.st.Trash().Hollow(ino) {
				err = removedLink
			}
		}
		if err == nil && ino == s.to {
			err = who.Write(ino, s.appends())
		}
		if err == nil {
			err = l.mayResize(c, ino, ^uint64(0))
		}
		if err != nil {
			return nil, err
		}
		if id, dead := l.unreconciled(ino, 0, ^uint32(0)); dead && l.patient(c.q) {
			l.reconcileThen(id, func() { l.step(c) })
			return nil, wait.ErrWaiting
		}
	}
	op, err := s.plan()
	if op == nil || err != nil {
		return nil, err
	}
	to := l.attr(s.to)
	if err := l.quota.ReserveGrowth(c, s.to, l.st.ShareGrowth(op)); err != nil {
		return nil, err
	}
	const sgid = 0o2000
	if to.Mode&sgid != 0 && !who.MayKeepSgid(to.Gid) { // as a write does; Share takes it only where the group may execute
		l.log1(&state.SetAttr{Ino: s.to, Valid: inode.SetMode, Mode: to.Mode &^ sgid}, nil)
	}
	return op, nil
}

// appends tells whether the chunks go behind all that the file has.
func (s *sharing) appends() bool {
	return s.args.At == nil || *s.args.At >= chunksOf(s.l.attr(s.to).Size)
}

// plan says which chunks go where.
func (s *sharing) plan() (*state.Share, error) {
	from, to := s.l.attr(s.from).Size, s.l.attr(s.to).Size
	all := chunksOf(from)
	first, end := fromEnd(s.args.First, all), all
	if s.args.End != nil {
		end = fromEnd(*s.args.End, all)
	}
	if first >= end {
		return nil, nil
	}
	at := chunksOf(to)
	if s.args.At != nil {
		at = *s.args.At
	}
	bytes := min(uint64(end-first)*chunk.Size, from-uint64(first)*chunk.Size)
	size := uint64(at)*chunk.Size + bytes
	switch {
	case at < 0 || bytes%chunk.Size != 0 && size < to:
		return nil, status.Errorf(status.Invalid, "only whole chunks can be shared in the middle of a file")
	case end-first > state.MaxShared:
		return nil, status.Errorf(status.TooBig, "%d chunks, at most %d can be shared at once", end-first, state.MaxShared)
	case at+end-first > inode.SizeMax/chunk.Size:
		return nil, status.TooBig
	}
	return &state.Share{From: s.from, First: uint32(first), Count: uint32(end - first), To: s.to, At: uint32(at), Size: size}, nil
}

// chunksOf is how many chunks a file of a size has, holes included.
func chunksOf(size uint64) int64 { return int64((size + chunk.Size - 1) / chunk.Size) }

// fromEnd is a place among n things, as slices of Python have it: below 0 it counts from the end.
func fromEnd(at, n int64) int64 {
	if at < 0 {
		at += n
	}
	return min(max(at, 0), n)
}

package clone

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ShareRequest is one wire.AskShare: a file gets chunks of another one.
type ShareRequest struct {
	Args *wire.ShareArgs
	Once pipeline.Request
	// Check returns why the request is no longer allowed, if so.
	Check func() error
	// Caller returns the process that asks, as the tree confines it at that moment.
	Caller func() *access.Caller
	// AwaitRecovery returns wait.ErrWaiting, and retries c later, while it is not known what a writer that is gone has
	// left in a file, or a logged change of the file is not applied yet.
	AwaitRecovery func(c pipeline.Pending, ino inode.Ino) error
	Answer        func(*wire.ShareReply, error)
}

// share is the change of a ShareRequest.
type share struct {
	*ShareRequest
	m        *Manager
	from, to inode.Ino
}

// Share serves a request when no mount has dirty data or a lease in either file.
func (m *Manager) Share(req *ShareRequest) {
	s := &share{ShareRequest: req, m: m, from: inode.Ino(req.Args.From), to: inode.Ino(req.Args.To)}
	done := func(res state.Result) { req.Answer(&wire.ShareReply{Size: s.size(s.to)}, pipeline.Err(&res, nil)) }
	if res, ok := req.Once.Executed(m.st); ok {
		done(res)
		return
	}
	m.host.Submit(&pipeline.Change{
		Touch:      func() []inode.Ino { return []inode.Ino{s.from, s.to} },
		KeepsBytes: func(ino inode.Ino) bool { return ino != s.to },
		Op:         s.op,
		Done:       done,
		Fail:       func(err error) { req.Answer(nil, err) },
	})
}

func (s *share) op(c pipeline.Pending) (state.Op, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	m, who := s.m, s.Caller()
	for _, ino := range []inode.Ino{s.from, s.to} {
		if err := s.check(who, ino); err != nil {
			return nil, err
		}
		if err := s.AwaitRecovery(c, ino); err != nil {
			return nil, err
		}
	}
	op, err := s.plan()
	if op == nil || err != nil {
		return nil, err
	}
	if err := m.host.CheckMemory(0); err != nil {
		return nil, err
	}
	if err := m.quotas.ReserveGrowth(c, s.to, m.st.ShareGrowth(op)); err != nil {
		return nil, err
	}
	// A write clears this bit. state.Share does so only where the group may execute.
	const sgid = 0o2000
	if to, _ := m.st.Attr(s.to); to.Mode&sgid != 0 && !who.MayKeepSgid(to.Gid) {
		m.host.Log(&state.SetAttr{Ino: s.to, Valid: inode.SetMode, Mode: to.Mode &^ sgid}, nil)
	}
	c.Remember(s.Once)
	return op, nil
}

// check checks that an inode is a file that the caller may use as the source, the target, or both.
func (s *share) check(who *access.Caller, ino inode.Ino) error {
	switch a, exists := s.m.st.Attr(ino); {
	case !exists:
		return status.Errorf(status.NotFound, "inode %d", ino)
	case a.Kind != inode.File:
		return status.Errorf(status.Invalid, "inode %d is a %v, not a file", ino, a.Kind)
	}
	if ino == s.from {
		if s.m.st.Trash().Hollow(ino) {
			return trash.ErrRemovedLink
		}
		if err := state.MirrorsOf(s.m.st).CheckWhole(ino); err != nil {
			return err
		}
		if err := who.Read(ino); err != nil {
			return err
		}
	}
	if ino == s.to {
		return who.Write(ino, s.appends())
	}
	return nil
}

func (s *share) size(ino inode.Ino) uint64 {
	a, _ := s.m.st.Attr(ino)
	return a.Size
}

// appends reports whether the chunks go behind the end of the target.
func (s *share) appends() bool { return s.Args.At == nil || *s.Args.At >= chunksOf(s.size(s.to)) }

// plan decides which chunks go where; nil: the range is empty.
func (s *share) plan() (*state.Share, error) {
	from, to := s.size(s.from), s.size(s.to)
	all := chunksOf(from)
	first, end := fromEnd(s.Args.First, all), all
	if s.Args.End != nil {
		end = fromEnd(*s.Args.End, all)
	}
	var bytes uint64
	if first < end {
		bytes = min(uint64(end-first)*chunk.Size, from-uint64(first)*chunk.Size)
	}
	if want := s.Args.Bytes; want != 0 && want != bytes {
		return nil, status.Errorf(status.Invalid, "the chunks have %d bytes, not %d", bytes, want)
	}
	if bytes == 0 {
		return nil, nil
	}
	at := chunksOf(to)
	if s.Args.At != nil {
		at = *s.Args.At
	}
	size := uint64(at)*chunk.Size + bytes
	switch {
	case at < 0 || bytes%chunk.Size != 0 && size < to:
		return nil, status.Errorf(status.Invalid, "only whole chunks can be shared in the middle of a file")
	case end-first > state.MaxShared:
		return nil, status.Errorf(status.TooBig,
			"%d chunks, at most %d can be shared at once", end-first, state.MaxShared)
	case at+end-first > inode.SizeMax/chunk.Size:
		return nil, status.TooBig
	}
	return &state.Share{
		From: s.from, First: uint32(first), Count: uint32(end - first), To: s.to, At: uint32(at), Size: size,
	}, nil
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

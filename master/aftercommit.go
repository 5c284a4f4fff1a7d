package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A mount sends a rename or link right behind the Commit of its file (wire.Link.After), so that both share a sync of the
// changelog. The name must not be logged unless the Commit succeeds. The master vouches only for a Commit that is on its
// way to the changelog when the change arrives. After any other, the mount waits for the answer and asks again.

var errNotCommitted = status.Errorf(status.Again, "the commit of the file is not known to succeed")

// afterCommit makes a change that gives a file a name in dir depend on the session's Commit with the request ID seq,
// unless that is 0. It follows the setting of c.op.
func (l *loop) afterCommit(c *change, seq uint64, file, dir inode.Ino) {
	if seq == 0 {
		return
	}
	commit, op := c.s.pending[seq], c.op
	entry := commit.loggedFile()
	if entry == nil || entry.Ino != file {
		c.op = func() (state.Op, error) { return nil, errNotCommitted }
		return
	}
	done, succeeded := commit.done, false
	commit.done = func(res state.Result) {
		succeeded = res.Code == status.OK && res.Codes == nil
		done(res)
	}
	c.op = func() (state.Op, error) {
		switch {
		case succeeded:
		case c.s.pending[seq] != commit:
			return nil, errNotCommitted
		case !l.batches.gathers(commit), !l.applies(c.s, entry), l.attr(dir).Flags&inode.HasQuota != 0: // a quota needs the size
			l.waits.Until(conflict.Unmarked(file), c.Retry)
			return nil, wait.ErrWaiting
		}
		return op()
	}
}

// loggedFile returns the only file of a Commit that the master has accepted, or nil. c may be nil.
func (c *change) loggedFile() *wire.CommitFile {
	if c == nil || !c.logged {
		return nil
	}
	if m, ok := c.q.m.(*wire.Commit); ok && len(m.Files) == 1 {
		return &m.Files[0]
	}
	return nil
}

// applies reports whether the state will take a file's entry of a logged Commit. No other entry can change the versions
// of its leases before: see chunks.Leases.MayEnd.
func (l *loop) applies(s *session, f *wire.CommitFile) bool {
	return f.Size <= inode.SizeMax && !slices.ContainsFunc(f.Ended, func(e wire.LeaseEnd) bool {
		k, ok := l.st.Chunk(e.Chunk)
		return ok && k.Lease == s.id && k.Version != e.Version
	})
}

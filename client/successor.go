package client

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A successor takes the session up as after a lost connection, with the capabilities, open files and locks of
// Config.State. It claims no W, so that the master recovers the dead process's leases.
//
// If the intent log has changes, it first claims the W under which they were made, replays them, and then takes the
// session up again. It must not give that W back in any other way: the master would take the files for committed, and
// not read their notes. So it leaves such revocations unanswered, and the master repeats them.

// succession is a takeover under way.
type succession struct {
	session uint64
	changes []wire.Message
	parties map[inode.Ino]bool // of changes

	replayed atomic.Bool
	last     atomic.Bool   // the latest SessionOpen claims no W
	done     chan struct{} // closed with its answer
}

// succeed goes on with the session in the state.
func (c *Client) succeed(ctx context.Context) error {
	start, state := time.Now(), c.state.Session
	s := &succession{session: state.ID.Load(), parties: make(map[inode.Ino]bool), done: make(chan struct{})}
	crashed := !state.Suspended.Swap(false)
	c.kernelInDoubt.Store(crashed)
	c.readOnly.Store(c.cfg.ReadOnly && !state.Writable.Load())
	c.inheritIntents(s)
	for _, m := range s.changes {
		for _, ino := range meta.Kinds[m.Kind()].Parties(m) {
			s.parties[ino] = true
		}
		if m, ok := m.(*wire.Make); ok {
			s.parties[m.Ino], m.Lease = true, false
		}
	}
	s.replayed.Store(len(s.changes) == 0)
	cached := c.ses.Left()
	if t := c.notifier(); t != nil {
		for _, ino := range c.sharedFiles() { // no R stays, so other mounts get the chunks without a revocation
			t.Data(ino)
		}
	}
	nodes, unclaimed := c.inherit(s.parties)
	c.succession.Store(s)
	if err := c.ses.Open(ctx); err != nil {
		return err
	}
	if err := s.replay(ctx, c); err != nil {
		return err
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		return caller.Error(ctx)
	case <-c.ctx.Done():
		return caller.Ended(c.ctx)
	}
	if err := c.ses.SettleLocks(ctx); err != nil {
		return err
	}
	if crashed {
		c.dropUnbacked()
	}
	c.log.Info("took over from an earlier process", "session", c.ses.ID(), "crashed", crashed, "changes", len(s.changes),
		"open files", len(c.inherited), "took", time.Since(start).Round(time.Millisecond))
	c.spawn(func() { c.tidyInherited(nodes, unclaimed, cached) })
	return nil
}

// inheritIntents takes the intent log of the dead process, and reads its changes. It waits for no file, unless that
// process has crashed and left no shared memory.
func (c *Client) inheritIntents(s *succession) {
	c.async = newAsyncOps(c)
	origin := c.state.Origin()
	c.async.session, c.async.cluster = s.session, origin.Cluster
	if origin.Intents == "" {
		c.async.seekLog(c.ctx)
		return
	}
	log, err := attachIntents(origin.IntentsMemory)
	switch {
	case !c.kernelInDoubt.Load():
		err = nil // it has sent everything
	case err != nil:
		log, err = importIntents(origin.Intents)
	}
	if log != nil && c.kernelInDoubt.Load() {
		var id uint64
		if id, s.changes, err = log.Pending(); id != s.session && (id != 0 || origin.IntentsMemory == "") {
			s.changes, err = nil, fmt.Errorf("it is that of session %d", id)
		} else if id == 0 { // the process has died in Begin
			s.changes, err = nil, nil
		}
	}
	if err != nil {
		c.intentsLost(err)
	}
	if log == nil {
		if log, err = newIntents(); err != nil {
			c.ses.SaveIntents("")
			c.async.disk.Set(err)
			return
		}
	}
	c.async.install(log, origin.Intents, nil, len(s.changes) > 0)
}

// intentsLost fails the next fsync of all that the dead process could change without the master.
func (c *Client) intentsLost(why error) {
	c.log.Error("the intent log is gone or damaged: changes of the last moment before a crash may be lost", "err", why)
	for _, r := range c.state.Inodes.All() {
		if inode.Rights(r.Rights)&inode.W != 0 {
			r.Flags |= saved.Failed | saved.Unlogged
		}
	}
}

// replay has the changes made, empties the intent log, and gives W up.
func (s *succession) replay(ctx context.Context, c *Client) error {
	var batches [][]*session.Call
	for _, list := range meta.Batches(s.changes) {
		calls := make([]*session.Call, len(list))
		for i, m := range list {
			calls[i] = &session.Call{Req: m, Reply: meta.Kinds[m.Kind()].Reply()}
		}
		batches = append(batches, calls)
	}
	if err := c.ses.Replay(ctx, s.session, batches, func(m wire.Message, err error) { s.refused(c, m, err) }); err != nil {
		return err
	}
	c.async.mu.Lock()
	if log := c.async.file; log != nil {
		log.Begin(c.ses.ID(), c.ses.Cluster())
	}
	c.async.mu.Unlock()
	if len(s.changes) > 0 {
		c.async.copy().Persist()
	}
	c.state.Session.Replay.Store(0)
	for ino := range s.parties {
		c.withNode(ino, func(n *node) { n.caps.Downgrade() })
	}
	if !s.replayed.Swap(true) {
		c.ses.Reopen()
	}
	return nil
}

// refused has the next fsync report a change that is lost.
func (s *succession) refused(c *Client, m wire.Message, err error) {
	kind := meta.Kinds[m.Kind()]
	if c.ses.ID() == s.session && (status.CodeOf(err) == status.Stale || kind.Attrs && gone(err)) {
		return // its answer had come before the end, or the file is gone since
	}
	c.log.Error("a change of before the crash is lost", "change", m, "err", err)
	for _, ino := range kind.Parties(m) {
		c.withNode(ino, func(n *node) { n.raiseLoss(lossFailsSync) })
	}
}

// withNode calls f with the lock of a node.
func (c *Client) withNode(ino inode.Ino, f func(*node)) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n)
}

// describe runs before the capabilities of a SessionOpen are listed. s may be nil.
func (s *succession) describe(open *wire.SessionOpen) {
	if s != nil {
		open.Successor = true
		s.last.Store(s.replayed.Load())
	}
}

// postpones reports whether a revocation stays without an answer. s may be nil.
func (s *succession) postpones(m *wire.Recall) bool {
	return s != nil && !s.last.Load() && slices.ContainsFunc(m.Items, func(i wire.RecallItem) bool { return s.parties[i.Ino] })
}

// opened is session.Config.Opened.
func (c *Client) opened(reply *wire.SessionReply) {
	c.proto.SessionOpened(reply.Session)
	if reply.Forked {
		c.async.disown()
	}
	s := c.succession.Load()
	if s == nil || !s.last.Load() {
		return
	}
	unused := slices.DeleteFunc(reply.Reserved, func(ino inode.Ino) bool { // the kernel may know that of a lost Make
		n := c.table.find(ino)
		if n != nil {
			n.unpin()
		}
		return n != nil
	})
	if reply.Session == s.session {
		c.async.mu.Lock()
		c.async.numbers.left, c.async.numbers.lot = unused, lotLeast
		c.async.mu.Unlock()
	}
	c.succession.Store(nil)
	close(s.done)
}

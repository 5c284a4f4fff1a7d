package client

import (
	"context"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Inherited returns the Files that were open in the process before this one, by File.Key. The caller closes them.
func (c *Client) Inherited() map[uint64]*File { return maps.Clone(c.inherited) }

// HasFailed reports whether a Sync of an inherited File has ever returned a failed write. If one was under
// way at a crash, its repetition would not return that again.
func (f *File) HasFailed() bool {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	return f.saved.record != nil && f.saved.record.Flags&saved.Reported != 0
}

// MarkLost makes an inherited File and the file's next Sync fail with ErrWritesLost, and names it in the log. It is for
// a caller that has lost writes itself, and must precede all I/O through the File.
func (f *File) MarkLost() {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.raiseLoss(lossFailsSync); f.fence.lostWrites {
		return
	}
	f.fence.lostWrites = true
	if n.files.fence(f); n.saved.unlogged {
		return
	}
	n.saved.unlogged = true
	n.pin()
	if !f.c.spawn(func() { defer n.unpin(); n.logLoss() }) {
		n.unpin()
	}
}

// inherit makes the nodes and Files of the state, and returns the nodes, pinned. They have capabilities, and know
// nothing by them. Only parties keep W. Inodes that only the kernel has cached get no node if a SessionOpen has no room
// to claim them. Nothing else runs yet.
func (c *Client) inherit(parties map[inode.Ino]bool) (_ []*node, unclaimed []inode.Ino) {
	nodes, now := make(map[inode.Ino]*node), int64(clock.Boot())
	get := func(ino inode.Ino) *node {
		if nodes[ino] == nil {
			nodes[ino] = c.table.get(ino)
		}
		return nodes[ino]
	}
	c.inherited = make(map[uint64]*File)
	for key, r := range c.state.Files.All() {
		c.inherited[uint64(key)] = get(r.Ino).pin().inheritFile(key, r)
	}
	for ino, names := range c.state.Names.Cached(now) {
		get(ino).directory().kernel.inherited = names
	}
	for key, r := range c.state.Inodes.All() {
		cached := r.Until >= now && r.Rights != 0
		if r.Flags != 0 || cached && len(nodes) < maxHeld || nodes[r.Ino] != nil || parties[r.Ino] {
			get(r.Ino).inherit(key, r, parties[r.Ino])
			continue
		}
		if cached {
			unclaimed = append(unclaimed, r.Ino)
		}
		c.state.Inodes.Remove(key)
	}
	return slices.Collect(maps.Values(nodes)), unclaimed
}

// inheritFile makes a File of its record. The File takes over one pin of n.
func (n *node) inheritFile(key memtable.Key, r *saved.File) *File {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.attr.Ino, n.attr.Kind = n.ino, inode.Kind(r.Kind)
	f := n.newFile(r.Open, r.Flags&saved.Removed != 0)
	n.pages.clean = n.pages.clean || r.Open != 0 // else it may be the kernel's own open for chattr(1)
	f.saved = savedFile{key, r}
	f.fence.thread, f.fence.anyOwner, f.fence.lostWrites = r.Thread, r.Flags&saved.Locker != 0, r.Flags&saved.LostWrites != 0
	if code := status.Code(r.Error); code != status.OK { // the earlier process has not reported it
		n.loss.err = status.Errorf(code, "an earlier write to inode %d", n.ino)
		f.cursor.seq--
	}
	f.cursor.toWrite = r.Flags&saved.Warned != 0
	if r.Flags&saved.Fenced != 0 {
		n.files.fence(f)
	}
	return f
}

// inherit takes over the node's record, after those of its Files.
func (n *node) inherit(key memtable.Key, r *saved.Inode, keepW bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.saved, n.attr.Mode = savedNode{key: key, record: r, unlogged: r.Flags&(saved.Dirty|saved.Unlogged) != 0}, r.Mode
	if n.caps.Own(inode.Rights(r.Rights)); !keepW || n.caps.Shared() {
		n.caps.Downgrade()
	}
	if r.Flags&saved.Held != 0 {
		n.life.HoldForKernel(n.c.now() + nameproto.KernelHold)
		n.proto.ReleaseLater()
	}
	switch {
	case r.Flags&(saved.Dirty|saved.Failed) == 0:
	case r.Flags&saved.FailsReads != 0:
		n.raiseLoss(lossFailsReads)
	case r.Flags&(saved.Dirty|saved.Earlier) == saved.Earlier:
		n.raiseLoss(lossOfEarlier)
	default:
		n.raiseLoss(lossFailsSync)
	}
	for f := n.files.first; f != nil && r.Flags&saved.Dirty != 0; f = f.fence.next {
		f.fence.lostWrites = true
		n.files.fence(f)
	}
}

// sharedFiles lists the files on which the process before this one has shared W.
func (c *Client) sharedFiles() (list []inode.Ino) {
	for _, r := range c.state.Inodes.All() {
		if inode.Rights(r.Rights)&inode.S != 0 {
			list = append(list, r.Ino)
		}
	}
	return list
}

// dropUnbacked has the kernel drop, after a crash, the pages that no capability backs or that have lost writes. It
// precedes all calls, and spares other files: the kernel ignores the size in an answer that a notification overtakes.
func (c *Client) dropUnbacked() {
	for _, f := range c.inherited {
		f.n.mu.Lock()
		backed := f.n.caps.Held()&inode.R != 0 && !f.n.loss.unreported() && f.fence.err() == nil && f.behind() == nil
		f.n.mu.Unlock()
		if !backed {
			c.forgetInKernel(f.n)
		}
	}
}

// tidyInherited names the files that have lost writes, and unpins the nodes when what the kernel has cached of them has
// expired. After a crash the kernel forgets that at once: it may have missed the outcome of a call. It always
// forgets what is unclaimed, which a new leader would never revoke.
func (c *Client) tidyInherited(nodes []*node, unclaimed []inode.Ino, cached time.Duration) {
	var logged sync.WaitGroup
	logged.Go(func() {
		for _, n := range nodes {
			n.logLoss()
		}
	})
	if c.kernelInDoubt.Load() {
		for _, n := range nodes {
			if t := c.notifier(); t != nil && c.ctx.Err() == nil {
				n.tellNames(t)
				t.Attr(n.ino)
			}
		}
		c.kernelInDoubt.Store(false)
	}
	for _, ino := range unclaimed {
		if t := c.notifier(); t != nil && c.ctx.Err() == nil {
			t.Attr(ino)
		}
	}
	logged.Wait()
	c.sleep(c.ctx, cached)
	for _, n := range nodes {
		n.mu.Lock()
		if n.dir != nil {
			n.dir.kernel.inherited = nil
		}
		n.mu.Unlock()
		n.unpin()
	}
}

// logLoss names the file in the log if it has lost writes, unless it is gone anyway.
func (n *node) logLoss() {
	c := n.c
	n.mu.Lock()
	unlogged, open := n.saved.unlogged, n.life.Opens() > 0
	n.mu.Unlock()
	if !unlogged {
		return
	}
	name, err := n.path(c.ctx)
	if c.closing.Load() {
		return // Close names it, and err may only say that the session has ended
	}
	if open || !gone(err) {
		c.log.Error("the last writes to a file may have been lost in a crash of the mount",
			"path", name, "inode", uint64(n.ino), "open", open)
		c.reportLoss(n.ino)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.saved.unlogged = c.ctx.Err() != nil; gone(err) && !open {
		n.loss.state = lossReported
	}
}

// path asks the master where the inode is below the mount point; "": it has no name there.
func (n *node) path(ctx context.Context) (string, error) {
	c := n.c
	args, err := json.Marshal(wire.PathsArgs{Ino: uint64(n.ino), Below: uint64(c.Root())})
	if err != nil {
		return "", err
	}
	var answer wire.AdminReply
	if err := c.ses.Do(ctx, &wire.Admin{What: wire.AskPaths, Args: args}, &answer, nil); err != nil {
		return "", err
	}
	var reply wire.PathsReply
	if err := json.Unmarshal(answer.JSON, &reply); err != nil || len(reply.Paths) == 0 {
		return "", err
	}
	return path.Join(c.cfg.Mount, reply.Paths[0]), nil
}

// tellInherited makes the kernel forget the names that an earlier process has given it. They stay listed until that is
// done, so that no revocation is answered before.
func (n *node) tellInherited(t Notifier) {
	var names []string
	n.mu.Lock()
	if n.dir != nil {
		names = slices.Clone(n.dir.kernel.inherited)
	}
	n.mu.Unlock()
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	tellEntries(t, n.ino, slices.Compact(names))
	n.mu.Lock()
	n.dir.kernel.inherited = nil
	n.mu.Unlock()
}

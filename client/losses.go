package client

import (
	"context"
	"errors"
	"os"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/daemon/bounded"
)

// After the end of a mount no fsync of it can report a loss. So Close names the files in the log, and marks in
// Config.StateDir pass them on to the next mount, also if all processes are killed.

// openMarks begins the marks of this process, and takes over those of earlier mounts. Nothing is written yet. With wait,
// or if the marks need their file, it returns when that is done or the disk hangs.
func (c *Client) openMarks(wait bool) {
	if c.state == nil || c.cfg.StateDir == "" {
		return
	}
	disk := &statefile.Health{Changed: func(err error) {
		if err != nil && !errors.Is(err, os.ErrPermission) && !c.ReadOnly() { // the intent log warns of the former
			c.log.Warn("the next mount may not report what this one loses; see the setting mount.state", "err", err)
		}
	}}
	marks, err := saved.NewMarks(c.cfg.StateDir, c.ses.Cluster(), c.cfg.Mount, c.cfg.State, c.state.Origin().MarksMemory)
	if err != nil {
		disk.Set(err)
		return
	}
	c.ses.SaveOrigin(func(o *saved.Origin) { o.MarksMemory = marks.Handle() })
	c.marks.Store(marks)
	for _, n := range c.table.all() {
		n.mu.Lock()
		n.save(c.state)
		n.mu.Unlock()
		n.unpin()
	}
	marks.DropInherited()
	publish := func() {
		earlier, err := bounded.Call(marks.Earlier)
		if err != nil && !errors.Is(err, os.ErrPermission) {
			c.log.Warn("fsync may not report what an earlier mount has lost; see the setting mount.state", "err", err)
		}
		c.takeMarks(earlier.Inodes)
		marks.Publish(earlier, disk)
		marks.Flush()
	}
	if wait || !marks.Lasting() || !c.spawn(publish) {
		publish()
	}
}

// takeMarks makes the losses of earlier mounts those of this one.
func (c *Client) takeMarks(earlier []inode.Ino) {
	for _, ino := range earlier {
		c.withNode(ino, func(n *node) {
			if !n.loss.unreported() {
				n.raiseLoss(lossOfEarlier)
				n.saved.unlogged = true
			}
		})
	}
	c.spawn(func() {
		for _, ino := range earlier {
			n := c.table.get(ino)
			n.logLoss()
			n.unpin()
		}
	})
}

// keepMarks lets the marks count after a reboot, too.
func (c *Client) keepMarks() {
	if marks := c.marks.Load(); marks != nil {
		marks.Keep()
	}
}

// setMark says whether the next mount would have to report a loss. mu is held, or the node is being evicted.
func (n *node) setMark(on bool) {
	switch marks := n.c.marks.Load(); {
	case marks == nil:
	case on && n.saved.mark == nil:
		n.saved.mark = marks.Add(n.ino)
	case !on && n.saved.mark != nil:
		marks.Remove(n.saved.mark)
		n.saved.mark = nil
	}
}

// NoteLoss is for a caller that has lost changes of a file which it has no longer open. They count as lost writes.
func (c *Client) NoteLoss(ino inode.Ino) {
	c.withNode(ino, func(n *node) { n.raiseLoss(lossFailsSync) })
}

// LostFiles counts the files that Close has left unwritten, or with a loss that no Sync has reported. The log names them.
func (c *Client) LostFiles() int { return int(c.lostFiles.Load()) }

// nameLosses logs the files of LostFiles, with their paths for as long as a master answers. The losses of an earlier
// mount end here: no fsync may ever come for them.
func (c *Client) nameLosses() {
	ctx, cancel := context.WithTimeout(c.ctx, deliverPatience)
	defer cancel()
	nodes := c.table.all()
	defer unpinAll(nodes)
	for _, n := range nodes {
		n.mu.Lock()
		if n.loss.state == lossOfEarlier {
			n.loss.state = lossReported
		}
		lost := n.life.Reachable() && (n.loss.unreported() || n.dirty() && n.data.Pending())
		unlogged, making := n.saved.unlogged, n.proto.Async.Making
		n.mu.Unlock()
		if !lost && !unlogged {
			continue
		}
		name, err := "", ctx.Err()
		if err == nil && !making {
			name, err = n.path(ctx)
		}
		if gone(err) {
			continue
		}
		if lost {
			c.lostFiles.Add(1)
		}
		c.log.Error("the mount ends, and the last writes to a file may have been lost", "path", name, "inode", uint64(n.ino))
		if unlogged {
			c.reportLoss(n.ino)
		}
	}
}

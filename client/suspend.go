package client

import (
	"context"
	"io"
	"os"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var errNoState = status.Errorf(status.Invalid, "a client without Config.State can have no successor")

// CanResume reports whether Connect could go on with the session in cfg.State, which another process may still have.
// It changes nothing.
func CanResume(ctx context.Context, cfg Config) error {
	if cfg.State == nil {
		return errNoState
	}
	state, err := saved.Inspect(cfg.State)
	if err != nil {
		return err
	}
	defer state.Close()
	if !state.Inherited() {
		return nil
	}
	cfg.Metrics = metrics.NewSet()
	c := &Client{cfg: cfg.withDefaults()}
	if c.identity, err = openIdentity(ctx, &c.cfg, state); err != nil {
		return err
	}
	if c.keys, err = openKeys(&c.cfg, c.identity); err != nil {
		return err
	}
	c.log = c.cfg.Log
	probe := session.Config{Masters: c.cfg.Masters, Path: c.cfg.Path, Link: c.linkConfig(wire.RoleMaster), State: state}
	probe.Link.TLSOnly = nil
	return session.Probe(ctx, probe)
}

// DumpState prints a Config.State, which another process may have.
func DumpState(w io.Writer, state *os.File) error { return saved.Dump(w, state) }

// Unsynced lists the inodes that may have lost writes if the dead client of a Config.State gets no successor.
func Unsynced(file *os.File) (list []inode.Ino, _ error) {
	state, err := saved.Inspect(file)
	if err != nil {
		return nil, err
	}
	for _, r := range state.Inodes.All() {
		if r.Flags&(saved.Dirty|saved.Failed|saved.Unlogged) != 0 {
			list = append(list, r.Ino)
		}
	}
	return list, state.Close()
}

// Drain makes the bytes durable that were written before it and waits for a master, so that Suspend has little to do.
// Calls go on meanwhile.
func (c *Client) Drain(ctx context.Context) error {
	c.async.push()
	done := make(chan struct{})
	c.spawn(func() {
		defer close(done)
		nodes := c.hastenAll(false)
		defer unpinAll(nodes)
		for _, n := range nodes {
			n.mu.Lock()
			err := n.flush(ctx)
			n.mu.Unlock()
			if err != nil {
				return
			}
		}
		c.syncFiles(nodes)
		_ = c.ses.Do(ctx, &wire.Release{}, nil, nil) // any answer shows that a master is there
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return c.suspendError(ctx)
}

// Suspend writes and commits everything, and ends all leases. No calls may be running. If it succeeds, the process can
// be killed, and a successor finds nothing lost. After an error the client goes on as before.
func (c *Client) Suspend(ctx context.Context) error {
	if c.state == nil {
		return errNoState
	}
	if err := c.state.Err(); err != nil {
		return err
	}
	c.suspending.Store(true)
	defer c.suspending.Store(false)
	if !c.writeAll(ctx) {
		return c.suspendError(ctx)
	}
	times, stop := context.WithTimeout(ctx, deliverPatience)
	defer stop()
	c.sendAtimes(times)
	c.flushCopies()
	c.state.Session.Suspended.Store(!c.kernelInDoubt.Load())
	return nil
}

// flushCopies brings the files of mount.state up to date. A successor of 0.6.0 reads them.
func (c *Client) flushCopies() {
	c.async.flush()
	if marks := c.marks.Load(); marks != nil {
		marks.Flush()
	}
}

// Backlog is a number that changes for as long as Suspend makes progress.
func Backlog(c *Client) int64 {
	_, changes := c.async.progress()
	bytes := c.budget.inUse()
	c.taskMu.Lock()
	defer c.taskMu.Unlock()
	return bytes + int64(changes) + int64(len(c.tasks))
}

// writeAll has everything written and committed, and returns false if ctx or the client is over first. It sends nothing
// itself, so that a file whose chunkservers are away holds up neither the others nor the caller.
func (c *Client) writeAll(ctx context.Context) bool {
	return c.sweepUntil(ctx, true, func() bool {
		c.async.push()
		nodes := c.hastenAll(true)
		unpinAll(nodes)
		_, changes := c.async.progress()
		return len(nodes) == 0 && changes == 0
	})
}

func (c *Client) suspendError(ctx context.Context) error {
	switch {
	case c.ctx.Err() != nil:
		return caller.Ended(c.ctx)
	case ctx.Err() != nil:
		return status.Errorf(status.CodeOf(caller.Error(ctx)),
			"what programs have written has not reached the servers yet; see 'varve status', and try again")
	}
	return nil
}

// finishing reports whether open files are written as if they were closed.
func (c *Client) finishing() bool { return c.closing.Load() || c.suspending.Load() }

// hastenAll begins to send all that is dirty, and returns the files with anything left to do, pinned. Unless the
// mount has paused, the rest of an append may still come.
func (c *Client) hastenAll(paused bool) []*node {
	nodes := c.busy()
	for _, n := range nodes {
		n.mu.Lock()
		if n.proto.EndHold(); paused {
			n.proto.EndSplit()
		}
		if !n.life.Freed() {
			n.data.Hasten(c.now())
		}
		n.mu.Unlock()
	}
	return nodes
}

func unpinAll(nodes []*node) {
	for _, n := range nodes {
		n.unpin()
	}
}

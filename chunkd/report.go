package chunkd

import (
	"context"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// A master that the server has registered with gets the copies of each disk as soon as that serves, a batch at a time,
// and the end of the list when no disk of the start is still being opened. Until then the master neither repairs what
// the server had nor takes it for lost.

// listAll makes all disks news. Other news is collected from before the listing on, so that nothing falls in between.
func (a *agent) listAll() {
	a.passing.Lock()
	defer a.passing.Unlock()
	a.set(true, false)
	disks, broken := a.s.shelf.alive(), a.s.brokenChunks()
	a.tell(func(n *news) {
		n.arrive(disks...)
		n.damaged = append(n.damaged, broken...)
	}, false)
}

// arrive notes disks that are to be listed.
func (n *news) arrive(disks ...*disk) {
	for _, d := range disks {
		if !slices.Contains(n.arrived, d) {
			n.arrived = append(n.arrived, d)
		}
	}
}

// listening tells whether the master gets news.
func (a *agent) listening() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.listen
}

// pass tells the master the news. When it returns, the master has all that was news when it was called.
func (a *agent) pass(ctx context.Context, c *link.Conn) error {
	a.passing.Lock()
	defer a.passing.Unlock()
	last := a.listening() && !a.registered() && a.s.shelf.awaited.Load() == 0 // before take: the last disk is in the news then
	n := a.take()
	if err := a.reportTrouble(ctx, c, n.replaced, nil); err != nil { // else the master keeps what it thought of them
		return err
	}
	for _, d := range n.arrived {
		if a.s.leader.Load() == c {
			if err := a.s.showDoubtsOf(ctx, c, d); err != nil {
				return err
			}
		}
		if err := a.list(ctx, c, d); err != nil {
			return err
		}
	}
	// The lists lack a copy that has moved meanwhile to a disk that was listed before.
	moved := append(n.moved, a.takeMoved()...)
	slices.Sort(moved)
	n.changes.Add(replica.Created, slices.Compact(moved)...)
	if err := a.reportChanges(ctx, c, &n); err != nil {
		return err
	}
	// The master must know of a failed disk before it misses the copies, or it would give them up; and of a new one's
	// space before it takes the server for ready.
	if len(n.lost)+len(n.arrived) > 0 || last {
		beat := &wire.Beat{
			Disks: a.s.diskStates(), Errors: a.s.met.errors.Load(), Failures: a.s.failures(), Addrs: a.s.addresses(),
		}
		if err := a.call(ctx, c, beat); err != nil {
			return err
		}
	}
	lost := slices.DeleteFunc(n.lost, func(id chunk.ID) bool { // the disk may be back
		_, _, err := a.s.shelf.find(id)
		return err == nil
	})
	if err := a.reportTrouble(ctx, c, lost, n.damaged); err != nil || !last {
		return err
	}
	if err := a.call(ctx, c, &wire.Report{Last: true}); err != nil {
		return err
	}
	a.mu.Lock()
	a.live = true
	a.mu.Unlock()
	a.s.log.Info("registered", "master", a.addr, "server", a.s.shelf.server)
	return nil
}

// list reports the copies of a disk.
func (a *agent) list(ctx context.Context, c *link.Conn, d *disk) error {
	var r wire.Report
	send := func() error {
		defer func() { r.Copies = r.Copies[:0] }()
		if len(r.Copies) == 0 || !d.ok() {
			return nil
		}
		return a.call(ctx, c, &r)
	}
	for k := range d.copies {
		if r.Copies = append(r.Copies, k); len(r.Copies) < reportBatch {
			continue
		}
		if err := send(); err != nil {
			return err
		}
	}
	return send()
}

// reportChanges reports the copies that were made, raised and removed.
func (a *agent) reportChanges(ctx context.Context, c *link.Conn, n *news) error {
	stat := func(id chunk.ID) (wire.Copy, bool) {
		d, info, err := a.s.shelf.find(id)
		if err != nil {
			return wire.Copy{}, false
		}
		k := replica.Info(info).Copy(id, d.id)
		k.Damaged = k.Damaged || a.s.isBroken(id)
		return k, true
	}
	for r := range n.changes.Reports(reportBatch, stat) {
		if err := a.call(ctx, c, r); err != nil {
			return err
		}
	}
	return nil
}

func (a *agent) reportTrouble(ctx context.Context, c *link.Conn, lost, damaged []chunk.ID) error {
	for len(lost)+len(damaged) > 0 {
		l, d := min(len(lost), reportBatch), min(len(damaged), reportBatch)
		if err := a.call(ctx, c, &wire.Trouble{Lost: lost[:l], Damaged: damaged[:d]}); err != nil {
			return err
		}
		lost, damaged = lost[l:], damaged[d:]
	}
	return nil
}

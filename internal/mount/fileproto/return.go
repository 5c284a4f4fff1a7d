package fileproto

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/revoke"
	"github.com/varvefs/varve/wire"
)

// Verdict says whether and how a mount returns capabilities R and D of an inode that it merely caches.
type Verdict uint8

// The verdicts.
const (
	Stay       Verdict = iota
	GoQuietly          // return them; the kernel has no valid attributes or names of the inode
	GoNotified         // return them after invalidating the kernel's cache of the inode
)

// Return gives capabilities R and D back unasked, and returns when the master has answered. judge runs under the lock
// of each unused inode. Until the answer the capabilities count as revoked: a request that is sent before the
// wire.Release finds them still granted, and its reply would bring them again.
func (m *Mount) Return(files []*Inode, judge func(*Inode) Verdict) {
	var items, notified []*Revocation
	for _, f := range files {
		f.owner.Lock()
		if verdict := f.verdict(judge); verdict != Stay {
			it := revoke.Begin(f, f.caps, &wire.RecallItem{Ino: f.ino})
			f.owner.Revoking(it)
			f.revoked(it)
			if items = append(items, it); verdict == GoNotified {
				notified = append(notified, it)
			}
		}
		f.owner.Unlock()
	}
	if len(items) == 0 {
		return
	}
	m.Host.Invalidate(notified)
	req := &wire.Release{Rights: make([]wire.Held, len(items))}
	for i, it := range items {
		it.Node.owner.Lock()
		it.Node.caps.Surrender(it.Revocation)
		it.Node.owner.Unlock()
		req.Rights[i] = wire.Held{Ino: it.Ino, Rights: inode.R | inode.D}
	}
	_ = m.Host.Call(m.Life, req, &wire.Empty{}, func(Call, error) { // on error, the master revokes them later
		mark := m.Host.Mark()
		for _, it := range items {
			it.Node.owner.Lock()
			it.Node.EndRevocation(it.Revocation, mark)
			it.Node.owner.Unlock()
		}
	})
}

func (f *Inode) verdict(judge func(*Inode) Verdict) Verdict {
	const either = inode.R | inode.W
	p, s := f.owner.Presence(), f.caps
	if !p.Closed || f.Async.Any() || f.Async.Making || f.holdsW() || s.Used(either) || s.Asking(either) || s.Barred() ||
		s.Revocations() > 0 || f.data != nil && (f.data.Pending() || f.data.Stranded()) {
		return Stay
	}
	return judge(f)
}

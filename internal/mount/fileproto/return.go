package fileproto

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/revoke"
	"github.com/varvefs/varve/wire"
)

// Verdict is what a mount wants to do with the R and D of an inode that it merely caches.
type Verdict uint8

// The verdicts.
const (
	Stay       Verdict = iota
	GoQuietly          // the kernel believes no attributes or names of the inode
	GoNotified         // it has to drop them first
)

// Return gives R and D back without being asked, and returns when the master has answered. judge runs under the lock of
// each inode that nothing uses. Until the answer the capabilities count as revoked: a request that leaves before the
// Release finds them still granted, and its reply would bring them again.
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
	_ = m.Host.Call(m.Life, req, &wire.Empty{}, func(Call, error) { // after an error the master revokes them some day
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
	if !p.Closed || p.Async || p.Making || f.holdsW() || s.Used(either) || s.Asking(either) || s.Barred() ||
		s.Revocations() > 0 || f.data != nil && (f.data.Pending() || f.data.Stranded()) {
		return Stay
	}
	return judge(f)
}

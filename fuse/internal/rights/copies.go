// Package rights checks again what the kernel has allowed by an outdated copy of an inode's mode and owners. Package fuse
// reports each answer with attributes to Copies, and calls Recheck for requests about inodes that are in doubt.
//
// The copy can be outdated in two ways. The kernel discards an answer that a write or a notification has overtaken, and
// goes on with what it had. And it does not ask at all before it checks who owns an inode.
//
// Copies owns the state. No other lock is taken under those of its shards.
package rights

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
)

// Copy is what the kernel's checks go by, besides the access list, which it does not discard.
type Copy struct {
	Mode, Uid, Gid uint32
	NoOwner        bool // it may have any user but root as the owner
}

func copyOf(a *inode.Attr) Copy { return Copy{a.Mode, a.Uid, a.Gid, a.Extra&inode.NoOwner != 0} }

// Copies knows which Copy the kernel may have of each inode. The zero value is empty.
type Copies struct {
	doubts atomic.Int64
	shards [16]shard
}

type shard struct {
	mu     sync.Mutex
	last   map[inode.Ino]Copy // of the last answer
	doubts map[inode.Ino]*doubt
}

// doubt is about an inode whose last Copy the kernel may have discarded.
type doubt struct {
	earlier []Copy
	more    bool      // it may have one that is not among them
	answers int       // with the last Copy that count towards answersToTake
	at      time.Time // of the last of those

	refreshed bool // since the last change
}

const (
	earlierMost = 8
	// The kernel does not say whether it has taken an answer. A doubt ends after so many that no write can have overtaken.
	answersToTake = 5
	answersApart  = time.Second
)

func (c *Copies) lock(ino inode.Ino) *shard {
	s := &c.shards[uint64(ino)%uint64(len(c.shards))]
	s.mu.Lock()
	return s
}

// Answer describes an answer with attributes.
type Answer struct {
	Open  bool // the inode is an open file
	Taken bool // the kernel discards no answer of this kind
	Busy  bool // the inode is older than this process, and keeps changing
}

// Told notes an answer.
func (c *Copies) Told(a *inode.Attr, how Answer, now func() time.Time) {
	s := c.lock(a.Ino)
	defer s.mu.Unlock()
	if s.last == nil {
		s.last, s.doubts = map[inode.Ino]Copy{}, map[inode.Ino]*doubt{}
	}
	last, known := s.last[a.Ino]
	s.last[a.Ino] = copyOf(a)
	switch d := s.doubts[a.Ino]; {
	case how.Taken:
	case known && last != copyOf(a), !known && (how.Open || how.Busy): // an earlier process may have answered
		if d == nil {
			d = new(doubt)
			s.doubts[a.Ino] = d
			c.doubts.Add(1)
		}
		if d.answers, d.refreshed = 0, false; !known || len(d.earlier) == earlierMost {
			d.more = true
		} else if !slices.Contains(d.earlier, last) {
			d.earlier = append(d.earlier, last)
		}
	case d != nil && !how.Open && now().Sub(d.at) >= answersApart:
		if d.answers, d.at = d.answers+1, now(); d.answers == answersToTake {
			c.endDoubt(s, a.Ino)
		}
	}
}

func (c *Copies) endDoubt(s *shard, ino inode.Ino) {
	if s.doubts[ino] != nil {
		delete(s.doubts, ino)
		c.doubts.Add(-1)
	}
}

// Forget notes that the kernel has dropped an inode.
func (c *Copies) Forget(ino inode.Ino) {
	s := c.lock(ino)
	defer s.mu.Unlock()
	delete(s.last, ino)
	c.endDoubt(s, ino)
}

// Doubted reports whether the kernel may have discarded the last Copy of an inode.
func (c *Copies) Doubted(ino inode.Ino) bool {
	if !c.AnyDoubted() {
		return false
	}
	s := c.lock(ino)
	defer s.mu.Unlock()
	return s.doubts[ino] != nil
}

// NeedsRefresh reports whether an inode is Doubted, and was not Refreshed since its last change.
func (c *Copies) NeedsRefresh(ino inode.Ino) bool {
	if !c.AnyDoubted() {
		return false
	}
	s := c.lock(ino)
	defer s.mu.Unlock()
	d := s.doubts[ino]
	return d != nil && !d.refreshed
}

// Refreshed notes that the mount has done what it can to give the kernel these attributes. The doubt stays, for calls
// that the kernel has checked before.
func (c *Copies) Refreshed(a *inode.Attr) {
	s := c.lock(a.Ino)
	defer s.mu.Unlock()
	if d := s.doubts[a.Ino]; d != nil && s.last[a.Ino] == copyOf(a) {
		d.refreshed = true
	}
}

// AnyDoubted reports whether any inode is Doubted.
func (c *Copies) AnyDoubted() bool { return c.doubts.Load() > 0 }

// Last is the Copy of the last answer about an inode, if this process has given one.
func (c *Copies) Last(ino inode.Ino) (last Copy, known bool) {
	s := c.lock(ino)
	defer s.mu.Unlock()
	last, known = s.last[ino]
	return last, known
}

// Current reports whether the kernel surely has the mode and owners of a.
func (c *Copies) Current(a *inode.Attr) bool {
	last, known := c.Last(a.Ino)
	return known && last == copyOf(a) && !c.Doubted(a.Ino)
}

// possible lists the copies that the kernel may have; more: there may be others.
func (c *Copies) possible(ino inode.Ino) (list []Copy, more bool) {
	s := c.lock(ino)
	defer s.mu.Unlock()
	last, known := s.last[ino]
	if !known {
		return nil, true
	}
	if d := s.doubts[ino]; d != nil {
		list, more = slices.Clone(d.earlier), d.more
	}
	return append(list, last), more
}

package fileproto

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// The kernel may split one append into several requests, and marks neither the first nor the last. No other mount may
// write between these parts. So a revocation of W that follows an append begins only at the end of a system call, which
// is watched only once there is a revocation. To the master the delay looks like a slow network.

const (
	partsPause = int64(time.Millisecond) // time without a part after which the system call is watched
	partsApart = int64(2 * time.Second)  // time without a part after which the system call counts as over
	splitMost  = int64(4 * time.Second)  // the longest delay of a revocation
)

// Syscall is the system call of which an append is a part. The calls that append to one file do not overlap.
type Syscall interface {
	// Whole reports whether the part in progress is surely the system call's only one.
	Whole() bool
	// Watch begins to wait for the end of the system call that is appending to the file, if any, or of a later one.
	// done is closed at that end. While a part is in progress, ended reports exactly whether the end came before the
	// part.
	Watch() (done <-chan struct{}, ended func() bool)
}

// split is an append of which more parts may come.
type split struct {
	call    Syscall     // of the last part; nil: the system call has ended
	last    int64       // when a part last began or ended
	working int         // parts in progress
	wanted  int         // revocations that wait
	ended   func() bool // from Syscall.Watch; nil: no call is watched
	round   int         // counts finished waits, so that a Watch from an earlier one is ignored
}

// BeginPart is called before each part of an append asks for W. It reports whether a revocation waits for the append.
func (f *Inode) BeginPart(call Syscall) (urgent bool) {
	if s := f.split; s != nil && s.wanted > 0 {
		f.yieldBetweenCalls(s, call)
	}
	if f.split == nil {
		f.split = new(split)
	}
	s := f.split
	s.call, s.last = call, f.m.Host.Now()
	s.working++
	return s.wanted > 0
}

// PausePart is called now and then while a part waits for the line, before it has asked for W. It is BeginPart for the
// revocations that have arrived meanwhile.
func (f *Inode) PausePart(call Syscall) (urgent bool) {
	if f.split.wanted == 0 {
		return false
	}
	f.EndPart()
	return f.BeginPart(call)
}

// yieldBetweenCalls lets waiting revocations begin if the new part is known to be the first of its system call.
func (f *Inode) yieldBetweenCalls(s *split, call Syscall) {
	if s.call != nil {
		ended := s.ended
		s.working++
		f.owner.Unlock()
		first := call.Whole() || ended != nil && ended()
		f.owner.Lock()
		if s.working--; first {
			f.EndSplit()
		}
		f.watchCall(s)
	}
	for s.call == nil && s.wanted > 0 {
		f.block(nil, 0)
	}
}

// EndPart ends the part of an append that BeginPart began.
func (f *Inode) EndPart() {
	s := f.split
	s.working--
	if s.last = f.m.Host.Now(); s.wanted > 0 {
		f.owner.Wake()
	}
}

// EndSplit records that the last append is complete. It is for operations that the kernel never runs during an append.
func (f *Inode) EndSplit() {
	if s := f.split; s != nil {
		if s.call = nil; s.wanted > 0 {
			f.owner.Wake()
		}
	}
}

// splits reports whether a revocation might come between two parts of an append.
func (f *Inode) splits(item *wire.RecallItem) bool {
	s := f.split
	return s != nil && s.call != nil && item.Keep&inode.W == 0 && f.caps.May(inode.W) && !f.caps.Shared() && !f.over() &&
		(s.working > 0 || f.m.Host.Now()-s.last < partsApart)
}

// awaitCall waits until a revocation cannot split an append, or until the time until. The caller must begin the
// revocation before it releases the lock.
func (f *Inode) awaitCall(item *wire.RecallItem, until int64) {
	s := f.split
	s.wanted++
	for now := f.m.Host.Now(); now < until && f.splits(item); now = f.m.Host.Now() {
		next := until
		switch {
		case s.working > 0:
		case now < s.last+partsPause: // the next part may show more cheaply that it begins a call
			next = s.last + partsPause
		default:
			f.watchCall(s)
			next = min(until, s.last+partsApart)
		}
		f.block(f.m.Life.Done(), time.Duration(max(next-now, 1)))
	}
	if s.wanted--; s.wanted == 0 {
		s.ended = nil
		s.round++
	}
}

// watchCall arranges for EndSplit to be called when the appending system call ends, if a revocation waits.
func (f *Inode) watchCall(s *split) {
	if s.call == nil || s.wanted == 0 || s.ended != nil {
		return
	}
	var done <-chan struct{}
	done, s.ended = s.call.Watch()
	round := s.round
	f.m.Host.Go(func() {
		select {
		case <-done:
		case <-f.m.Life.Done():
		}
		f.owner.Lock()
		defer f.owner.Unlock()
		if s.round == round {
			f.EndSplit()
		}
	})
}

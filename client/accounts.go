package client

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	quotaPatience = 8 * time.Second // for what was lent and is not needed, here or by other mounts, to be given back
	quotaAgain    = 100 * time.Millisecond
	accountEvery  = time.Second // how often accounts are compared with the master's
	accountIdle   = 2e9         // ns without use after which an account is given up
)

// accounts are what this mount has accepted and borrowed where quotas may count.
type accounts struct {
	c *Client

	mu   sync.Mutex
	list map[accountOf]*account
	kept bool // keep runs
}

// accountOf names an account: what somebody has below a directory with a quota, but not below another one there.
type accountOf struct {
	dir      inode.Ino // 0: below none
	uid, gid uint32
}

// account is what this mount has accepted of which the master may not know, and may still accept. It is guarded by accounts.mu.
type account struct {
	accountOf
	turn   chan struct{} // whoever asks the master has it
	held   inode.Usage
	room   inode.Usage
	lender uint64 // epoch of the master that has lent room
	used   int64  // monotonic
	closed bool   // it is given up: who has it looks for another one
}

func newAccounts(c *Client) *accounts { return &accounts{c: c, list: make(map[accountOf]*account)} }

// open returns an account.
func (b *accounts) open(of accountOf) *account {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.list[of]
	if a == nil {
		a = &account{accountOf: of, turn: make(chan struct{}, 1)}
		b.list[of] = a
	}
	a.used = b.c.now()
	if !b.kept {
		b.kept = b.c.spawn(b.keep)
	}
	return a
}

// close gives an account up. mu is held.
func (b *accounts) close(a *account) {
	a.closed = true
	delete(b.list, a.accountOf)
}

// over says whether an account was given up.
func (b *accounts) over(a *account) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return a.closed
}

// fits says whether there is room for a use. mu is held.
func (b *accounts) fits(a *account, use *inode.Usage) bool {
	if a.closed || a.lender != b.c.ses.Epoch() {
		return false
	}
	for i := range use {
		if use[i] > 0 && use[i] > a.room[i] {
			return false
		}
	}
	return true
}

// take accepts a use, if there is room.
func (b *accounts) take(a *account, use *inode.Usage) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.fits(a, use) {
		return false
	}
	for i := range use {
		if a.room[i] < wire.NoLimit {
			a.room[i] -= use[i]
		}
	}
	a.held.Add(use)
	a.used = b.c.now()
	return true
}

// add notes a use for which there need not be room.
func (b *accounts) add(a *account, use *inode.Usage) {
	b.mu.Lock()
	a.held.Add(use)
	b.mu.Unlock()
}

// settle notes that the master knows of a use, or that it is over.
func (b *accounts) settle(a *account, use *inode.Usage) {
	b.mu.Lock()
	a.held.Sub(use)
	b.mu.Unlock()
}

// borrow makes room for a use. There is none while a request is under way, so most callers need only wait for its
// answer. If the master has to be asked after all, borrow first calls short, which may be nil.
func (b *accounts) borrow(ctx context.Context, a *account, need inode.Usage, patience time.Duration, short func()) error {
	Waits(ctx)
	select {
	case a.turn <- struct{}{}:
	case <-ctx.Done():
		return caller.Error(ctx)
	}
	defer func() { <-a.turn }()
	b.mu.Lock()
	fits := b.fits(a, &need)
	b.mu.Unlock()
	if fits {
		return nil
	}
	if short != nil {
		short()
	}
	var until int64
	var opens uint64
	for wait, told := time.Millisecond, false; ; wait = min(2*wait, quotaAgain) {
		err := b.ask(ctx, a, wire.Borrow{Need: need})
		if now := b.c.ses.Opens(); now != opens { // a failover uses up no patience
			opens, until = now, b.c.now()+int64(patience)
		}
		switch {
		case err == nil:
			return nil
		case status.CodeOf(err) == status.QuotaExceeded && !told:
			told = true
			if err := b.c.tellAsync(ctx); err != nil { // removals make room
				return err
			}
		case status.CodeOf(err) != status.Busy:
			return err
		case b.c.now() >= until:
			return status.QuotaExceeded
		case !b.c.sleep(ctx, wait):
			return caller.Error(ctx)
		}
	}
}

// ask asks the master once. Until the answer comes there is no room: what is accepted meanwhile would not be counted. The turn is the caller's.
func (b *accounts) ask(ctx context.Context, a *account, ask wire.Borrow) error {
	b.mu.Lock()
	for i := range a.room {
		if a.room[i] < wire.NoLimit {
			a.room[i] = 0
		}
	}
	ask.Uid, ask.Gid, ask.Held = a.uid, a.gid, a.held
	b.mu.Unlock()
	if ask.Ino == 0 {
		ask.Ino = max(a.dir, inode.Root)
	}
	epoch := b.c.ses.Epoch()
	var reply wire.BorrowReply
	err := b.c.ses.Do(ctx, &ask, &reply, nil)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch status.CodeOf(err) {
	case status.OK:
	case status.Unsupported: // an earlier version leads
		reply = wire.BorrowReply{Dir: a.dir, Need: ask.Need, Room: inode.Usage{wire.NoLimit, wire.NoLimit, wire.NoLimit, wire.NoLimit}}
	case status.Stale, status.NotFound:
		reply.Dir = 0 // the directory is gone
	default:
		return err
	}
	if reply.Dir != a.dir {
		b.close(a)
		return nil
	}
	a.lender = epoch
	for i := range a.room {
		if a.room[i] = reply.Room[i]; a.room[i] < wire.NoLimit {
			a.room[i] += reply.Need[i]
		}
	}
	return nil
}

// keep compares the accounts with the master's from time to time, as long as there are any: what was lent and is not
// needed others may want, and new limits have to be heard of.
func (b *accounts) keep() {
	for b.c.sleep(b.c.ctx, accountEvery) {
		b.mu.Lock()
		list := slices.Collect(maps.Values(b.list))
		b.kept = len(list) > 0
		b.mu.Unlock()
		if len(list) == 0 {
			return
		}
		for _, a := range list {
			select {
			case a.turn <- struct{}{}:
				b.compare(a)
				<-a.turn
			default: // somebody asks right now
			}
		}
	}
}

// compare tells the master what is held for an account, or gives it up.
func (b *accounts) compare(a *account) {
	b.mu.Lock()
	idle := a.held == (inode.Usage{}) && b.c.now()-a.used > accountIdle
	if idle {
		b.close(a)
	}
	b.mu.Unlock()
	if err := b.ask(b.c.ctx, a, wire.Borrow{}); err != nil && b.c.ctx.Err() == nil {
		b.c.log.Debug("what is held for a quota was not told", "directory", uint64(a.dir), "err", err)
	}
}

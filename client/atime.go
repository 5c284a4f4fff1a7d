package client

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Times of reading. A read moves the access time here, and nobody waits for anything: the
// master hears of many files together, later, and recalls no right for it. Other mounts that
// hold R, for which all attributes are good until they are recalled, ask again for what they
// have known for long (see current): whoever goes by times of reading goes by days.

// AtimeMode says when reading moves the access time of an inode.
type AtimeMode uint8

const (
	Relatime    AtimeMode = iota // where inode.Attr.AtimeDue says so
	Strictatime                  // always
	Noatime                      // never
)

const (
	atimeEvery = 30 * time.Second // between messages to the master
	atimePart  = 1024             // inodes in one: the master has others to serve, too
	atimeMost  = 64 << 10         // inodes after which the next message does not wait
	atimeTrust = time.Hour        // for which a holder of R believes in an access time
)

// atimes are the inodes that were read and of which the master is to hear.
type atimes struct {
	mu sync.Mutex
	m  map[inode.Ino]int64
}

// wasRead notes that the inode's content was read, and says whether that moves its access time.
// mu is held.
func (n *node) wasRead() bool {
	cfg := &n.c.cfg
	if !n.known || n.c.ReadOnly() || cfg.Atime == Noatime || cfg.NoDirAtime && n.attr.Kind == inode.Dir {
		return false
	}
	now := n.c.wallTime()
	if n.ino.ReadOnly() || cfg.Atime == Relatime && !n.attr.AtimeDue(now) {
		return false
	}
	n.attr.Atime, n.read = now, now
	t := &n.c.atimes
	t.mu.Lock()
	t.m[n.ino] = now
	full := len(t.m) == atimeMost
	t.mu.Unlock()
	if full {
		n.c.spawn(func() { n.c.sendAtimes(n.c.ctx) })
	}
	return true
}

// unread forgets that the inode was read: its access time is about to be set. mu is held.
func (n *node) unread() {
	n.read = 0
	t := &n.c.atimes
	t.mu.Lock()
	delete(t.m, n.ino)
	t.mu.Unlock()
}

// current says whether the attributes may be shown. mu is held.
func (n *node) current() bool {
	trust := n.c.atimeTrust
	if n.ino.IsSnapDir() {
		trust = snapDirTrust
	}
	return n.known && n.can(inode.R) && (n.holdsW() || n.c.now()-n.learned < int64(trust))
}

// tellAtimes sends what wasRead has gathered until the client is closed.
func (c *Client) tellAtimes() {
	for c.sleep(c.ctx, atimeEvery) {
		c.sendAtimes(c.ctx)
	}
}

// sendAtimes tells the master when inodes were read. What gets lost is told after the next read that counts.
func (c *Client) sendAtimes(ctx context.Context) {
	c.atimes.mu.Lock()
	all := c.atimes.m
	c.atimes.m = make(map[inode.Ino]int64)
	c.atimes.mu.Unlock()
	req := &wire.WasRead{Strict: c.cfg.Atime == Strictatime}
	send := func() {
		if len(req.Inodes) == 0 {
			return
		}
		if err := c.ses.Do(ctx, req, nil, nil); err != nil { // older masters do not know it
			c.log.Debug("access times were not taken", "inodes", len(req.Inodes), "err", err)
		}
		req.Inodes = nil
	}
	for ino, at := range all {
		if req.Inodes = append(req.Inodes, wire.ReadAt{Ino: ino, Time: at}); len(req.Inodes) == atimePart {
			send()
		}
	}
	send()
}

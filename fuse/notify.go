package fuse

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
)

// After what time of sleep in the kernel it is believed of a notification that it waits for a
// request which is with us. What takes long without sleep is waited for.
const (
	// heldPatience is when there is a request that keeps what the notification is about.
	heldPatience = 400 * time.Microsecond
	// nearPatience is when there is one that may keep it. A page is also locked for a moment by
	// threads that are about to go on, but may have to wait for a processor first.
	nearPatience = 100 * time.Millisecond
	// patience is when none is known, and the notification is left to itself with a warning.
	patience = 2 * time.Second
)

// Notifier tells the kernel what to forget. It exists before the client, which
// is given it as its client.Notifier, and comes to life with Mount; until then
// the kernel knows nothing and there is nothing to say.
//
// Nothing else in this package notifies, and no method waits for the kernel
// without a limit: the kernel may hold what the notification needs for a request
// that is with us (the package comment says which hold what), and that request may
// be waiting for a mount which waits for this very notification, or be the one
// whose handler has called. So send, which blocks for as long as the kernel likes,
// runs in goroutines that nobody has to wait for, and who does looks at whether the
// kernel has put their thread to sleep (carrier.go). A machine that is merely slow is
// waited for: another mount goes on when we return, and must find nobody with old bytes.
//
// To expire an entry the kernel needs the directory's lock, which it holds while
// a CREATE, UNLINK or the like of this mount is in work there. Entry makes the
// directory's attributes invalid, which needs no lock, and has the entry expired
// when the lock is free. Until that is done the attributes are held back (see
// dirs.awaitExpired), and without them the kernel follows no name in the
// directory. From then on the directory is "hot": its entries are answered with
// TTL 0, so that the next change has nothing to expire.
//
// Data and Pages need the pages. The kernel drops them in their order, up to the first that
// it holds. When it sleeps there, they drop all but those that it holds for READs and
// WRITEs in work, which go when these are done. Nobody reads a locked page; a READ that
// has fetched its bytes before the drop fetches them again (see fileSystem.fetch).
type Notifier struct {
	log    *slog.Logger
	nodes  *nodes // a pointer keeps the type comparable
	dirs   *dirs
	inodes *inodes
	ch     atomic.Pointer[channel] // nil before Mount and after the unmount
}

// NewNotifier makes a Notifier for one mount.
func NewNotifier() *Notifier { return &Notifier{dirs: newDirs(), inodes: newInodes()} }

// attach brings n to life.
func (n *Notifier) attach(ch *channel, root func() inode.Ino, log *slog.Logger) {
	n.nodes, n.log = &nodes{root: root}, log
	n.ch.Store(ch)
}

// detach ends it.
func (n *Notifier) detach() { n.ch.Store(nil) }

// Entry makes the kernel look name up again. It never blocks; when it returns,
// nobody who begins to look for the name gets the old answer.
func (n *Notifier) Entry(parent inode.Ino, name string) {
	if n.ch.Load() == nil {
		return
	}
	pending, start, later := n.dirs.changed(parent, name)
	n.log.Debug("name changed elsewhere", "dir", parent, "name", name, "cached", pending)
	if !pending {
		return
	}
	n.Attr(parent)
	if start {
		go n.expire(parent)
	}
	if later {
		time.AfterFunc(replyGrace, func() {
			if n.dirs.again(parent, name) {
				n.expire(parent)
			}
		})
	}
}

// expire empties the queue of a directory.
func (n *Notifier) expire(parent inode.Ino) {
	by := n.dirs.expirer(parent)
	for name, ok := n.dirs.next(parent, 0); ok; name, ok = n.dirs.next(parent, 1) {
		_ = n.send(by, encodeEntry(n.nodes.node(parent), name, expireOnly))
	}
}

// Attr makes the kernel ask for the attributes and access lists again. It takes no
// time, unless the kernel is about to drop the inode and waits for its pages.
func (n *Notifier) Attr(ino inode.Ino) {
	if n.ch.Load() == nil {
		return
	}
	send := func(by *carrier) { n.sendInode(by, ino, -1, wholeFile) }
	if o := n.inodes.get(ino); o != nil {
		begun, needed := o.recallAttrs()
		if !needed {
			return
		}
		send = func(by *carrier) {
			n.sendInode(by, ino, -1, wholeFile)
			o.forgot(begun)
		}
	}
	d := newNotice(send)
	if !d.await(patience) {
		n.log.Warn("kernel does not take a notification", "inode", ino)
	}
}

// Data makes the kernel ask for attributes and bytes again.
func (n *Notifier) Data(ino inode.Ino) {
	if n.ch.Load() == nil {
		return
	}
	o := n.inodes.open(ino, false) // until its pages are gone, so that who opens it meanwhile knows of that
	o.doubtSize()
	answers := o.refetch()
	d := o.once(func(by *carrier) { n.dropNow(by, o, wholeInode) })
	n.await(o, wholeInode, answers, d)
	d.then(func() { n.inodes.close(o, false) })
}

// Pages is Data for some bytes of an open inode.
func (n *Notifier) Pages(o *openInode, s span) { n.pages(o, s) }

// pages is Pages. Its result is done when the pages that the kernel holds for requests in work are gone, too.
func (n *Notifier) pages(o *openInode, s span) notice {
	s = s.rounded(pageSize)
	answers := o.refetch()
	d := n.drop(o, s)
	n.await(o, s, answers, d)
	return d
}

// dropLooks are after what time of sleep it is looked for requests in the way of a drop, and how far around them.
var dropLooks = []struct {
	patience time.Duration
	unit     int64
}{{heldPatience, pageSize}, {nearPatience, hugePage}, {patience, hugePage}}

// await returns when no old page of s can be read any more. answers are the READs that may
// bring old bytes; d drops all pages of s.
func (n *Notifier) await(o *openInode, s span, answers []*pageIO, d notice) {
	for _, look := range dropLooks {
		if d.await(look.patience) {
			return
		}
		for _, r := range answers {
			<-r.done // its page is unlocked with the answer, and old
		}
		if parts, held := o.cut(s, look.unit); held {
			n.Attr(o.ino) // d may be behind another drop, and not have begun
			n.dropAll(o, parts)
			return
		}
	}
	n.log.Warn("kernel does not take a notification", "inode", o.ino)
}

// dropAll drops pages, each part by itself.
func (n *Notifier) dropAll(o *openInode, parts []span) {
	var all sync.WaitGroup
	for _, s := range parts {
		all.Go(func() { n.await(o, s, nil, n.drop(o, s)) })
	}
	all.Wait()
}

// drop begins to drop the pages of s, and the attributes. It is done when they are gone, which
// may be when a request that is with us has been answered.
func (n *Notifier) drop(o *openInode, s span) notice {
	n.inodes.hold(o)
	return newNotice(func(by *carrier) {
		defer n.inodes.close(o, false)
		n.dropNow(by, o, s)
	})
}

// dropNow is drop, and blocks.
func (n *Notifier) dropNow(by *carrier, o *openInode, s span) {
	lent, attrs, pages := o.recallAll(s)
	if pages {
		begun := o.beginDrop()
		n.sendInode(by, o.ino, s.off, s.length())
		o.endDrop(begun, s)
	} else if attrs {
		n.sendInode(by, o.ino, -1, wholeFile)
	}
	o.forgotAll(lent, s)
}

// sendInode makes the kernel ask for an inode's attributes again, and drops pages from off on.
// An inode that the kernel does not know it may be about to learn of, from an answer that is older
// than this: then it is told once more.
func (n *Notifier) sendInode(by *carrier, ino inode.Ino, off, length int64) {
	if errors.Is(n.send(by, encodeInode(n.nodes.node(ino), off, length)), unix.ENOENT) {
		time.AfterFunc(10*replyGrace, func() {
			if o := n.inodes.get(ino); o != nil {
				if _, needed := o.recallAttrs(); !needed {
					return
				}
			}
			_ = n.send(new(carrier), encodeInode(n.nodes.node(ino), -1, wholeFile))
		})
	}
}

// send blocks for as long as the kernel holds what the notification needs. ENOENT: the kernel knows nothing of it.
func (n *Notifier) send(by *carrier, b []byte) error {
	ch := n.ch.Load()
	if ch == nil {
		return nil
	}
	by.message.Store(&b[0])
	err := ch.tell(b)
	by.message.Store(nil)
	if err == nil || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOTCONN) {
		return nil // an unmounted kernel has nothing to forget
	}
	if !errors.Is(err, unix.ENOENT) {
		n.log.Debug("notification refused by the kernel", "err", err)
	}
	return err
}

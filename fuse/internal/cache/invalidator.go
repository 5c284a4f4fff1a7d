package cache

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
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
	// Patience is when none is known, and the notification is left to itself with a warning.
	Patience = 2 * time.Second
)

// Invalidator tells the kernel what to forget. It exists before the client, which
// is given it as its client.Notifier, and comes to life with Mount; until then
// the kernel knows nothing and there is nothing to say.
//
// Nothing else in this package notifies, and no method but Prepare waits for a notification
// without a limit: the kernel may hold what the notification needs for a request
// that is with us (the package comment says which hold what), and that request may
// be waiting for a mount which waits for this very notification, or be the one
// whose handler has called. So send, which blocks for as long as the kernel likes,
// runs in goroutines that nobody has to wait for, and who does looks at whether the
// kernel has put their thread to sleep (package notify). A machine that is merely slow is
// waited for: another mount goes on when we return, and must find nobody with old bytes.
//
// To expire an entry the kernel needs the directory's lock, which it holds while
// a CREATE, UNLINK or the like of this mount is in work there. Entry makes the
// directory's attributes invalid, which needs no lock, and has the entry expired
// when the lock is free. Until that is done the attributes are held back (see
// dirs.AwaitExpired), and without them the kernel follows no name in the
// directory. From then on the directory is "hot": its entries are answered with
// TTL 0, so that the next change has nothing to expire.
//
// Data and Pages need the pages. The kernel drops them in their order, up to the first that
// it holds. When it sleeps there, they drop all but those that it holds for READs and
// WRITEs in work, which go when these are done. Nobody reads a locked page; a READ that
// has fetched its bytes before the drop fetches them again (see PageIO.Fetched).
type Invalidator struct {
	log    *slog.Logger
	nodes  state.Nodes
	Dirs   *Dirs
	Inodes *Inodes
	ch     atomic.Pointer[func([]byte) error] // nil before Mount and after the unmount

	background atomic.Int32  // goroutines that finish the work of answered requests
	pauses     atomic.Uint32 // counts beginnings and ends: see Pause

	own ownCalls

	mu    sync.Mutex
	again map[inode.Ino]int // of which sendInode will tell once more
}

// NewInvalidator makes an Invalidator for one mount.
func NewInvalidator() *Invalidator {
	n := &Invalidator{Inodes: newInodes(), again: map[inode.Ino]int{}}
	n.Dirs = newDirs(n.Inodes)
	n.own.byThread = map[uint32]*OwnCall{}
	return n
}

// Attach brings n to life. tell sends a notification.
func (n *Invalidator) Attach(tell func([]byte) error, root func() inode.Ino, log *slog.Logger) {
	n.nodes, n.log = state.Nodes{Root: root}, log
	n.ch.Store(&tell)
}

// Detach ends it.
func (n *Invalidator) Detach() { n.ch.Store(nil) }

// Entry makes the kernel look names up again. It never blocks; when it returns,
// nobody who begins to look for one of them gets the old answer. pending: the kernel may have had one.
func (n *Invalidator) Entry(parent inode.Ino, names ...string) (pending bool) {
	if n.ch.Load() == nil || len(names) == 0 {
		return false
	}
	pending, settles := n.Dirs.changed(parent, names)
	n.log.Debug("names changed elsewhere", "dir", parent, "name", names[0], "count", len(names), "cached", pending)
	if pending {
		n.expire(parent, settles)
	}
	return pending
}

// expire begins to expire the names that are pending in a directory, and keeps callers from them meanwhile.
func (n *Invalidator) expire(dir inode.Ino, settles bool) {
	n.Attr(dir)
	n.Inodes.Host.Go(func(by *notify.Sender) {
		n.Dirs.expire(dir, settles, func(name string) {
			_ = n.send(by, notify.EncodeEntry(n.nodes.Node(dir), name, notify.ExpireOnly))
		})
	})
}

// Attr makes the kernel ask for the attributes and access lists again. It takes no
// time, unless the kernel is about to drop the inode and waits for its pages.
func (n *Invalidator) Attr(ino inode.Ino) {
	if n.ch.Load() == nil {
		return
	}
	send := func(by *notify.Sender) { n.sendInode(by, ino, -1, notify.WholeFile) }
	if o := n.Inodes.Get(ino); o != nil {
		begun, needed := o.recallAttrs()
		if !needed {
			return
		}
		send = func(by *notify.Sender) {
			n.sendInode(by, ino, -1, notify.WholeFile)
			o.forgot(begun, false)
		}
	}
	if host := n.Inodes.Host; !host.Await(host.Go(send), Patience) {
		n.log.Warn("kernel does not take a notification", "inode", ino)
	}
}

// Data makes the kernel ask for attributes and bytes again.
func (n *Invalidator) Data(ino inode.Ino) {
	if n.ch.Load() == nil {
		return
	}
	o := n.Inodes.Open(ino) // until its pages are gone, so that who opens it meanwhile knows of that
	o.dropping(1)
	answers := o.refetch()
	n.Inodes.keep(o)
	dropped := func() {
		o.dropping(-1)
		n.Inodes.Close(o)
	}
	n.DropTrashPages(o)
	d := o.once(func(by *notify.Sender) { n.dropNow(by, o, WholeInode) })
	n.await(o, WholeInode, answers, d)
	o.host.Then(d, dropped)
}

// Closed is Data for many inodes that are not open. The kernel holds none of their pages, so one goroutine sends all
// notifications: to start one and wait for it costs more than a notification.
func (n *Invalidator) Closed(inos []inode.Ino) { n.closed(inos, 0, n.Data) }

// ClosedAttrs is the same for Attr.
func (n *Invalidator) ClosedAttrs(inos []inode.Ino) { n.closed(inos, -1, n.Attr) }

// closed calls sendInode with off for each inode, or one where the kernel may be busy with it.
func (n *Invalidator) closed(inos []inode.Ino, off int64, one func(inode.Ino)) {
	if n.ch.Load() == nil {
		return
	}
	var idle []inode.Ino
	for _, ino := range inos {
		if n.Inodes.Get(ino) == nil {
			idle = append(idle, ino)
		} else { // a RELEASE or a drop is in work
			one(ino)
		}
	}
	var sent atomic.Int64
	if notify.NewNotice(func(by *notify.Sender) {
		for _, ino := range idle {
			n.sendInode(by, ino, off, notify.WholeFile)
			sent.Add(1)
		}
	}).Await(nearPatience) {
		return
	}
	for _, ino := range idle[sent.Load():] {
		one(ino)
	}
}

// Range is Data for some bytes.
func (n *Invalidator) Range(ino inode.Ino, s Span) {
	if n.ch.Load() == nil {
		return
	}
	o := n.Inodes.Open(ino)
	defer n.Inodes.Close(o)
	n.Pages(o, s)
}

// Pages is Data for some bytes of an open inode. Its result is done when the pages that the kernel holds for requests in
// work are gone, too.
func (n *Invalidator) Pages(o *Inode, s Span) notify.Notice {
	s = s.Rounded(PageSize)
	answers := o.refetch()
	d := n.Drop(o, s)
	n.await(o, s, answers, d)
	return d
}

// dropLooks are after what time of sleep it is looked for requests in the way of a drop, and how far around them.
var dropLooks = []struct {
	patience time.Duration
	unit     int64
}{{heldPatience, PageSize}, {nearPatience, hugePage}, {Patience, hugePage}}

// await returns when no old page of s can be read any more. answers are the READs that may
// bring old bytes; d drops all pages of s.
func (n *Invalidator) await(o *Inode, s Span, answers []*PageIO, d notify.Notice) {
	if parts, some := o.aroundUnfilled(s); some {
		for _, r := range answers {
			o.host.Sleep(forever, r.done)
		}
		n.Attr(o.ino)
		n.dropAll(o, parts)
		return
	}
	pauses := n.pauses.Load()
	for _, look := range dropLooks {
		if o.host.Await(d, look.patience) {
			return
		}
		for _, r := range answers {
			o.host.Sleep(forever, r.done) // its page is unlocked with the answer, and old
		}
		if parts, held := o.cut(s, look.unit); held {
			if len(parts) == 0 && look.unit == hugePage { // or it sleeps at a page of another request
				o.holdBack(d)
			}
			n.Attr(o.ino) // d may be behind another drop, and not have begun
			n.dropAll(o, parts)
			return
		}
	}
	if pauses%2 == 1 || pauses != n.pauses.Load() {
		n.await(o, s, nil, d)
		return
	}
	n.log.Warn("kernel does not take a notification", "inode", o.ino)
	o.holdBack(d)
	n.Attr(o.ino)
}

// holdBack makes programs that ask for attributes wait for a drop that was given up before it has reached all its pages.
func (o *Inode) holdBack(d notify.Notice) {
	o.overdue.Add(1)
	o.host.Then(d, func() { o.overdue.Add(-1) })
}

// Overdue says whether there is such a drop.
func (o *Inode) Overdue() bool { return o.overdue.Load() > 0 }

// dropAll drops pages, each part by itself.
func (n *Invalidator) dropAll(o *Inode, parts []Span) {
	var all []notify.Notice
	for _, s := range parts {
		all = append(all, o.host.Go(func(*notify.Sender) { n.await(o, s, nil, n.Drop(o, s)) }))
	}
	for _, part := range all {
		o.host.Sleep(forever, part.Done)
	}
}

// Drop begins to drop the pages of s, and the attributes. It is done when they are gone, which
// may be when a request that is with us has been answered.
func (n *Invalidator) Drop(o *Inode, s Span) notify.Notice {
	n.Inodes.hold(o)
	o.dropping(1)
	return o.host.Go(func(by *notify.Sender) {
		defer n.Inodes.Close(o)
		defer o.dropping(-1)
		n.dropNow(by, o, s)
	})
}

// dropNow is drop, and blocks.
func (n *Invalidator) dropNow(by *notify.Sender, o *Inode, s Span) {
	lent, attrs, pages := o.recallAll(s)
	if pages {
		begun := o.beginDrop(s)
		n.sendInode(by, o.ino, s.Off, s.length())
		o.endDrop(begun, s)
	} else if attrs {
		n.sendInode(by, o.ino, -1, notify.WholeFile)
	}
	o.forgot(lent, s == WholeInode)
}

// replyGrace is after what time the kernel is told once more of an inode that it did not know.
const replyGrace = 50 * time.Millisecond

// sendInode makes the kernel ask for an inode's attributes again, and drops pages from off on.
// An inode that the kernel does not know it may be about to learn of, from an answer that is older
// than this: then it is told once more.
func (n *Invalidator) sendInode(by *notify.Sender, ino inode.Ino, off, length int64) {
	if errors.Is(n.send(by, notify.EncodeInode(n.nodes.Node(ino), off, length)), unix.ENOENT) {
		n.countAgain(ino, 1)
		time.AfterFunc(replyGrace, func() {
			defer n.countAgain(ino, -1)
			if o := n.Inodes.Get(ino); o != nil {
				if _, needed := o.recallAttrs(); !needed {
					return
				}
			}
			_ = n.send(new(notify.Sender), notify.EncodeInode(n.nodes.Node(ino), -1, notify.WholeFile))
		})
	}
}

func (n *Invalidator) countAgain(ino inode.Ino, d int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.again[ino] += d; n.again[ino] == 0 {
		delete(n.again, ino)
	}
}

// send blocks for as long as the kernel holds what the notification needs. ENOENT: the kernel knows nothing of it.
func (n *Invalidator) send(by *notify.Sender, b []byte) error {
	ch := n.ch.Load()
	if ch == nil {
		return nil
	}
	err := n.Inodes.Host.Send(by, *ch, b)
	if err == nil || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOTCONN) {
		return nil // an unmounted kernel has nothing to forget
	}
	if !errors.Is(err, unix.ENOENT) {
		n.log.Debug("notification refused by the kernel", "err", err)
	}
	return err
}

// Forget makes the kernel ask again for what a request may have changed whose answer it does not know: an
// inode and names in directories. Not in the handler: the kernel may want the request answered first.
func (n *Invalidator) Forget(ino inode.Ino, names ...state.EntryName) {
	n.background.Add(1)
	go func() {
		defer n.background.Add(-1)
		for _, at := range names {
			n.Entry(at.Dir, at.Name)
			n.Attr(at.Dir)
		}
		if o := n.Inodes.Get(ino); o != nil {
			o.ForgetSize()
		}
		if ino != 0 {
			n.Data(ino)
		}
	}()
}

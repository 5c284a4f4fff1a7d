package cache

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/inode"
)

// A notification delays the mount that has revoked a capability, and makes the kernel discard the answers under way. So
// one about an open inode is sent only if the kernel has something that it must forget, and attributes are granted to it
// only from the second answer after one on: while mounts take turns at a file there is nothing to forget, but for pages.

// grants is what the kernel may have of an open inode and believe. Guarded by Inode.mu. An inode
// that is opened may have left all kinds of things there.
type grants struct {
	seq     uint64 // counts grants
	attrs   uint64 // the last one of attributes or access lists; 0: the kernel has none that it believes
	pages   uint64 // the last READ or WRITE of the page cache; 0: it has no pages
	notices uint64 // counts what would have the kernel forget attributes
	asked   bool   // it has had an answer since the last one of those
	recent  bool   // a program has asked for attributes since Unasked
}

// anything is for an inode of which nobody knows what the kernel has.
func anything() grants { return grants{seq: 1, attrs: 1, pages: 1, asked: true} }

func (l *grants) grant(what *uint64) {
	l.seq++
	*what = l.seq
}

// notice notes that attributes which were read before now must not be believed.
func (l *grants) notice() {
	l.notices++
	l.asked = false
}

// forgotten notes that a notification which was begun at seq has arrived.
func (l *grants) forgotten(begun uint64, pages bool) {
	if l.attrs <= begun {
		l.attrs = 0
	}
	if pages && l.pages <= begun {
		l.pages = 0
	}
}

// Question is a request for the attributes of an inode.
type Question struct {
	Asker *gofuse.InHeader

	kind    isize.Kind
	forRead bool   // or for lseek(2), which holds the inode's lock
	seeks   bool   // it is lseek(2)
	o       *Inode // nil: it is not open
	notices uint64
	size    isize.Request
	access  isize.Access  // that was last prepared
	queued  *OwnCall      // a Refresh that was not awaited, since the asker might hold the inode's lock
	pause   time.Duration // before the next Revalidate

	// needless is for the Revalidate of a READ. Once that has other bytes to fetch, the call could only raise the size.
	needless func() bool
}

// Question notes that the attributes of an inode are about to be read for the kernel.
func (t *Inodes) Question(ino inode.Ino, kind isize.Kind, asker *gofuse.InHeader) Question {
	return t.Get(ino).question(kind, asker)
}

func (o *Inode) question(kind isize.Kind, asker *gofuse.InHeader) Question {
	q := Question{Asker: asker, kind: kind, o: o}
	if o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		q.notices, q.size = o.grants.notices, o.size.Ask(kind, asker.Pid)
		o.grants.recent = o.grants.recent || asker.Unique != 0
	}
	return q
}

// Unasked says whether no program has asked for the attributes since the last call.
func (o *Inode) Unasked() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	recent := o.grants.recent
	o.grants.recent = false
	return !recent
}

// Answer is how long the kernel may believe the attributes, which are good for ttl.
func (q Question) Answer(ttl time.Duration) time.Duration {
	if q.o == nil || ttl == 0 {
		return ttl
	}
	q.o.mu.Lock()
	defer q.o.mu.Unlock()
	l := &q.o.grants
	switch {
	case l.notices != q.notices:
		return 0
	case !l.asked:
		l.asked = true
		return 0
	}
	l.grant(&l.attrs)
	q.o.save()
	return ttl
}

// Named is answer for attributes that come with a name: nobody knew before which inode it would be.
func (o *Inode) Named(ttl time.Duration) time.Duration {
	if o == nil {
		return ttl
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.grants.attrs == 0 {
		return 0
	}
	o.grants.grant(&o.grants.attrs)
	return ttl
}

// GrantACL notes that the kernel is about to keep an access list.
func (o *Inode) GrantACL() {
	if o != nil {
		o.mu.Lock()
		o.grants.grant(&o.grants.attrs)
		o.save()
		o.mu.Unlock()
	}
}

// recallAttrs is for attributes that have changed. It says whether the kernel has to be told; when it was: forgot.
func (o *Inode) recallAttrs() (begun uint64, needed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.grants.notice()
	o.size.Disturb()
	return o.grants.seq, o.grants.attrs != 0
}

// recallAll is for attributes and pages of s. It says which of them the kernel has to be told of; then: forgot.
func (o *Inode) recallAll(s Span) (begun uint64, attrs, pages bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.grants.notice()
	return o.grants.seq, o.grants.attrs != 0, o.grants.pages != 0 || s != WholeInode
}

func (o *Inode) forgot(begun uint64, allPages bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.grants.forgotten(begun, allPages)
	o.saved.empty = o.saved.empty || allPages && o.grants.pages == 0
	o.save()
}

package dircache

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/inode"
)

// Kept is what a mount keeps of an inode after it has returned capabilities R and D. Attributes are not kept, since the
// reply to a wire.Revalidate has them.
type Kept struct {
	Ino   inode.Ino
	Order uint64 // grows with the time at which the mount began to cache an inode
	*Contents
}

// Contents are the names of a directory or the target of a symbolic link, at one version. A nil pointer has neither.
type Contents struct {
	layer
	target []byte
}

// Keep returns the cached names for the Inactive list, or nil if their version is unknown. Call it just before Drop or
// Suspend, which then keeps nothing.
func (d *Dir) Keep() *Contents {
	if d.dropOutdated(); d.version == 0 {
		return nil
	}
	d.unindex()
	kept := &Contents{layer: d.layer}
	d.listing = nil
	return kept
}

// KeepTarget returns the contents of a symbolic link.
func KeepTarget(v inode.Version, target []byte) *Contents {
	if target == nil {
		return nil
	}
	return &Contents{layer: layer{version: v}, target: target}
}

// Target returns the kept target of a symbolic link if the link's version is unchanged, and else nil.
func (c *Contents) Target(now *inode.Attr) []byte {
	if !c.validAt(now.Version) {
		return nil
	}
	return c.target
}

func (c *Contents) validAt(v inode.Version) bool { return c != nil && c.version.Matches(v) }

// size counts the inode, its names, and a long target like several names.
func (k *Kept) size() int {
	const nameBytes = 128
	if k.Contents == nil {
		return 1
	}
	return 1 + len(k.names) + len(k.target)/nameBytes
}

// A revalidation batch has batchLeast inodes, plus useGain for each inode of earlier batches that a program has used.
// This bounds the capabilities that the mount regains in vain.
const (
	batchLeast = 64
	useGain    = 8
)

// Inactive lists the inodes whose capabilities a mount has returned, in the order in which it had fetched them. A program
// that comes back mostly needs them in that order again, so a miss revalidates the inodes that follow it.
type Inactive struct {
	items  map[inode.Ino]*item
	list   lru.List[item]
	size   int // of all items
	credit int // inodes that the next batches may have beyond batchLeast
}

type item struct {
	Kept
	lru.Links[item]
}

// NewInactive returns an empty list.
func NewInactive() *Inactive {
	return &Inactive{
		items: make(map[inode.Ino]*item),
		list:  lru.List[item]{Of: func(it *item) *lru.Links[item] { return &it.Links }},
	}
}

// Size is the number of inodes and names in the list.
func (l *Inactive) Size() int { return l.size }

// Add inserts inodes that have become idle together, and then evicts the oldest ones while Size is above limit.
func (l *Inactive) Add(idle []Kept, limit int) {
	slices.SortFunc(idle, func(a, b Kept) int { return cmp.Compare(a.Order, b.Order) })
	for _, k := range idle {
		if old := l.items[k.Ino]; old != nil { // a listing of its parent has brought R, and no program has looked inside
			k.Contents = cmp.Or(k.Contents, l.take(old).Contents)
		}
		if k.size() > limit {
			k.Contents = nil
		}
		it := &item{Kept: k}
		l.items[k.Ino] = it
		l.list.Front(it)
		l.size, l.credit = l.size+k.size(), 0 // the program that earned the credit may have ended
	}
	for l.size > limit {
		l.take(l.list.Oldest)
	}
}

func (l *Inactive) take(it *item) Kept {
	l.list.Unlink(it)
	delete(l.items, it.Ino)
	l.size -= it.size()
	return it.Kept
}

// Used records the first use of an inode that Batch has returned, which enlarges later batches.
func (l *Inactive) Used() { l.credit += useGain }

// Batch removes and returns up to most inodes to revalidate, beginning with ino, which a program needs. It returns nil
// if ino is not in the list.
func (l *Inactive) Batch(ino inode.Ino, most int) []Kept {
	it := l.items[ino]
	if it == nil {
		return nil
	}
	batch := make([]Kept, min(batchLeast+l.credit, most, len(l.items)))
	for i := range batch {
		next := cmp.Or(it.Newer, it.Older)
		batch[i], it = l.take(it), next
	}
	l.credit -= max(0, len(batch)-batchLeast)
	return batch
}

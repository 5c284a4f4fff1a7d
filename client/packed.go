package client

import (
	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Most entries that are fetched ahead in a shared directory are never used. So a file in such a page gets no node: it stays
// packed in the master's reply. The first table.get or table.find of the file makes the node that the reply would have
// made, so only code that goes through the whole table has to know of packed entries.
//
// An entry that is not used goes the way of an evicted node: when its page is old, when pages take too much memory, and
// when a master does not confirm it. The kernel has never seen it, so its revocation needs no node and no notification.

// packedPart is the part of the table's limit that pages may have in entries, beside the nodes.
const packedPart = 2

// packedPage is the reply to call number num. In a page of revoked entries, which have no Rights, num is the first call
// whose reply may grant R again: see caps.State.Fresh.
type packedPage struct {
	lru.Links[packedPage]
	entries []wire.DirEntry
	chunks  []wire.ChunkLoc // as in wire.ReadDirReply
	num     uint64
	at      int64  // monotonic: when it has arrived
	tick    uint32 // likewise, see shed.go
	left    int    // entries that are still packed
}

// packedEntry is a file of a page.
type packedEntry struct {
	page  *packedPage
	index int
}

func (e packedEntry) granted() bool { return e.page != nil && e.page.entries[e.index].Rights != 0 }

// packed has the entries of files that have no node. It is guarded by table.mu.
type packed struct {
	entries map[inode.Ino]packedEntry
	pages   lru.List[packedPage] // in the order of their arrival
	size    int                  // of the pages in entries, with those that are unpacked
}

func newPacked() packed {
	links := func(p *packedPage) *lru.Links[packedPage] { return &p.Links }
	return packed{entries: map[inode.Ino]packedEntry{}, pages: lru.List[packedPage]{Of: links}}
}

// put enters an entry of a page, in place of an earlier one of the file.
func (p *packed) put(page *packedPage, index int) {
	ino := page.entries[index].Attr.Ino
	p.take(ino)
	if page.left++; page.left == 1 {
		p.pages.Front(page)
		p.size += len(page.entries)
	}
	p.entries[ino] = packedEntry{page, index}
}

// take removes and returns the entry of a file, or the zero value.
func (p *packed) take(ino inode.Ino) packedEntry {
	e, ok := p.entries[ino]
	if !ok {
		return e
	}
	delete(p.entries, ino)
	if e.page.left--; e.page.left == 0 {
		p.pages.Unlink(e.page)
		p.size -= len(e.page.entries)
	}
	return e
}

// pack keeps the files of a page that was fetched ahead, and returns the indexes of the entries that need a node. It runs on
// the read goroutine.
func (t *table) pack(k *session.Call, r *wire.ReadDirReply) (others []int) {
	page := &packedPage{entries: r.Entries, chunks: r.Chunks, num: k.Num(), at: t.c.now(), tick: t.ticks.Load()}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range r.Entries {
		switch e := &r.Entries[i]; {
		case e.Rights&inode.R == 0:
		case e.Attr.Kind != inode.File || t.nodes[e.Attr.Ino] != nil:
			others = append(others, i)
		default:
			if old := t.packed.entries[e.Attr.Ino]; old.page == nil || old.granted() || page.num >= old.page.num {
				t.packed.put(page, i)
			}
		}
	}
	t.evictPages(func(p *packedPage) bool { return p != page && int64(t.packed.size) > t.limit.Load()/packedPart })
	return others
}

// unpack gives a new node what is packed of its inode. Nobody else can have the node, and table.mu is held.
func (n *node) unpack() {
	e := n.c.table.packed.take(n.ino)
	page := e.page
	if !e.granted() {
		if page != nil {
			n.caps.Fence(page.num)
		}
		return
	}
	n.proto.Grant(page.num, inode.R, 0)
	n.seen(&page.entries[e.index].Attr)
	n.learned = page.at
	n.granted.Store(true)
	if e.index < len(page.chunks) && page.chunks[e.index].Chunk != 0 {
		n.locate(page.chunks[e.index])
	}
}

// packedAttr returns the attributes of a packed entry, and leaves it packed.
func (t *table) packedAttr(ino inode.Ino) (a inode.Attr, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.packed.entries[ino]
	if !e.granted() {
		return a, false
	}
	return e.page.entries[e.index].Attr, true
}

// packedInos lists the files on which packed entries hold R. mu is held.
func (t *table) packedInos() (inos []inode.Ino) {
	for ino, e := range t.packed.entries {
		if e.granted() {
			inos = append(inos, ino)
		}
	}
	return inos
}

// evictPages evicts the entries of the oldest page for as long as old says so. mu is held.
func (t *table) evictPages(old func(*packedPage) bool) {
	for page := t.packed.pages.Oldest; page != nil && old(page); page = t.packed.pages.Oldest {
		for i := range page.entries {
			ino := page.entries[i].Attr.Ino
			if t.packed.entries[ino] == (packedEntry{page, i}) && t.packed.take(ino).granted() {
				t.evicted = append(t.evicted, evictedNode{ino, cacheUse{last: page.tick}})
			}
		}
	}
}

// evictPacked is evictPages for a caller without mu. It returns by how many the evicted inodes have grown.
func (t *table) evictPacked(old func(page *packedPage, evicted int) bool) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.evicted)
	t.evictPages(func(page *packedPage) bool { return old(page, len(t.evicted)-before) })
	return len(t.evicted) - before
}

func allPages(*packedPage, int) bool { return true }

// revokePacked drops the entries that a wire.Recall names, and reports whether that is all there is to do. If not, it does
// nothing. The kernel may have the attributes of an evicted inode, which may have been fetched again since.
func (t *table) revokePacked(items []wire.RecallItem) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, it := range items {
		if it.Keep&inode.R != 0 || !t.packed.entries[it.Ino].granted() {
			return false
		}
	}
	if len(t.evicted) > 0 {
		return false
	}
	for _, it := range items {
		t.packed.take(it.Ino)
	}
	return true
}

// fence follows the answer to a wire.Recall that revokePacked has served, before the read goroutine goes on. Only replies
// to calls from number mark on can grant R anew.
func (t *table) fence(items []wire.RecallItem, mark uint64) {
	page := &packedPage{entries: make([]wire.DirEntry, len(items)), num: mark, tick: t.ticks.Load()}
	var nodes []*node
	t.mu.Lock()
	for i, it := range items {
		if n := t.nodes[it.Ino]; n != nil {
			n.pins.Add(1)
			nodes = append(nodes, n)
		} else {
			page.entries[i].Attr.Ino = it.Ino
			t.packed.put(page, i)
		}
	}
	t.mu.Unlock()
	for _, n := range nodes {
		n.mu.Lock()
		n.caps.Fence(mark)
		n.mu.Unlock()
		n.unpin()
	}
}

package client

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// What stat(2) shows as blocks. The master takes a chunk for filled as far as the file
// reaches, unless a mount has told it otherwise. Which chunks of a file it writes may have
// holes this mount notes; before others can ask, when W or the lease goes, it asks the
// chunkservers how much is filled, and tells the master. Until then it goes by an estimate.

const (
	unit       = 512 // bytes of a block of stat(2)
	holePage   = wire.PageSize
	chunkPages = chunk.Size / holePage

	surveyWait = 5 * time.Second // for the answers of chunkservers; what they do not tell counts as filled
)

func blocksFor(bytes uint64) uint64 { return (bytes + unit - 1) / unit }

// dense reports whether a file has no holes, as far as is known.
func dense(a *inode.Attr) bool { return a.Blocks >= blocksFor(a.Size) }

// mayHole notes that the chunk with the byte at off may have holes. mu and W are held.
func (d *fileData) mayHole(off uint64) { d.MayHole(d.n.c.now(), off) }

// fill counts what a write of off..end fills, before the file grows by it. mu and W are held.
func (n *node) fill(off, end uint64) {
	size, all := n.attr.Size, blocksFor(max(n.attr.Size, end))
	shared := n.caps.Shared() // other mounts may leave holes before off, and each reports the chunks that it writes
	if off <= size && dense(&n.attr) && !shared {
		n.attr.Blocks = all
		return
	}
	d := n.file()
	if off > size && size%chunk.Size != 0 && !shared {
		d.mayHole(size)
	}
	for at := off / chunk.Size * chunk.Size; at < end; at += chunk.Size {
		d.mayHole(at)
	}
	from := off / holePage
	if off == size { // the page is there
		from = (off + holePage - 1) / holePage
	}
	pages := (end+holePage-1)/holePage - from
	// tar takes a file without blocks for one without data.
	n.attr.Blocks = min(all, max(n.attr.Blocks+pages*(holePage/unit), holePage/unit))
}

// resized adapts the blocks to a new size, before n has it. mu is held.
func (n *node) resized(size uint64) {
	d, old := n.file(), n.attr.Size
	d.bill.punched(size, inode.SizeMax)
	if n.holdsW() && n.opensHole(size) {
		d.mayHole(min(old, size))
	}
	n.attr.Blocks = min(n.attr.Blocks, blocksFor(size))
}

// opensHole says whether a chunk is less filled by a new size than the master can know. mu is held.
func (n *node) opensHole(size uint64) bool {
	old := n.attr.Size
	switch {
	case !n.known || size == old:
		return false
	case size < old:
		return size%chunk.Size != 0 && !dense(&n.attr)
	case n.data != nil && n.data.Chunk(uint32(old/chunk.Size)) != nil:
		return true // it may be there, and have nothing yet
	}
	return n.attr.Blocks > 0 && old%chunk.Size != 0
}

// survey asks how much of the chunks is filled that may have holes, for a Commit that ends
// their leases. The caller has claimed the nodes.
func (c *Client) survey(nodes []*node, how writeback.How) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, n := range nodes {
		n.mu.Lock()
		d := n.data
		list := d.Survey(c.now(), how, n.proto.Closed())
		n.mu.Unlock()
		if len(list) > 0 {
			wg.Go(func() { d.survey(list) })
		}
	}
}

func (d *fileData) survey(maybe []uint32) {
	n := d.n
	asked := n.c.now()
	ctx, cancel := context.WithTimeout(n.c.ctx, surveyWait)
	defer cancel()
	pages := make([]uint32, len(maybe))
	var wg sync.WaitGroup
	tickets := make(chan struct{}, n.c.surveys)
	for i, index := range maybe {
		tickets <- struct{}{}
		wg.Go(func() {
			pages[i] = d.filledPages(ctx, index)
			<-tickets
		})
	}
	wg.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	d.Surveyed(asked, maybe, pages)
}

// filledPages is how many pages of a chunk have bytes; chunkPages when nobody says.
func (d *fileData) filledPages(ctx context.Context, index uint32) uint32 {
	n := d.n
	n.mu.Lock()
	w := d.Chunk(index)
	unleased := n.caps.Shared() && (w == nil || !w.Holds())
	n.mu.Unlock()
	if unleased { // a mount with a credential would get its location only when the other writers have stopped
		return chunkPages
	}
	ranges, err := n.c.reader.Filled(ctx, readFile{n}, index)
	if err != nil {
		n.c.log.Warn("it is not known how much of a chunk is filled; it counts as full", "inode", uint64(n.ino), "chunk", index, "err", err)
		return chunkPages
	}
	return wire.PagesOf(ranges)
}

// holdForHoles gets W where only its holder can find out how a new size leaves the chunks.
func (n *node) holdForHoles(ctx context.Context, size uint64) error {
	n.mu.Lock()
	need := n.opensHole(size) && !n.can(inode.W)
	n.mu.Unlock()
	if !need {
		return nil
	}
	if err := n.enter(ctx, inode.W); err != nil {
		return err
	}
	n.leave(inode.W)
	n.mu.Unlock()
	return nil
}

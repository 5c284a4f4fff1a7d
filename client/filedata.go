package client

import (
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/wire"
)

// fileData is what is known of the bytes of a file, and what the background does with it. It
// is guarded by the file's node.mu.
type fileData struct {
	writeback.File
	n       *node
	layout  layout.Cache
	ahead   uint32 // index of the last chunk leased ahead
	queued  bool   // in Client.tasks, which pins the node
	resting bool   // and passed by for a moment
	gaveUp  bool   // a write, since W was granted; see node.idle
	bill    bill
	memory  fileMemory
	sending chan struct{} // an element for each stripe that is being sent; made with the first

	invalidations int32 // that the kernel has not finished
	flushing      int32 // calls of File.Flush that wait for the chunkservers
}

// file returns the data of n. mu is held.
func (n *node) file() *fileData {
	if n.data == nil {
		n.data = &fileData{File: writeback.New(&n.c.writeback, n.ino, n.attr.Size, n.attr.Mtime), n: n, memory: fileMemory{budget: n.c.budget}}
		n.proto.Attach(&n.data.File)
		n.data.SetMemory(&n.data.memory)
		n.data.SetLayout(&n.data.layout)
		n.data.bill = bill{file: &n.data.File, layout: &n.data.layout}
		if n.hadData = true; n.first != nil {
			n.data.layout.Learn(*n.first)
			n.first = nil
		}
	}
	return n.data
}

// locate caches where a chunk is. It makes no fileData for the first one: most files that are looked up are not opened.
// mu is held.
func (n *node) locate(loc wire.ChunkLoc) {
	if n.data == nil && loc.Index == 0 {
		n.first = new(loc)
	} else {
		n.file().layout.Learn(loc)
	}
}

// located reports whether it is known where the first chunk is. mu is held.
func (n *node) located() bool {
	if n.data == nil {
		return n.first != nil
	}
	_, known, _ := n.data.layout.Lookup(0)
	return known
}

// shrink drops the fileData of a closed and committed file, which is as large as its node. That loses no more than
// the eviction of the node would, and keeps the cached bytes and the first location. mu is held, and so is one pin.
func (n *node) shrink() {
	d := n.data
	if d == nil || n.pins.Load() > 1 || d.queued || d.gaveUp || n.holdsW() || n.dirty() || d.bill.owes() || !d.Blank() {
		return
	}
	if first, only := d.layout.Only(); only && n.proto.Detach() {
		n.data, n.first, n.shut = nil, first, 0
	}
}

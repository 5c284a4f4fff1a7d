package reader

import (
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/link"
)

// piece is data from chunkservers. What it is shorter than was asked for reads as zeros.
type piece struct {
	data  []byte
	reply *link.Reply // owns data; may be nil
	mem   []byte      // of package engine, with data in it; may be nil

	units  [][]byte       // in place of data: the bytes as the parts of a stripe have sent them, one after the other
	shared *sharedReplies // owns units; may be nil
}

// sharedReplies are those of the parts of a stripe, each of which has bytes of several blocks. They are guarded by
// cache.mu.
type sharedReplies struct {
	replies []*link.Reply
	blocks  int   // that have not left
	size    int64 // of those that have
}

// leave ends the use by a block of a size. The last one frees the replies, and gets the size of all.
func (s *sharedReplies) leave(size int64) (freed int64) {
	s.size += size
	if s.blocks--; s.blocks > 0 {
		return 0
	}
	for _, reply := range s.replies {
		reply.Free()
	}
	return s.size
}

// free gives back what the piece has for itself alone.
func (p *piece) free() {
	if p.reply != nil {
		p.reply.Free()
	}
	engine.Free(p.mem)
	*p = piece{}
}

// copyTo copies the bytes from off on to dst.
func (p *piece) copyTo(dst []byte, off uint32) {
	var room [blockUnits][]byte
	list, _ := p.appendTo(room[:0], int(off), len(dst))
	for _, b := range list {
		dst = dst[copy(dst, b):]
	}
	clear(dst)
}

// appendTo appends the n bytes from off on to a list, without a copy. The last so many of them are zeros, and left out.
func (p *piece) appendTo(list [][]byte, off, n int) (_ [][]byte, zeros int) {
	units := p.units
	if units == nil {
		units = [][]byte{p.data}
	}
	for _, b := range units {
		if m := min(len(b)-off, n); m > 0 {
			list, n = append(list, b[off:][:m]), n-m
		}
		off = max(off-len(b), 0)
	}
	return list, n
}

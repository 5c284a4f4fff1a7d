package reader

import (
	"bytes"
	"slices"

	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

const (
	prefetchMost = blockSize // bytes of the largest file that a Prefetch takes
	copiedMost   = 16 << 10  // and of the largest that is copied out of its reply, whose buffer may be twice as large
)

// Prefetch brings small files into the cache, with one write to each connection. Its zero value is empty.
type Prefetch struct{ files []prefetched }

// prefetched has a pin of its file and a use of its block.
type prefetched struct {
	block *block
	loc   wire.ChunkLoc
	asked *attempt
}

// Add takes a file if it is small, is not cached, and one request brings it. f is locked. Start must follow.
func (p *Prefetch) Add(r *Reader, f File) {
	loc, ok := f.Placed(0)
	if size := f.Size(); !ok || size > min(prefetchMost, uint64(loc.Valid)) || loc.Stripe != nil || len(loc.Replicas) == 0 {
		return
	}
	if b, made := r.block(f, 0, 0, true, nil); made {
		f.Pin()
		r.cache.readOnce(b)
		r.met.prefetched.Add(int(b.size))
		p.files = append(p.files, prefetched{block: b, loc: loc})
	} else if b != nil {
		r.cache.put(b)
	}
}

// Start sends the requests, and does not wait. No file is locked.
func (p *Prefetch) Start(r *Reader) {
	var conns []*link.Conn
	for i := range p.files {
		f := &p.files[i]
		f.asked = r.newAttempt(&f.loc, nil, r.rank(&f.loc, 0), 0, uint32(f.block.size))
		f.asked.asked, f.asked.waiting = 1, 1
		if conn := f.asked.ask(f.asked.order[0]); conn != nil && !slices.Contains(conns, conn) {
			conns = append(conns, conn)
		}
	}
	for _, conn := range conns {
		conn.Flush()
	}
	byServer := map[*servers.Server][]prefetched{} // one that has stalled must not hold up the files of the others
	for _, f := range p.files {
		byServer[f.asked.order[0]] = append(byServer[f.asked.order[0]], f)
	}
	for first, files := range byServer {
		if !r.cfg.Go(func() { r.collectFiles(first, files) }) {
			r.collectFiles(first, files)
		}
	}
}

// collectFiles waits for the answers of the chunkserver that was asked first. A read of a file that has failed here asks
// again by itself. When patience has run out with that chunkserver, the remaining files do not wait for it.
func (r *Reader) collectFiles(first *servers.Server, files []prefetched) {
	patience := hedgeAfter(first)
	for _, f := range files {
		var p piece
		reply, err := f.asked.wait(r.ctx, patience)
		if f.asked.overtaken {
			patience = 0
		}
		switch {
		case err != nil:
		case len(reply.Data) > copiedMost:
			p = piece{data: reply.Data, reply: reply}
		default:
			p.data = bytes.Clone(reply.Data)
			reply.Free()
		}
		r.met.ahead.Inc()
		r.loaded(&run{}, f.block, p, err)
		f.block.file.Unpin()
	}
}

package reader

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

const (
	// relocateEvery is how often the master is asked for a chunk whose reads are degraded: a rebuilt part has a new
	// number.
	relocateEvery = 2 * time.Second
	// mismatchAgain is the pause between two reports of one chunk with a wrong part.
	mismatchAgain = time.Minute
)

// chunkPace limits how often something is done for each chunk. Chunks may share a limit.
type chunkPace [256]atomic.Int64 // monotonic time from which on it may be done again

func (p *chunkPace) due(id chunk.ID, now int64, every time.Duration) bool {
	slot := &p[uint64(id)*0x9e3779b97f4a7c15>>56]
	next := slot.Load()
	return now >= next && slot.CompareAndSwap(next, now+int64(every))
}

// overdue are the chunkservers that owe a late answer for a part. Until it comes, or for avoidFor, other reads decode
// from the start and do not wait for them in turn.
type overdue struct {
	servers atomic.Int32 // len(m)

	mu sync.Mutex
	m  map[*servers.Server]arrears
}

type arrears struct {
	requests int
	last     int64 // monotonic time when the last of them became late
}

// add notes a late request. remove must follow.
func (o *overdue) add(v *servers.Server, now int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.m == nil {
		o.m = make(map[*servers.Server]arrears)
	}
	o.m[v] = arrears{o.m[v].requests + 1, now}
	o.servers.Store(int32(len(o.m)))
}

func (o *overdue) remove(v *servers.Server) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if a := o.m[v]; a.requests > 1 {
		o.m[v] = arrears{a.requests - 1, a.last}
	} else {
		delete(o.m, v)
	}
	o.servers.Store(int32(len(o.m)))
}

func (o *overdue) has(v *servers.Server, now int64) bool {
	if o.servers.Load() == 0 {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	a, ok := o.m[v]
	return ok && now-a.last < int64(avoidFor)
}

// avoids reports whether a part is better computed than asked of any of its replicas.
func (r *Reader) avoids(replicas []wire.Replica) bool {
	return !slices.ContainsFunc(replicas, func(at wire.Replica) bool {
		v := r.cfg.Servers.Get(at)
		return !v.Suspect() && !r.overdue.has(v, r.now())
	})
}

// waitOrTell is wait for as long as the owner lives. It calls late once if the last replica of a part takes too long.
func (t *attempt) waitOrTell(patience time.Duration, late func()) (*link.Reply, error) {
	r, last, told := t.r, t.order[len(t.order)-1], false
	if t.part {
		t.exhausted = func() {
			if !told {
				told = true
				r.overdue.add(last, r.now())
				late()
			}
		}
	}
	reply, err := t.wait(r.ctx, patience)
	if told {
		r.overdue.remove(last)
	}
	return reply, err
}

// leaveLate gives up a Remote for a part that takes too long. The read that follows avoids its chunkserver.
func (q *Remote) leaveLate() {
	r, v := q.r, q.order[0]
	r.overdue.add(v, r.now())
	r.cfg.Go(func() {
		if reply, err := q.wait(r.ctx, 0); err == nil {
			reply.Free()
		}
		r.overdue.remove(v)
	})
}

// sumsKept is how many tables a stream keeps: its window can reach over so many chunks.
const sumsKept = 4

// sumsTables are the Sums that a degraded stream has asked for last. On a hard disk each request for them is a seek
// away from the parity.
type sumsTables struct {
	mu   sync.Mutex
	kept [sumsKept]*sumsTable // newest first; may be nil
}

// sumsTable is all Sums of one parity part. Parts never change, and their numbers are not used again.
type sumsTable struct {
	part chunk.ID
	at   uint32        // in the part
	late chan struct{} // closed when it takes too long

	ready chan struct{} // closed when the following are set
	data  []byte
	err   error
}

// get returns the table of a part; made: the caller is to load it.
func (s *sumsTables) get(part chunk.ID, at uint32) (t *sumsTable, made bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.kept {
		if t != nil && t.part == part {
			return t, false
		}
	}
	t = &sumsTable{part: part, at: at, late: make(chan struct{}), ready: make(chan struct{})}
	copy(s.kept[1:], s.kept[:])
	s.kept[0] = t
	return t, true
}

// loaded hands a table to those who wait for it. One that could not be had is not kept.
func (s *sumsTables) loaded(t *sumsTable, data []byte, err error) {
	if t.data, t.err = data, err; err != nil {
		s.mu.Lock()
		if i := slices.Index(s.kept[:], t); i >= 0 {
			s.kept[i] = nil
		}
		s.mu.Unlock()
	}
	close(t.ready)
}

// sumsFor returns the table of a parity part of the chunk at loc, which is loaded in the background if need be.
func (r *Reader) sumsFor(s *Stream, loc, part *wire.ChunkLoc) *sumsTable {
	g := stripe.Of(loc.Stripe.K, len(loc.Stripe.Parts))
	at, n := g.SumsRange(0, g.PartSize())
	table, made := s.sums.get(part.Chunk, at)
	if !made {
		return table
	}
	t := r.newAttempt(part, s, r.rankRun(part, s, at), at, n)
	t.part = true
	t.askNext()
	ok := r.cfg.Go(func() {
		var data []byte
		reply, err := t.waitOrTell(hedgeAfter(t.order[0]), func() { close(table.late) })
		if err == nil {
			data = slices.Clone(reply.Data)
			reply.Free()
		}
		s.sums.loaded(table, data, err)
	})
	if !ok {
		s.sums.loaded(table, nil, caller.Closed())
	}
	return table
}

// read waits for n bytes at off of the part, and calls late if that takes too long.
func (t *sumsTable) read(off, n uint32, late func()) ([]byte, error) {
	select {
	case <-t.ready:
	default:
		select {
		case <-t.ready:
		case <-t.late:
			late()
			<-t.ready
		}
	}
	if t.err != nil {
		return nil, t.err
	}
	return t.data[off-t.at:][:n], nil
}

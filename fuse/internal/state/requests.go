package state

import (
	"cmp"
	"slices"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// RequestSize is how much of a request is kept: all, but for long values and the data of most WRITEs.
const RequestSize = 1008

// Request is the place of a request until it is answered. The kernel itself writes it there, within read(2): so a
// process cannot be killed with a request of which the next one knows nothing.
type Request struct {
	begun uint64
	Bytes [RequestSize]byte
}

// Header is that of the request. Its number is 0 if there is none.
func (r *Request) Header() *gofuse.InHeader { return abi.Header(r.Bytes[:]) }

// Begin must be called before the request has any effect.
func (r *Request) Begin() { r.begun = r.Header().Unique }

// Begun says whether it may have had one.
func (r *Request) Begun() bool { return r.begun == r.Header().Unique }

// Repeatable says whether a later process may carry the request out. A change that was begun is not: it may have been
// made, and another mount may have changed the same since.
func (r *Request) Repeatable() bool {
	if r.Header().Length > RequestSize {
		return false
	}
	op := r.Header().Opcode
	return !r.Begun() || !Changes(op) && (op != abi.OpOpen || abi.As[gofuse.OpenIn](r.Bytes[:]).Flags&unix.O_TRUNC == 0)
}

// Changes says whether requests of a kind must not be carried out twice.
func Changes(opcode uint32) bool {
	switch opcode {
	case abi.OpLookup, abi.OpGetAttr, abi.OpStatx, abi.OpReadlink, abi.OpAccess, abi.OpStatFS, abi.OpGetXattr, abi.OpListXattr,
		abi.OpOpenDir, abi.OpReadDir, abi.OpReadDirPlus, abi.OpFsyncDir, abi.OpSyncFS, abi.OpReleaseDir,
		abi.OpOpen, abi.OpTmpfile, abi.OpRead, abi.OpLseek, abi.OpPoll, abi.OpFlush, abi.OpFsync, abi.OpRelease,
		abi.OpGetLk, abi.OpSetLk, abi.OpSetLkw:
		return false
	}
	return true
}

// Requests are all such places.
type Requests struct {
	table *memtable.Table[Request]
}

// Places are the empty places of one loop.
type Places struct {
	Of *Requests

	mu   sync.Mutex
	free []*Request
}

// Take returns an empty place.
func (p *Places) Take() (r *Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.free); n > 0 {
		r, p.free = p.free[n-1], p.free[:n-1]
	} else {
		_, r = p.Of.table.Add(Request{})
	}
	return r
}

// Put takes a place back whose request is answered.
func (p *Places) Put(r *Request) {
	r.Header().Unique = 0
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, r)
}

// Inherit returns the requests of earlier processes that may want an answer, the oldest first. It must precede Places.Take.
func (t *Requests) Inherit() (list []*Request) {
	for key, r := range t.table.All() {
		switch h := r.Header(); {
		case h.Unique == 0, h.Opcode == abi.OpInterrupt, h.Opcode == abi.OpForget, h.Opcode == abi.OpForgets:
			t.table.Remove(key)
		default:
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b *Request) int { return cmp.Compare(a.Header().Unique, b.Header().Unique) })
	return list
}

// oldestRecord is the request that has waited longest at a takeover.
type oldestRecord struct{ request, takeovers uint64 }

// CountTakeover returns through how many takeovers the oldest of the unanswered requests has waited, with this one.
// Those that wait for a lock do not count.
func (s *Store) CountTakeover(unanswered []*Request) uint64 {
	i := slices.IndexFunc(unanswered, func(q *Request) bool { return q.Header().Opcode != abi.OpSetLkw })
	if i < 0 {
		return 0
	}
	r := s.oldest.Only()
	if request := unanswered[i].Header().Unique; r.request != request {
		r.takeovers, r.request = 0, request
	}
	r.takeovers++
	return r.takeovers
}

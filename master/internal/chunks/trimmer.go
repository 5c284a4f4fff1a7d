package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trimmer frees the bytes that truncations have cut off chunks, and that no writer comes to trim. No quota counts them.
//
// It learns of such chunks from the effects of entries. The changelog does not say which copies are trimmed: whenever a
// chunkserver has reported its copies, a scan sends it all that may need it. For one that does not, the chunkserver
// looks at a record in memory.
type trimmer struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas

	queue  []chunk.ID // for all chunkservers that have them
	queued map[chunk.ID]bool
	left   int       // of queue, for this round
	next   time.Time // when the next round begins

	scanned map[chunk.Server]bool // by the scan that is under way
	at      uint32                // where that goes on

	unsent  map[chunk.Server][]wire.Cut
	working map[chunk.Server]bool // it has an order

	// See mayTrim.
	converter   *Converter
	numberedAt  map[chunk.ID]uint32 // the bytes that counted then, of chunks with a new number that may be marked again
	renumbering int
}

const (
	trimEvery  = time.Second  // between two rounds: a writer that comes at once saves the order
	trimEffort = 4 * ScanStep // slots or files that one tick looks at: a scan of 100 million chunks takes ten minutes
	trimBatch  = 1024         // copies in one order. Each that has dead bytes takes a flush
	trimUnsent = 1 << 16      // copies that wait for one chunkserver; beyond that another scan finds them
)

func newTrimmer(t *term, servers *Servers, orders *orders, replicas *Replicas) *trimmer {
	return &trimmer{
		term: t, servers: servers, orders: orders, replicas: replicas, queued: map[chunk.ID]bool{},
		scanned: map[chunk.Server]bool{}, unsent: map[chunk.Server][]wire.Cut{}, working: map[chunk.Server]bool{},
		numberedAt: map[chunk.ID]uint32{},
	}
}

// applied takes in the effects of an entry. Among the chunks whose goal may have changed are those that have lost a file.
func (t *trimmer) applied(e *state.Effects) {
	for _, k := range e.Freed {
		delete(t.numberedAt, k.ID)
	}
	t.add(e.Cut...)
	t.add(e.Goal...)
}

// add has the next round look at those of some chunks that are cut.
func (t *trimmer) add(ids ...chunk.ID) {
	for _, id := range ids {
		if state.IsCut(t.host.State(), id) && !t.queued[id] {
			t.queue, t.queued[id] = append(t.queue, id), true
		}
	}
}

// counted returns how many bytes of a chunk are worth copying.
func (t *trimmer) counted(id chunk.ID) uint32 {
	bytes, _ := state.CountedBytes(t.host.State(), id)
	if t.staleReaders() || t.needsNumber(id, bytes) {
		return chunk.Size
	}
	return bytes
}

func (t *term) staleReaders() bool { return t.cfg.StaleReaders != nil && t.cfg.StaleReaders() }

func (t *trimmer) tick() {
	if t.replicas.counting || !t.replicas.warm || t.staleReaders() {
		return
	}
	if now := t.host.Now(); t.left == 0 && !now.Before(t.next) {
		t.left, t.next = len(t.queue), now.Add(trimEvery)
	}
	for effort := 0; t.left > 0 && effort < trimEffort; t.left-- {
		id := t.queue[0]
		t.queue = t.queue[1:]
		delete(t.queued, id)
		effort += t.look(id, nil)
	}
	t.scan()
	for _, server := range slices.Sorted(maps.Keys(t.unsent)) {
		t.send(server)
	}
}

// scan takes the scan a step further, or begins one for the chunkservers that have reported since the last one began.
func (t *trimmer) scan() {
	if t.at == 0 {
		clear(t.scanned)
		for id, s := range t.servers.byID {
			if s.ready() && !s.trimmed {
				s.trimmed, t.scanned[id] = true, true
			}
		}
	}
	const stride = 64 // slots after which it can stop
	for effort := 0; len(t.scanned) > 0 && effort < trimEffort; effort += stride {
		t.at = state.CutFrom(t.host.State(), t.at, stride, func(id chunk.ID) { effort += t.look(id, t.scanned) })
		if t.at == 0 {
			return
		}
	}
}

// lookEffort is what the look at a chunk's copies counts as, beside its files.
const lookEffort = 4

// look notes the orders for the copies of a chunk on some chunkservers, or with nil on all, and returns its effort.
// A lease, or a snapshot that is being made, may end without an effect: such a chunk is looked at again.
func (t *trimmer) look(id chunk.ID, only map[chunk.Server]bool) (effort int) {
	st := t.host.State()
	k, ok := st.Chunk(id)
	if _, copying := st.Copying(); !ok || k.Lease != 0 || k.Shared && copying {
		t.add(id)
		return lookEffort
	}
	bytes, files := state.CountedBytes(st, id)
	if bytes == chunk.Size || !t.mayTrim(&k, bytes) {
		return lookEffort + files
	}
	for _, server := range t.replicas.likely(id) {
		switch s := t.servers.byID[server]; {
		case only != nil && !only[server], !s.connected() || !s.conn.Features().Has(wire.Trims):
		case len(t.unsent[server]) >= trimUnsent:
			s.trimmed = false
		default:
			t.unsent[server] = append(t.unsent[server], wire.Cut{Chunk: id, Version: k.Version, Off: bytes})
		}
	}
	return lookEffort + files
}

// send gives a chunkserver its next order, unless it has one.
func (t *trimmer) send(server chunk.Server) {
	list := t.unsent[server]
	if t.working[server] || len(list) == 0 {
		return
	}
	m := &wire.TrimMany{Epoch: t.host.Epoch(), Copies: slices.Clip(list[:min(len(list), trimBatch)])}
	if t.unsent[server] = list[len(m.Copies):]; len(m.Copies) == len(list) {
		delete(t.unsent, server)
	}
	t.working[server] = true
	reply := new(wire.ReplicateManyReply)
	t.orders.send(server, t.cfg.OrderLimit, m, reply, func(err error) {
		if delete(t.working, server); err == nil {
			t.retry(m.Copies, reply.Codes)
			t.send(server)
			return
		}
		delete(t.unsent, server)
		t.log.Warn("order failed", "order", "trim", "server", server, "chunks", len(m.Copies), "err", err)
		t.host.After(copyRetry, func() {
			if s := t.servers.byID[server]; s != nil {
				s.trimmed = false
			}
		})
	})
}

// retry has those chunks of an order looked at again later whose copies were not trimmed.
func (t *trimmer) retry(copies []wire.Cut, codes []status.Code) {
	var ids []chunk.ID
	for i := range min(len(copies), len(codes)) {
		if codes[i] != status.OK {
			ids = append(ids, copies[i].Chunk)
		}
	}
	if len(ids) > 0 {
		t.host.After(copyRetry, func() { t.add(ids...) })
	}
}

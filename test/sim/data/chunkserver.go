package data

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// serverHost is a host with a chunkserver and one disk.
type serverHost struct {
	*host
	id   chunk.Server
	disk *sim.Disk
	ssd  ssd
	run  *server // nil: the process is dead

	stalled bool                       // the disk
	ballast bool                       // something else takes up half of the disk
	left    map[chunk.ID]chunk.Version // what the store had when the last process ended
	deleted int                        // replicas, by orders
	waits   int                        // of its stores for the disk

	// As the operator wants it.
	labels  class.Labels
	rack    string
	drain   demands // since its drain began; nil: it has none
	removed bool    // for good
}

// server is one process of a chunkserver: the rules of package replica on the real store. It stands in for the
// goroutines, locks and connections of package chunkd; what waits there waits in a fiber here.
type server struct {
	*process
	h       *serverHost
	store   *segment.Manual
	moving  bool // the disk
	fence   replica.Fence
	peers   map[peerKey]*peer
	agents  []*agent
	cluster string
	mark    chunk.Mark
	leader  *link.Conn // the last one on which a master has said that it leads
	audited *link.Conn // the last one on which the doubted copies were shown
	held    []func()   // what waits for a disk that stalls

	draining bool                      // its disk
	floors   map[auth.PublicKey]uint32 // of wire.Revocations; nil: none has come
	voided   replica.Voided
	broken   map[chunk.ID]bool // damaged replicas that were not replaced yet
	direct   map[chunk.ID]bool // written past the log: see segment.Write.Direct
}

const hopTimeout = 300 * seed.Ms

func (w *world) newServer(n int) *serverHost {
	return &serverHost{
		host: w.newHost(fmt.Sprint("chunkserver ", n)), id: chunk.Server(100 + n),
		disk: sim.New(sim.Config{Seed: w.Rng.Uint64(), Mode: sim.Manual, Grain: 4096}),
	}
}

// start begins the process.
func (h *serverHost) start() {
	w := h.w
	if !h.power || h.run != nil || h.removed {
		return
	}
	s := &server{
		process: h.newProcess(wire.RoleChunkd), h: h,
		peers: map[peerKey]*peer{}, broken: map[chunk.ID]bool{}, direct: map[chunk.ID]bool{},
	}
	h.lookForLog()
	s.store = h.openStore()
	s.cluster = s.store.Identity().Cluster
	s.accept = func(wire.Role) link.Handler { return link.HandlerFunc(s.serve) }
	h.run = s
	w.Notef("%s starts with %d chunks", h, s.store.Space().Chunks)
	for _, m := range w.masters {
		a := &agent{s: s, addr: m.addr()}
		s.agents = append(s.agents, a)
		s.Go(a.run)
	}
	s.useSSD()
	s.Go(s.audit)
	s.After(w.Between(0, 300*seed.Ms), s.keep)
}

func (h *serverHost) openStore() *segment.Manual {
	w, d := h.w, h.disk
	store, err := segment.OpenManual(segment.Config{
		Disk: d, SegmentSize: 512 << 10, ContainerSegments: 8, Limit: cmp.Or(w.plan.room, 256<<20), Metrics: set,
		Log:        w.Log.With("host", h.name),
		IndexCache: int64(h.id%2) * 64, // every other one keeps hardly a map in memory
		Create:     &segment.Identity{Disk: uint64(h.id), Server: h.id},
	}, func() bool { h.waits++; return d.Step() })
	if err != nil {
		w.Failf("%s: open the store: %v", h, err)
	}
	return store
}

// end ends the process. What was given to the disk gets there.
func (h *serverHost) end(survives sim.Chooser) {
	if s := h.run; s != nil {
		h.remember(s.store)
		h.run = nil
		s.kill()
	}
	h.disk = h.disk.Crash(survives)
}

func (h *serverHost) cutPower() {
	h.power = false
	h.end(sim.Random(h.w.Rng.Uint64()))
	if h.w.operator != nil { // only what has survived counts as a copy
		h.remember(h.openStore())
		h.disk = h.disk.Crash(sim.Newest)
	}
}

func (h *serverHost) powerOn() {
	h.power = true
	h.start()
}

// keep does the store's own work.
func (s *server) keep() {
	s.After(s.w.Between(100*seed.Ms, 400*seed.Ms), s.keep)
	for i := 0; i < 4 && s.store.Keep(); i++ {
	}
	s.kick()
	s.watch()
}

// kick lets the disk end one operation after the other.
func (s *server) kick() {
	if s.moving {
		return
	}
	s.moving = true
	s.w.After(s.w.Rare(80*seed.Us)+s.w.Between(0, s.w.plan.disk), func() {
		s.moving = false
		if !s.Dead() && s.h.disk.Step() {
			s.kick()
		}
	})
}

// serve takes what mounts and other chunkservers ask.
func (s *server) serve(_ *link.Conn, r *link.Request) {
	if r.Kind == wire.KindRead { // the model of a reader does not hedge
		s.dispatch(r)
		return
	}
	s.whenDiskMoves(func() { s.dispatch(r) })
}

func (s *server) dispatch(r *link.Request) {
	switch r.Kind {
	case wire.KindWrite:
		s.write(r)
	case wire.KindRead:
		s.read(r)
	case wire.KindSync, wire.KindSignedSync:
		s.sync(r)
	case wire.KindMap:
		s.mapRanges(r)
	case wire.KindAskOrigins:
		s.origins(r)
	case wire.KindCommon:
		s.common(r)
	default:
		r.Fail(status.Errorf(status.Unsupported, "request of kind %#x at a chunkserver", uint16(r.Kind)))
	}
	s.kick()
}

// findAt describes a replica whose version must be in lo..hi.
func (s *server) findAt(id chunk.ID, lo, hi chunk.Version) (replica.Info, error) {
	_, info, err := s.Find(id)
	if err != nil {
		return info, err
	}
	return info, cmp.Or(replica.CheckVersion(id, info.Version, lo, hi), replica.CheckTrusted(id, info))
}

// read answers a Read after a while, of which the bytes may be from any moment.
func (s *server) read(r *link.Request) {
	var m wire.Read
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		err = replica.CheckRead(&m)
	}
	if err == nil {
		err = s.mayRead(r.Conn(), &m)
	}
	if err == nil {
		_, err = s.findAt(m.Chunk, m.Min, m.Version)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	s.After(s.w.Rare(100*seed.Us), func() {
		if !m.Sparse {
			s.answerRead(r, &m, wire.Range{Off: m.Off, Len: m.Len}, nil)
			return
		}
		var span wire.Range
		filled, err := s.filled(m.Chunk, m.Min, m.Version, m.Off, m.Len)
		if err == nil {
			span, err = replica.SparseSpan(filled)
		}
		switch {
		case err != nil:
			r.Fail(err)
		case span.Len == 0:
			r.Reply(&wire.ReadReply{}, nil, nil)
		default: // writes may come between the map and the bytes
			s.After(s.w.Rare(100*seed.Us), func() { s.answerRead(r, &m, span, filled) })
		}
	})
}

func (s *server) answerRead(r *link.Request, m *wire.Read, span wire.Range, filled []wire.Range) {
	buf := buffer.Get(int(span.Len))
	defer buffer.Put(buf) // the reply is on its way at once
	sums, err := s.store.Read(m.Chunk, m.Min, m.Version, span.Off, buf, nil)
	if err != nil {
		if status.CodeOf(err) == status.Corrupt && !errors.Is(err, segment.ErrLost) {
			s.damaged(m.Chunk)
		}
		r.Fail(err)
		return
	}
	r.Reply(&wire.ReadReply{Sums: sums, Filled: filled}, buf, nil)
}

func (s *server) mapRanges(r *link.Request) {
	var m wire.Map
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		err = s.mayRead(r.Conn(), &wire.Read{Chunk: m.Chunk, Min: m.Min, Version: m.Version, Token: m.Token})
	}
	var info replica.Info
	if err == nil {
		info, err = s.findAt(m.Chunk, m.Min, m.Version)
	}
	var ranges []segment.Range
	if err == nil {
		ranges, err = s.store.Map(m.Chunk)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	reply := wire.MapReply{Version: info.Version}
	for _, g := range ranges {
		reply.Ranges = append(reply.Ranges, wire.Range{Off: g.Off, Len: g.Len})
	}
	r.Reply(&reply, nil, nil)
}

// sync answers when what was accepted of the chunks so far is on disk.
func (s *server) sync(r *link.Request) {
	ids, err := s.syncedChunks(r)
	for _, id := range ids {
		if err == nil {
			_, _, err = s.Find(id)
		}
	}
	if err != nil {
		r.Fail(err)
		return
	}
	s.After(s.w.Rare(50*seed.Us), func() { // it waits in a lane
		waits := s.h.waits
		if err := s.store.Sync(ids); err != nil {
			r.Fail(err)
			return
		}
		if slices.ContainsFunc(ids, func(id chunk.ID) bool { return s.direct[id] }) {
			_ = s.flushed(nil)
		}
		s.w.markIf(s.h.waits > waits, syncWaited)
		r.Reply(nil, nil, nil)
	})
}

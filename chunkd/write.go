package chunkd

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// writing is one Write under way.
type writing struct {
	s     *Server
	r     *link.Request
	m     wire.Write
	pass  pass
	note  [replica.NoteSize]byte
	begin time.Time
	disk  *disk
	size  int  // bytes of data
	here  bool // it is answered on the read goroutine

	encrypt link.Encryption // of the next hop: what has come encrypted goes on so

	part     bool // it may be for a part of a stripe
	mayDefer bool // to the backlog, rather than wait for the disk on the read goroutine

	answers atomic.Int32 // of store and next server, still missing
	data    atomic.Int32 // users of the data: store, next server
	refs    atomic.Int32 // users of this struct: store, next server, whoever answers

	err error // the store's

	back func() // lentBack, made once
	lent bool   // the store has its data on loan

	hopSeen atomic.Bool // the next server has answered or is given up
	hopTime *time.Timer
	hop     wire.WriteReply // what it, or one behind it, failed with
}

var writings = sync.Pool{New: func() any { return new(writing) }}

// reset makes w a new one.
func (w *writing) reset() {
	sums, back := w.m.Sums, w.back
	*w = writing{back: back}
	w.m.Sums = sums[:0]
}

// write takes a Write on the read goroutine. Forwarding comes first: the next
// server works while this one does.
func (s *Server) write(r *link.Request) {
	more := r.Followed()
	w := writings.Get().(*writing)
	if w.back == nil {
		w.back = w.lentBack
	}
	w.s, w.r, w.begin, w.size = s, r, time.Now(), len(r.Data)
	if err := w.decode(); err != nil {
		s.met.failed(r.Conn(), err)
		r.Fail(err)
		r.Free()
		s.leave()
		w.reset()
		writings.Put(w)
		return
	}
	chained := len(w.m.Chain) > 0
	w.answers.Store(1)
	w.data.Store(1)
	w.refs.Store(2)
	if chained {
		w.answers.Store(2)
		w.data.Store(2)
		w.refs.Store(3)
		w.forward()
	}
	held := false
	if a := s.throttle.of(r.Conn(), true); a != nil {
		var answered chan struct{}
		if answered, held = w.holdAnswer(a); answered != nil {
			more = false
			defer s.readNoFurther(r.Conn(), answered)
		}
	}
	if waits := w.size >= backlogFrom && !w.hasRoom(); (waits || s.backlog.some.Load()) &&
		s.backlog.add(w.m.Chunk, w.size, waits, w.keepLater) {
		return
	}
	w.mayDefer = true
	w.keep(more, !chained && !held)
}

// hasRoom reports whether the chunk's disk would take a large write at once.
func (w *writing) hasRoom() bool {
	if w.m.Background {
		return false
	}
	d, _, err := w.s.shelf.find(w.m.Chunk)
	return err == nil && d.store.HasRoom()
}

// keepLater is keep on a goroutine of the backlog. At a hard disk mounts take turns, however many chunks each writes.
func (w *writing) keepLater() {
	d, _, err := w.s.shelf.find(w.m.Chunk)
	if err == nil && w.m.Background {
		segment.Repair{Store: d.store}.Yield()
	}
	if err != nil || d.medium != engine.HDD || w.size < backlogFrom {
		w.keep(false, false)
		return
	}
	kept := make(chan struct{})
	d.writes.runFor(flow{session: w.m.Session}, false, func() {
		w.keep(false, false)
		close(kept)
	})
	<-kept
}

// keep has the store take the write. more: see store. here: the answer may be given on the read goroutine, which calls.
func (w *writing) keep(more, here bool) {
	t, err := w.store(more)
	if err == errUncached {
		if w.mayDefer = false; !w.s.backlog.add(w.m.Chunk, w.size, true, w.keepLater) {
			w.keep(more, here)
		}
		return
	}
	if !w.lent {
		w.dropData() // the store has taken it over
	}
	if err == nil && w.m.Sync {
		// Called back by the engine, which has time for a system call only when nobody else waits for it.
		w.r.Lazy = more || w.s.met.queue.Load() > 1
		then := t.Then
		if more {
			then = t.ThenAfterPush
		}
		then(func(err error) {
			w.stored(w.disk.check(err))
			w.drop()
		})
		return
	}
	w.here = here
	w.stored(err)
	w.drop()
}

// decode reads the message and refuses what cannot be right.
func (w *writing) decode() error {
	m := &w.m
	if err := w.r.Decode(m); err != nil {
		return err
	}
	if err := replica.CheckWrite(m, len(w.r.Data)); err != nil {
		return err
	}
	w.part = m.Part || m.Version == wire.PartVersion && !w.r.Conn().Has(wire.Release6)
	p := &w.pass
	err := w.s.tokens.open(p, w.r.Conn(), m.Token, m.Chunk)
	if err == nil && p.bound {
		err = cmp.Or(replica.ConfineWrite(&p.Token, &p.to, w.s.ID(), m), w.s.tokens.stillWrites(p))
	}
	if err != nil {
		return err
	}
	if p.to.Encrypt {
		w.encrypt = link.EncryptAll
	} else if w.r.Conn().Encrypted() {
		w.encrypt = link.EncryptRemote
	}
	return replica.AdmitWrite(w.s.fence, &p.Token, m)
}

// errUncached says that the store would have to read before it takes a write.
var errUncached = errors.New("the chunk's map is not cached")

// store hands the write to the disk that has the chunk or is to have it. more: it may wait there for those that follow.
func (w *writing) store(more bool) (segment.Ticket, error) {
	m, s := &w.m, w.s
	sh := s.fence.of(m.Chunk)
	if err := sh.hold(m.Chunk, m.Version); err != nil {
		return segment.Ticket{}, err
	}
	defer sh.release(m.Chunk)
	if err := s.tokens.stillWrites(&w.pass); err != nil { // it may have waited in the backlog
		return segment.Ticket{}, err
	}
	disks := s.shelf.lookup.Load()
	d, info, err := s.shelf.find(m.Chunk)
	change, err := replica.PlanWrite(m, info.Version, err)
	if change == replica.Created {
		if err = s.shelf.mayMake(m.Chunk, m.Version); err == nil {
			c := choice{among: m.Disks, strict: m.Strict, small: m.Off == 0 && m.Len < smallChunk}
			d, err = s.shelf.admit(c, s.reserved.reservedOn(m.Chunk))
		}
		if err == nil {
			defer d.admission.leave()
		}
	}
	if err == nil {
		err = change.CheckEpoch(s.fence, m)
	}
	if err != nil {
		return segment.Ticket{}, err
	}
	if w.mayDefer && change != replica.Created && !d.store.Cached(m.Chunk) {
		return segment.Ticket{}, errUncached
	}
	w.disk = d
	o := segment.Write{
		Chunk: m.Chunk, Version: m.Version, What: m.What, Create: m.Create, Off: m.Off, Len: m.Len, Data: w.r.Data, Sums: m.Sums, More: more,
		Open: true, Direct: w.part,
		Reclaim: m.Reclaim, Background: m.Background,
	}
	if m.Note != nil {
		w.note = replica.EncodeNote(m.Note)
		o.Beside = segment.Beside{Chunk: replica.NoteOf(m.Chunk), Data: w.note[:]}
	}
	if w.r.Room != nil {
		w.lent, o.Room, o.Done = true, w.r.Room, w.back
		w.refs.Add(1)
	}
	t, err := d.store.Write(o)
	if err == nil && m.What == wire.WriteData {
		s.reserved.written(m.Chunk, m.Off, m.Len)
	}
	if err == nil && m.Note != nil {
		d.notes.met(m.Chunk)
	}
	if err == nil && change != replica.Unchanged {
		s.changed(disks, change, m.Chunk)
	}
	return t, d.check(err)
}

// forward sends the write to the next server of the chain.
func (w *writing) forward() {
	next, fwd := replica.NextHop(&w.m)
	sent := time.Now()
	w.hopTime = time.AfterFunc(w.s.cfg.HopTimeout, func() {
		w.answered(next.Server, wire.WriteReply{}, status.Errorf(status.Timeout, "%s has not answered for %v", next.Addr, w.s.cfg.HopTimeout))
	})
	lane := int(uint64(fwd.Chunk) % uint64(w.s.cfg.Lanes))
	p := w.s.peers.get(peerKey{Replica: next, rest: len(fwd.Chain), lane: lane, encrypt: w.encrypt})
	p.do(len(w.r.Data), func(c *link.Conn, err error) {
		if err == nil && wire.IsBound(fwd.Token) && !c.Has(wire.Credentials) {
			err = status.Errorf(status.Unsupported, "%s is of a version without credentials", next.Addr)
		}
		if err != nil {
			w.answered(next.Server, wire.WriteReply{}, err)
			w.dropData()
			w.drop()
			return
		}
		c.Start(&fwd, w.r.Data, func(r *link.Reply) {
			var m wire.WriteReply
			err := r.Decode(&m)
			r.Free()
			if err == nil {
				since(w.s.met.forward, sent)
			}
			w.dropData()
			w.answered(next.Server, m, err)
			w.drop()
		})
	})
}

// answered notes the first answer of the next server, or that there is none.
func (w *writing) answered(next chunk.Server, m wire.WriteReply, err error) {
	if w.hopSeen.Swap(true) {
		return
	}
	w.hop = m
	if err != nil {
		w.hop = replica.HopFailure(next, err)
	}
	switch status.CodeOf(err) {
	case status.OK:
	case status.OldEpoch, status.BadToken, status.LockedOut: // the writer needs another token: no server has failed
	default:
		w.s.met.hopFailures.Inc()
		w.s.doubt(w.m.Chain[0], err)
		w.s.log.Warn("next server of a chain failed", "server", next, "chunk", w.m.Chunk, "err", err)
	}
	w.step()
}

// stored notes the store's answer.
func (w *writing) stored(err error) {
	w.err = err
	w.step()
}

// step replies when both answers are there.
func (w *writing) step() {
	if w.answers.Add(-1) > 0 {
		return
	}
	met := w.s.met
	if w.err != nil {
		met.failed(w.r.Conn(), w.err)
		w.r.Fail(w.err)
	} else {
		met.writes.Add(1)
		met.writeBytes.Add(w.size)
		if w.m.Sync {
			since(met.writeSync, w.begin)
		} else {
			since(met.write, w.begin)
		}
		if w.here {
			w.r.ReplySoon(&w.hop)
		} else {
			w.r.Reply(&w.hop, nil, nil)
		}
	}
	w.s.leave()
	w.drop()
}

// lentBack is called by the store when it does not need the data any more.
func (w *writing) lentBack() {
	w.dropData()
	w.drop()
}

// dropData gives the data back when nobody reads it any more.
func (w *writing) dropData() {
	if w.data.Add(-1) == 0 {
		w.r.Free()
	}
}

// drop ends one use of w.
func (w *writing) drop() {
	if w.refs.Add(-1) > 0 {
		return
	}
	if w.hopTime != nil {
		w.hopTime.Stop()
		return // the timer may have begun to run and look at w: not to be used again
	}
	w.reset()
	writings.Put(w)
}

package chunkd

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

const (
	probeWait = 500 * time.Millisecond // for which the answer to a Probe waits for a timed write
	// quickFor is how long all timed writes must have been quick before a disk that a mount found slow is trusted again.
	quickFor = 15 * time.Second
	// guestProbeChunks is how many chunks of a guest's Probe count.
	guestProbeChunks = 256
	// probeChunk is what a timed write makes and removes. As the note of no chunk it is swept up after a crash.
	probeChunk chunk.ID = replica.NoteBit
)

// timedWrite is a durable write to a disk, for the sake of how long it takes.
type timedWrite struct {
	began time.Time
	took  time.Duration // valid when done is closed
	done  chan struct{}
}

// result says how long it has taken, so far unless it has ended.
func (w *timedWrite) result() (took time.Duration, ended bool) {
	select {
	case <-w.done:
		return w.took, true
	default:
		return time.Since(w.began), false
	}
}

// diskProbe has the timed writes of one disk, and what mounts have found by them.
type diskProbe struct {
	mu    sync.Mutex
	last  *timedWrite
	why   string        // it is slow; "": it is not
	limit time.Duration // a write that takes so long is slow
	slow  time.Time     // when one last was
}

// timeWrite begins a timed write, or returns the one that is under way.
func (d *disk) timeWrite() *timedWrite {
	p := &d.timing
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last != nil {
		if _, ended := p.last.result(); !ended {
			return p.last
		}
	}
	w := &timedWrite{began: time.Now(), done: make(chan struct{})}
	p.last = w
	go func() {
		defer close(w.done)
		if took, ok := d.latestOps(w.began); ok {
			w.took = took
			return
		}
		before := d.store.Work(w.began)
		_, err := d.store.Write(segment.Write{Chunk: probeChunk, Version: 1, What: segment.WriteZero, Create: true, Len: 1, More: true})
		if err == nil {
			err = d.store.Delete([]chunk.ID{probeChunk})
		}
		_ = d.check(err) // a disk that refuses at once is not slow
		took, after := time.Since(w.began), d.store.Work(w.began)
		w.took = max(took, d.store.Oldest()) // a bad spot holds up others, not this one
		ops, bytes := completed(&after)
		opsBefore, bytesBefore := completed(&before)
		p.timed(w.took, health.Busy(ops-opsBefore, bytes-bytesBefore, took))
	}()
	return w
}

// latestOps is how long the operations of a hard disk have taken in the last second or two, if there were any. They say
// as much as a timed write, which would cost a stream three seeks. A disk that is held for slow gets its timed writes.
func (d *disk) latestOps(now time.Time) (took time.Duration, ok bool) {
	if _, slow := d.slow(); slow || d.store.Medium() != engine.HDD {
		return 0, false
	}
	w := d.store.Work(now.Add(-time.Second))
	took = max(w.Reads.Longest, w.Writes.Longest, w.Syncs.Longest)
	return max(took, d.store.Oldest()), took > 0
}

func completed(w *segment.Work) (ops, bytes uint64) {
	return w.Reads.Count + w.Writes.Count + w.Syncs.Count, w.Reads.Bytes + w.Writes.Bytes
}

// timed takes the result of a timed write; busy: the disk did enough meanwhile to explain it.
func (p *diskProbe) timed(took time.Duration, busy bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.why == "":
	case took >= p.limit && !busy:
		p.slow = time.Now()
	case time.Since(p.slow) > quickFor:
		p.why = ""
	}
}

// wasSlow reports whether the last timed write bears out a mount that calls the disk slow.
func (p *diskProbe) wasSlow() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		return false
	}
	took, _ := p.last.result()
	return took >= health.SlowAfter(0)
}

// blame takes a mount's word that the disk is slow, and says whether that is news.
func (p *diskProbe) blame(took, usual time.Duration) (why string, news bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	news = p.why == ""
	p.why = fmt.Sprintf("a durable write took %v, and %v on other chunkservers", took.Round(time.Millisecond), usual.Round(10*time.Microsecond))
	p.limit, p.slow = health.SlowAfter(usual), time.Now()
	return p.why, news
}

// slow says whether the disk is best left alone, by its store's judgement or by a mount's.
func (d *disk) slow() (why string, slow bool) {
	if why, slow := d.store.Slow(); slow {
		return why, true
	}
	d.timing.mu.Lock()
	defer d.timing.mu.Unlock()
	return d.timing.why, d.timing.why != ""
}

// answerProbe answers wire.Probe.
func (s *Server) answerProbe(r *link.Request) {
	var m wire.Probe
	err := r.Decode(&m)
	r.Free()
	var echo []byte
	if err == nil {
		echo, err = health.Echo(&m)
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	if confined(r.Conn()) {
		m.Chunks = m.Chunks[:min(len(m.Chunks), guestProbeChunks)]
	}
	go func() {
		began, disks := time.Now(), s.shelf.disksOf(m.Chunks)
		writes := make([]*timedWrite, len(disks))
		for i, d := range disks {
			writes[i] = d.timeWrite()
		}
		var reply wire.ProbeReply
		for i, d := range disks {
			select {
			case <-writes[i].done:
			case <-time.After(time.Until(writes[i].began.Add(probeWait))):
			}
			took, ended := writes[i].result()
			k, work := wire.DiskProbe{ID: d.id, Took: uint64(took), Done: ended}, d.store.Work(began)
			k.Ops, k.Bytes = completed(&work)
			_, k.Slow = d.slow()
			reply.Disks = append(reply.Disks, k)
		}
		reply.Held, reply.Traffic = uint64(time.Since(began)), s.met.readBytes.Get()+s.met.writeBytes.Get()
		r.Reply(&reply, echo, nil)
		s.leave()
	}()
}

// disksOf lists the disks that have some chunks. The first write of one that is not here may be waiting for a disk
// that is slow or stalls, or for the one that has got the last new chunk.
func (s *shelf) disksOf(ids []chunk.ID) (list []*disk) {
	add := func(d *disk) {
		if !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	absent := false
	for _, id := range ids {
		if d, _, err := s.find(id); err == nil {
			add(d)
		} else {
			absent = true
		}
	}
	if !absent {
		return list
	}
	last := s.placer.last.Load()
	if last == nil {
		last, _ = s.roomiest() // none if all have failed
	}
	for _, d := range s.alive() {
		if _, slow := d.slow(); slow || d == last || d.store.Oldest() > probeWait {
			add(d)
		}
	}
	return list
}

// slowDisk answers wire.SlowDisk.
func (s *Server) slowDisk(r *link.Request) {
	var m wire.SlowDisk
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		s.refuse(r, err)
		return
	}
	for _, d := range s.shelf.alive() {
		if d.id != m.ID || confined(r.Conn()) && !d.timing.wasSlow() {
			continue
		}
		if why, news := d.timing.blame(time.Duration(m.Took), time.Duration(m.Usual)); news {
			s.log.Warn("a mount finds the disk slow, nothing new is placed on it", "dir", d.path, "why", why)
		}
	}
	r.Reply(nil, nil, nil)
	s.leave()
}

// watchHealth keeps probing slow disks, which would look quick as soon as they are left alone, and notices a want of
// descriptors. It never waits for a disk.
func (s *Server) watchHealth() {
	t := time.NewTicker(s.probeEvery())
	defer t.Stop()
	var fds descriptors
	for {
		select {
		case <-s.ctx.Done():
			return
		case now := <-t.C:
			for _, d := range s.shelf.alive() {
				if _, slow := d.slow(); slow {
					d.timeWrite()
				}
			}
			s.health.SetOwn(fds.check(now, s.shelf.server, s.log)...)
		}
	}
}

package chunks

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	doubtLife = 10 * time.Second // of a verdict, once no chunkserver asks for it
	peerWait  = 5 * time.Second  // for the other copies of a doubted one, when a leader has just begun
	maxStamps = 4096             // in one entry
)

// Audits finds the disks that were set back to an earlier copy of themselves, and the copies there that lack writes.
// replica.Auditor is the chunkserver's side.
//
// A disk whose stamp is below the changelog's was set back, and its doubted copies are outdated. The changelog lags by
// some seconds, so those of any other disk are compared with the other copies, when their leases are over.
type Audits struct {
	*term
	servers  *Servers
	replicas *Replicas
	comparer *comparer
	verifier *Verifier

	stamps   map[uint64]uint32 // by disk: those that this leader was shown
	unlogged []state.DiskStamp
	named    map[uint64]time.Time // when a disk was last reported as set back, or a chunkserver for its log
	doubts   map[chunk.ID]*doubt
	queue    []chunk.ID // wait for a comparison
	swept    time.Time
}

// doubt is a chunk of which chunkservers have doubted copies.
type doubt struct {
	copies []*doubtedCopy
	asked  time.Time // last
	since  time.Time // when it came up, or its writer was last preempted
	queued bool
}

type doubtedCopy struct {
	server  *server
	conn    Conn // a verdict is for one run of the chunkserver
	disk    uint64
	verdict verdict
}

type verdict uint8

const (
	undecided verdict = iota
	current
	outdated
)

func newAudits(c *comparer, v *Verifier) *Audits {
	return &Audits{
		term: c.term, servers: c.orders.servers, replicas: c.replicas, comparer: c, verifier: v,
		stamps: map[uint64]uint32{}, named: map[uint64]time.Time{}, doubts: map[chunk.ID]*doubt{},
	}
}

// Audit answers a chunkserver.
func (a *Audits) Audit(c Conn, m *wire.Audit) (*wire.AuditReply, error) {
	s, err := a.servers.sender(c)
	if err != nil {
		return nil, err
	}
	if m.LogLost {
		return a.suspects(s, m), nil
	}
	reply := &wire.AuditReply{Stamp: max(a.stamps[m.Disk], state.StampOf(a.host.State(), m.Disk))}
	behind := m.Stamp != 0 && m.Stamp < reply.Stamp
	if behind {
		a.name(s, m.Disk, fmt.Sprintf("its stamp is %d and was %d", m.Stamp, reply.Stamp))
	} else if m.Stamp > reply.Stamp {
		reply.Stamp, a.stamps[m.Disk] = m.Stamp, m.Stamp
		if a.host.MastersHave(wire.Healing) {
			a.unlogged = append(a.unlogged, state.DiskStamp{Disk: m.Disk, Stamp: m.Stamp})
		}
	}
	for _, id := range m.Doubted {
		d, k := a.enter(id, s, m.Disk)
		if behind && k.verdict == undecided && !a.needed(id, s.id) {
			a.outdate(id, k)
		}
		if k.verdict == undecided {
			a.decide(id, d)
		}
		switch k.verdict {
		case current:
			reply.Current = append(reply.Current, id)
		case outdated:
			reply.Outdated = append(reply.Outdated, id)
		}
	}
	return reply, nil
}

// enter notes that a chunkserver asks about its copy of a chunk.
func (a *Audits) enter(id chunk.ID, s *server, disk uint64) (*doubt, *doubtedCopy) {
	d := a.doubts[id]
	if d == nil {
		d = &doubt{since: a.host.Now()}
		a.doubts[id] = d
	}
	d.asked = a.host.Now()
	d.copies = slices.DeleteFunc(d.copies, func(k *doubtedCopy) bool { return k.server.conn != k.conn })
	i := slices.IndexFunc(d.copies, func(k *doubtedCopy) bool { return k.server == s && k.disk == disk })
	if i < 0 {
		i, d.copies = len(d.copies), append(d.copies, &doubtedCopy{server: s, conn: s.conn, disk: disk})
	}
	return d, d.copies[i]
}

// needed reports whether a copy is a part without which its stripe cannot be read. A part is written once, so it is
// whole unless its disk was copied just then.
func (a *Audits) needed(id chunk.ID, on chunk.Server) bool {
	t, ok := a.stripes().Of(id)
	if !ok || t.Chunk == id {
		return false
	}
	left := 0
	for _, part := range t.List() {
		if slices.ContainsFunc(a.replicas.Valid(part), func(s chunk.Server) bool { return part != id || s != on }) {
			left++
		}
	}
	return left < int(t.K)
}

// outdate takes a copy out of placement, until its chunkserver reports it with version 0.
func (a *Audits) outdate(id chunk.ID, k *doubtedCopy) {
	k.verdict = outdated
	a.replicas.plan.Lost(k.server.id, []chunk.ID{id})
}

// outdated reports whether a copy in a report was found outdated, and its chunkserver had not obeyed yet.
func (a *Audits) outdated(s *server, c placement.Copy) bool {
	d := a.doubts[c.Chunk]
	return d != nil && c.Version != 0 && slices.ContainsFunc(d.copies, func(k *doubtedCopy) bool {
		return k.verdict == outdated && k.conn == s.conn && (k.disk == c.Disk || c.Disk == 0)
	})
}

// decide comes to a verdict on the undecided copies of a chunk, or closer to it.
func (a *Audits) decide(id chunk.ID, d *doubt) {
	c, exists := a.host.State().Chunk(id)
	var asking []chunk.Server
	for _, k := range d.copies {
		if k.verdict == undecided {
			asking = append(asking, k.server.id)
		}
	}
	var others []chunk.Server // a damaged copy may lack writes, too
	for _, k := range a.replicas.plan.Copies(id) {
		if k.Up && !k.Deleting && k.State != placement.Stale && k.State != placement.Damaged && !slices.Contains(asking, k.Server) {
			others = append(others, k.Server)
		}
	}
	// A writer reads only the set of its lease, and cannot end the lease while such a read waits for the verdict.
	set := a.replicas.plan.LeaseSet(id)
	if slices.ContainsFunc(asking, func(s chunk.Server) bool { return slices.Contains(set, s) }) {
		others = slices.DeleteFunc(others, func(s chunk.Server) bool { return !slices.Contains(set, s) })
	}
	now, valid := a.host.Now(), a.replicas.Valid(id)
	peer := slices.ContainsFunc(others, func(s chunk.Server) bool { return slices.Contains(valid, s) }) // else they may be stale
	switch {
	case !exists && a.rollback.disposable(id):
		// The copy is about to be deleted. A mount may still have its location, and nothing is left to compare it with.
	case !exists || c.Reserved:
		d.trust()
	case c.Part:
		d.trust()
		a.verifier.enqueue(id)
	case !peer && len(asking) < int(c.Goal) && a.servers.Missing() && now.Sub(a.begun) < peerWait:
	case len(others) == 0 && (c.Lease != 0 || len(asking) == 1): // there is nothing to go by, and readers wait
		d.trust()
	case c.Lease == 0:
		a.compare(&c, d, slices.Concat(asking, others))
	case now.Sub(d.since) >= preemptEvery:
		d.since = now
		if a.host.RevokeWrite(c.Ino); len(set) == 0 || !peer {
			a.trustIfAlone(&c, d, asking, others)
		}
	}
}

// trustIfAlone is for a lease whose set is not known, or whose other members may have lost their copies. It trusts the
// copies of the asking chunkservers if only they were written under it, or nothing is left of the others.
func (a *Audits) trustIfAlone(c *state.ChunkInfo, d *doubt, asking, others []chunk.Server) {
	doubted, m := doubt{copies: slices.Clone(d.copies)}, &wire.PeekNote{Epoch: a.host.Epoch(), Chunk: c.ID}
	broadcast(a.comparer.orders, slices.Concat(asking, others), noteLimit, m, func(answers notes) {
		now, _ := a.host.State().Chunk(c.ID)
		written, last := true, true
		for _, k := range answers {
			if asks := slices.Contains(asking, k.Server); asks || !emptied(k) {
				written, last = written && k.Err == nil && (k.Reply.Version >= c.Version) == asks, last && asks
			}
		}
		if now.Lease == c.Lease && now.Version == c.Version && (written || last) {
			doubted.trust()
		}
	})
}

// emptied reports whether a chunkserver has no copy, or an outdated one.
func emptied(k reconcile.Answer[wire.NoteReply]) bool {
	return k.Err == nil && k.Reply.Version == 0 || status.CodeOf(k.Err) == status.NoChunk
}

func (d *doubt) trust() {
	for _, k := range d.copies {
		if k.verdict == undecided {
			k.verdict = current
		}
	}
}

// compare decides by the digests of a chunk without a lease. If too many are compared it waits for its turn.
func (a *Audits) compare(c *state.ChunkInfo, d *doubt, on []chunk.Server) {
	copies := slices.Clone(d.copies)
	judge := func(answers digests) {
		if now, _ := a.host.State().Chunk(c.ID); now.Lease == 0 { // else its grant was in flight
			a.judge(c, copies, answers)
		}
		a.resume()
	}
	if !a.comparer.start(c.ID, on, judge) && a.comparer.full() && !d.queued {
		d.queued, a.queue = true, append(a.queue, c.ID)
	}
}

// resume goes on with the chunks that have waited for a comparison to end.
func (a *Audits) resume() {
	for len(a.queue) > 0 && !a.comparer.full() {
		id := a.queue[0]
		if a.queue = a.queue[1:]; a.doubts[id] != nil {
			a.doubts[id].queued = false
			a.retry(id)
		}
	}
}

// judge gives the verdicts that follow from the digests of a chunk.
func (a *Audits) judge(c *state.ChunkInfo, doubted []*doubtedCopy, answers digests) {
	outdated, behind := reconcile.Outdated(c, answers)
	for _, k := range a.replicas.plan.Copies(c.ID) {
		if slices.Contains(behind, k.Server) {
			a.name(a.servers.byID[k.Server], k.Disk, fmt.Sprintf("its copy of chunk %v lacks writes", c.ID))
		}
	}
	for _, k := range doubted {
		switch {
		case k.verdict != undecided || k.server.conn != k.conn:
		case slices.Contains(outdated, k.server.id):
			a.outdate(c.ID, k)
		default:
			k.verdict = current
		}
	}
	for _, answer := range answers {
		if s := answer.Server; !answer.Reply.Doubted && slices.Contains(outdated, s) { // it does not ask any more
			a.replicas.plan.Damaged(s, []chunk.ID{c.ID})
			m := &wire.SetVersion{Epoch: a.host.Epoch(), Chunk: c.ID, Min: c.Version, Max: c.Version}
			a.comparer.orders.send(s, raiseLimit, m, nil, func(error) {}) // else it is replaced as a damaged one
		}
	}
}

// name reports a disk as set back, once for all that is found of it at a time.
func (a *Audits) name(s *server, disk uint64, why string) {
	if !a.isNews(disk) {
		return
	}
	e := wire.Event{Kind: wire.EventDiskSetBack, Subject: s.addr, ID: DiskID(disk), Text: why}
	if i := slices.IndexFunc(s.beat.Disks, func(d wire.Disk) bool { return d.ID == disk }); i >= 0 {
		e.Subject += ":" + s.beat.Disks[i].Path
	}
	a.log.Error("a disk has started from an earlier copy of itself", "disk", e.Subject, "server", s.id, "why", why)
	a.host.Record(e)
}

// isNews reports whether a disk or chunkserver was not named in the last minute, and notes that it is now.
func (a *Audits) isNews(id uint64) bool {
	now := a.host.Now()
	if last, ok := a.named[id]; ok && now.Sub(last) < time.Minute {
		return false
	}
	a.named[id] = now
	return true
}

// suspects answers for a disk that has lost its log. Its stamp proves nothing, and no comparison is needed: a copy that has
// lost writes is open, or has a stale version, or its lease has not ended yet. Parts are not written through the log.
func (a *Audits) suspects(s *server, m *wire.Audit) *wire.AuditReply {
	if a.isNews(uint64(s.id)) {
		a.log.Error("a chunkserver has started without the log on its SSD", "server", s.id, "addr", s.addr)
		a.host.Record(wire.Event{Kind: wire.EventServerSSDLost, Subject: s.addr, ID: s.id.String()})
	}
	reply := &wire.AuditReply{}
	for _, id := range m.Doubted {
		if c, _ := a.host.State().Chunk(id); !c.Part && !c.Reserved {
			reply.Suspects = append(reply.Suspects, wire.Suspect{Chunk: id, Min: max(c.Min, 1), Version: c.Version})
		}
	}
	if len(m.Doubted) > 0 {
		return reply
	}
	reply.Next = a.host.State().LeasesFrom(m.From, ScanStep, func(c state.ChunkInfo) {
		k := wire.Suspect{Chunk: c.ID, Min: c.Min, Version: c.Version}
		if a.mayBeMember(cmp.Or(m.Writer, s.id), c.ID) {
			k.Min = 0
		}
		if !c.Part && !c.Reserved {
			reply.Suspects = append(reply.Suspects, k)
		}
	})
	return reply
}

// mayBeMember reports whether a chunkserver may be in the set of a lease. One that is not known is an earlier leader's.
func (a *Audits) mayBeMember(server chunk.Server, id chunk.ID) bool {
	if set := a.replicas.plan.LeaseSet(id); len(set) > 0 {
		return slices.Contains(set, server)
	}
	s := a.servers.byID[server]
	return s == nil || s.absence == nil || slices.Contains(s.absence.Leases, id)
}

// await makes the request for a lease wait while its chunk is compared, and reports whether it waits. A leader that has
// just begun also waits for the other copies of a doubted one: the lease would make them stale before any comparison.
func (a *Audits) await(w Waiter, id chunk.ID) bool {
	if !a.awaitsPeers(id) {
		return a.comparer.await(w, id)
	}
	a.host.Waits().UntilDeadline(wait.For(wait.ServerBack), int64(a.begun.Add(peerWait).Sub(a.cfg.Start)), w.Retry)
	return true
}

// awaitsPeers reports whether a chunk has a doubted copy, and the others may still be on their way to a new leader.
func (a *Audits) awaitsPeers(id chunk.ID) bool {
	return a.undecided(id) && a.servers.Missing() && a.host.Now().Sub(a.begun) < peerWait
}

// undecided reports whether a chunk has copies that wait for a verdict.
func (a *Audits) undecided(id chunk.ID) bool {
	d := a.doubts[id]
	return d != nil && slices.ContainsFunc(d.copies, func(k *doubtedCopy) bool { return k.verdict == undecided })
}

// retry is decide for a chunk that may have undecided copies. The end of a lease calls it, so that they are compared
// before the writer gets the next one.
func (a *Audits) retry(id chunk.ID) {
	if a.undecided(id) {
		a.decide(id, a.doubts[id])
	}
}

// tick logs the stamps that have risen, and forgets old doubts.
func (a *Audits) tick() {
	for list := range slices.Chunk(a.unlogged, maxStamps) {
		a.host.Log(&state.StampDisks{Stamps: list}, func(state.Result, error) {})
	}
	a.unlogged = nil
	a.resume()
	if now := a.host.Now(); now.Sub(a.swept) >= doubtLife {
		a.swept = now
		a.sweep(now)
	}
}

// sweep deals with the doubts for which nobody has asked of late. A slow disk may be the reason, so a copy is still
// judged, and the verdict that it is outdated is kept until its chunkserver has listed it.
func (a *Audits) sweep(now time.Time) {
	var kept []chunk.ID
	for id, d := range a.doubts {
		if now.Sub(d.asked) < doubtLife {
			continue
		}
		d.copies = slices.DeleteFunc(d.copies, func(k *doubtedCopy) bool {
			return k.server.conn != k.conn || k.verdict == current || k.verdict == outdated && k.server.reported
		})
		if len(d.copies) == 0 {
			delete(a.doubts, id)
		} else {
			kept = append(kept, id)
		}
	}
	slices.Sort(kept)
	for _, id := range kept {
		a.retry(id)
	}
}

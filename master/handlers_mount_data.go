package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxChunks bounds the chunks of one Lease or Layout.
const maxChunks = 1024

// lease answers wire.Lease.
func (l *loop) lease(q *request, m *wire.Lease) {
	if m.Count == 0 || m.Count > maxChunks {
		l.refuse(q, status.Errorf(status.Invalid, "leases on %d chunks", m.Count))
		return
	}
	if m.Refused != "" && l.caps.Held(m.Ino, q.s.id)&inode.W != 0 {
		if locs := l.chunks.Leases.Renew(q.s.id, mountOf(q.s, q.conn), m); locs != nil {
			l.reply(q, &wire.LeaseReply{Chunks: locs, Blocks: l.attr(m.Ino).Blocks})
			return
		}
	}
	var place *chunks.Placed // nil until op is called: the request was executed before
	trimmed := chunks.Trimmed{}
	c := l.change(q, m.Once)
	c.op = func() (state.Op, error) {
		if err := l.checkW(c.s, m.Ino); err != nil {
			return nil, err
		}
		if !l.caps.MayLease(c.s.id, m.Ino, m.First, m.Count) {
			return nil, status.Errorf(status.NoLease, "inode %d: chunk %d was not acquired", m.Ino, m.First)
		}
		if err := l.chunks.Replicas.CheckMount(mountOf(c.s, nil), m.Ino, m.First, m.Count); err != nil {
			return nil, err
		}
		place = new(chunks.Placed)
		have, err := l.chunks.Leases.Prepare(waitingChange{c}, m)
		if err == nil && c.s.confined() {
			err = l.chunks.Leases.Trim(waitingChange{c}, m.Ino, m.First, m.Count, trimmed)
		}
		if err != nil {
			return nil, err
		}
		if have.Leased == m.Count {
			return nil, nil // a new token is all that is wanted
		}
		if have.All < m.Count {
			if err := l.checkMemoryFor(c.s, !m.Refusable); err != nil {
				return nil, err
			}
			if err := l.quota.CheckNewChunk(c.s.peer.Features(), m.Ino); err != nil {
				return nil, err
			}
			if c.s.heldToQuotas(l) {
				if err := l.quota.StopChunk(m.Ino); err != nil {
					return nil, err
				}
			}
		}
		for n := have.All - have.Bare; n < m.Count; n++ {
			if err := l.chunks.Placer.Next(place, c.s.id, m.Ino, m.First); err != nil {
				if err == status.NoServers && l.chunks.Servers.Await(waitingChange{c}) {
					return nil, wait.ErrWaiting
				}
				return nil, err
			}
		}
		return l.leaseOp(c.s, state.Lease{Ino: m.Ino, First: m.First, Count: m.Count}), nil
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		if res.Repeat && m.Count == 1 {
			l.chunks.Leases.Repeated(c.s.id, m.Once.Seq, m.Ino, m.First)
		}
		locs := l.leasesFor(c.s, m.Ino, m.First, m.Count, place)
		return &wire.LeaseReply{Chunks: locs, Blocks: l.attr(m.Ino).Blocks}
	})
	l.begin(c)
}

// leaseOp returns the operation that grants a session leases.
func (l *loop) leaseOp(s *session, op state.Lease) state.Op {
	if s.peer.Has(wire.ExactQuotas) && l.quota.CountsPages(op.Ino) {
		return &state.SparseLease{Lease: op}
	}
	return &op
}

// leasesFor is chunks.Leases.Granted for a session. One that has lost W while its leases were logged gets no location.
func (l *loop) leasesFor(s *session, ino inode.Ino, first, count uint32, placed *chunks.Placed) []wire.ChunkLoc {
	locs := l.chunks.Leases.Granted(s.id, mountOf(s, s.conn), ino, first, count, placed)
	if !l.caps.KeepsLeases(s.id, ino) {
		return nil
	}
	return locs
}

// leaseFail answers wire.LeaseFail.
func (l *loop) leaseFail(q *request, m *wire.LeaseFail) {
	if l.caps.Held(m.Ino, q.s.id)&inode.W == 0 {
		l.refuse(q, status.Errorf(status.NoLease, "chunk %v", m.Chunk))
		return
	}
	if q.s.confined() && !q.paced {
		q.paced = true
		if pause := q.s.access().PaceLeaseFail(); pause > 0 {
			l.waits.UntilDeadline(wait.For(wait.Never), l.nanos()+int64(pause), q.again)
			return
		}
	}
	l.chunks.Leases.Fail(q.s.id, mountOf(q.s, q.conn), m, func(locs []wire.ChunkLoc, err error) {
		l.respond(q, &wire.LeaseReply{Chunks: locs, Blocks: l.attr(m.Ino).Blocks}, err)
	})
}

// expectSmall answers wire.SmallFiles.
func (l *loop) expectSmall(q *request, m *wire.SmallFiles) {
	q.s.small.Expect(l.now, m.Expected)
	l.reply(q, &wire.Empty{})
}

// layout answers wire.Layout. It waits for nobody's rights, but for a fenced session that asks without R (tokens.go).
// When no chunk can be read now, but perhaps soon, the answer is put off.
func (l *loop) layout(q *request, m *wire.Layout) {
	l.load.CountRead()
	if _, ok := l.st.Attr(m.Ino); !ok {
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
		return
	}
	if !l.hasChunks(q, m.Ino) {
		return
	}
	if q.turn != nil || q.s.fenced() && l.caps.Others(m.Ino, q.s.id)&inode.W != 0 {
		if !l.inTurn(q, m.Ino, true) || !l.flushed(q, grants.Latest, m.Ino) {
			return
		}
		q.turn.End() // no writer is to wait for the chunkservers with it
		q.turn = nil
	}
	count := min(m.Count, maxChunks)
	if id, open := l.chunks.Recovery.Undecided(m.Ino, m.First, count); open {
		l.chunks.Recovery.Then(id, q.again)
		return
	}
	mount := mountOf(q.s, q.conn)
	if err := l.chunks.Replicas.CheckLayout(mount, m.Ino, m.First, count); err != nil {
		l.refuse(q, err)
		return
	}
	locs := l.chunks.Replicas.Locate(mount, m.Ino, m.First, count)
	readable := len(locs) == 0
	for i := range locs {
		loc, leases := &locs[i], l.chunks.Leases
		lost := loc.Index == m.First && leases.SeemsLost(loc) // the others are located only in advance
		if !q.polled && (lost || leases.MayHaveUnknownCopies(loc)) {
			q.polled = true
			leases.AwaitReports(func(all bool) {
				q.heard = all
				waitingRequest{l, q}.Retry()
			})
			return
		}
		loc.Lost = lost && q.heard
		readable = readable || chunks.PartlyReadable(loc)
	}
	if !readable && l.chunks.Servers.Await(waitingRequest{l, q}) {
		return
	}
	l.reply(q, &wire.LayoutReply{Chunks: locs})
}

// nextChunk answers wire.NextChunk.
func (l *loop) nextChunk(q *request, m *wire.NextChunk) {
	l.load.CountRead()
	if _, ok := l.st.Attr(m.Ino); !ok {
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
		return
	}
	if !l.hasChunks(q, m.Ino) {
		return
	}
	reply := &wire.NextChunkReply{Index: wire.NoChunk}
	l.st.FileChunks(m.Ino, m.From, ^m.From, func(k state.ChunkSlot) bool {
		reply.Index = k.Index
		return false
	})
	l.reply(q, reply)
}

// commit answers wire.Commit. A file on which the mount has lost W is refused by
// itself; the others go on.
func (l *loop) commit(q *request, m *wire.Commit) {
	c := l.change(q, m.Once)
	under := inode.W
	if m.Shared {
		under, c.claim.Session = inode.SharedW, conflict.Sharers
	}
	taken := make([]bool, len(m.Files))
	for i := range taken {
		// A claim after a failover does not prove that a leader has granted what an old voter could not apply.
		taken[i] = !m.Shared || l.caps.Joinable(m.Files[i].Ino) || !l.oldMasterKnown(wire.Release5)
	}
	c.touch = func() []inode.Ino {
		inos := make([]inode.Ino, 0, len(m.Files))
		for i := range m.Files {
			f := &m.Files[i]
			// Where W was missing once it counts for nothing that the mount has got it since.
			taken[i] = taken[i] && l.caps.Held(f.Ino, c.s.id)&inode.SharedW == under
			taken[i] = taken[i] && (m.Shared || l.chunks.Leases.MayEnd(c.s.id, f.Ended))
			if taken[i] {
				inos = append(inos, f.Ino)
			}
		}
		return inos
	}
	var ended []state.LeaseEnd
	c.op = func() (state.Op, error) {
		op := &state.Commit{Files: make([]state.CommitFile, 0, len(m.Files))}
		for i := range m.Files {
			if !taken[i] {
				continue
			}
			f := commitFile(&m.Files[i])
			if m.Shared {
				f = commitFile(l.sharedPart(c.s, m.Files[i]))
			}
			if filled := m.Files[i].Filled; len(filled) > 0 && l.mastersHave(wire.Holes) {
				f.Ended = appendFilled(f.Ended, filled)
			}
			ended = append(ended, l.chunks.Leases.Ending(c.s.id, f.Ended)...)
			op.Files = append(op.Files, f)
		}
		if len(op.Files) == 0 {
			return nil, nil
		}
		if m.Shared {
			return &state.SharedCommit{Commit: *op}, nil
		}
		return op, nil
	}
	if m.Shared {
		c.then = func() { l.passChunks(c.s, m, ended) }
	}
	c.done = c.finish(l, func(res state.Result) wire.Message {
		l.chunks.Leases.Ended(ended)
		if !res.Repeat {
			c.s.keepCodes(m.Once, commitCodes(taken, res.Codes))
		}
		reply := &wire.CommitReply{Codes: c.s.codes[m.Once.Seq], Attrs: make([]inode.Attr, len(m.Files))}
		if len(reply.Codes) != len(m.Files) { // none has failed, or the request is not the one that had this number
			reply.Codes = make([]uint32, len(m.Files))
		}
		for i := range m.Files {
			f := &m.Files[i]
			if reply.Attrs[i].Ino = f.Ino; c.s.access().Reaches(f.Ino) {
				reply.Attrs[i] = l.attr(f.Ino)
			}
			if f.DropW && status.Code(reply.Codes[i]) != status.NoLease {
				l.caps.Release(c.s.id, f.Ino, inode.R|inode.D)
			}
		}
		return reply
	})
	l.begin(c)
}

// sharedPart is what counts of a sharer's Commit. It revokes nothing, so it must not change what the others cache. A lease
// that it may not end is left to its recovery: a refusal would cost the mount its writes to all other chunks.
func (l *loop) sharedPart(s *session, f wire.CommitFile) *wire.CommitFile {
	f.Sets, f.Kill = 0, false
	f.Ended = l.chunks.Leases.Endable(s.id, f.Ended)
	return &f
}

// commitCodes makes the codes of a CommitReply of which files the master took
// and what became of those (nil: all went well); nil when all is well.
func commitCodes(taken []bool, done []status.Code) (codes []uint32) {
	next := 0
	for i, ok := range taken {
		code := status.NoLease
		if ok {
			code = status.OK
			if done != nil {
				code = done[next]
			}
			next++
		}
		if code != status.OK && codes == nil {
			codes = make([]uint32, len(taken))
		}
		if code != status.OK {
			codes[i] = uint32(code)
		}
	}
	return codes
}

// keepCodes notes which files of a Commit failed, for when it is sent again. The
// state remembers only that it was executed.
func (s *session) keepCodes(once wire.Once, codes []uint32) {
	for seq := range s.codes {
		if seq <= once.Done {
			delete(s.codes, seq)
		}
	}
	if codes == nil || once.Seq == 0 {
		return
	}
	if s.codes == nil {
		s.codes = make(map[uint64][]uint32)
	}
	s.codes[once.Seq] = codes
}

func commitFile(f *wire.CommitFile) state.CommitFile {
	out := state.CommitFile{
		Ino: f.Ino, Size: f.Size, Mtime: f.Mtime, Trimmed: f.Trimmed, Kill: f.Kill,
		Sets: f.Sets, Mode: f.Mode, Uid: f.Uid, Gid: f.Gid, Atime: f.Atime, Ctime: f.Ctime,
	}
	for _, e := range f.Ended {
		out.Ended = append(out.Ended, state.LeaseEnd{Index: e.Index, Chunk: e.Chunk, Version: e.Version, Written: e.Written})
	}
	return out
}

// appendFilled adds counts of pages in the form that they have in the changelog: as leases without a chunk.
func appendFilled(ended []state.LeaseEnd, filled []wire.PageCount) []state.LeaseEnd {
	for _, p := range filled {
		ended = append(ended, state.LeaseEnd{Index: p.Index, Version: chunk.Version(p.Pages)})
	}
	return ended
}

// knowsNotes answers wire.KnowsNotes, by which a mount of ff58a91 asks for what others find in PingReply.Lacking.
func (l *loop) knowsNotes(q *request, _ *wire.KnowsNotes) {
	if !l.mastersHave(wire.Notes) {
		l.refuse(q, status.Errorf(status.Unsupported, "there is a master that does not know notes"))
		return
	}
	l.reply(q, &wire.Empty{})
}

package chunks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Salvage makes files readable whose chunks have no valid copy: from older copies or, where there are none, with zeros.
// That cannot be undone, so it changes a chunk only while no chunkserver or disk is away that may have a better copy.
// It changes no file but the one that it is given: where others share a lost chunk, they keep it (salvage_shared.go).
type Salvage struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	disks    *Disks

	converter *Converter
	adopter   *Adopter
	comparer  *comparer
}

// File salvages a file, one chunk after the other. The caller has checked that the user may. With an error, done gets
// what was changed before it.
func (s *Salvage) File(ino inode.Ino, once pipeline.Request, done func(*wire.RepairReply, error)) {
	j := &salvageJob{Salvage: s, ino: ino, done: done}
	_, repeated := once.Executed(s.host.State())
	switch err := j.find(); {
	case repeated:
		j.fail(errUncounted)
	case err != nil:
		j.fail(err)
	case len(j.lost) == 0:
		j.next()
	case s.adopter.Searching():
		j.fail(status.Errorf(status.Again, "the master still searches the unknown chunks for those that files lack; nothing was changed"))
	default:
		j.begin(once)
	}
}

// errUncounted keeps a repeated request from saying that nothing was erased.
var errUncounted = status.Errorf(status.IO, "an answer of the master was lost, and chunks may have been erased or set back; "+
	"take the file as damaged, and run the command again for the rest")

// begin has the request remembered before anything is changed, with an entry that changes nothing.
func (j *salvageJob) begin(once pipeline.Request) {
	work := func() { j.orders.poll(j.next) } // a disk may have come back since the last heartbeat
	if once.Seq == 0 {
		work()
		return
	}
	once.Log(j.host, &state.Nop{}, func(_ state.Result, err error) {
		if err != nil {
			j.fail(err)
			return
		}
		work()
	})
}

// Scrub answers wire.RepairArgs.Scrub. The master knows of a bad block only if it was read since its chunkserver started.
func (s *Salvage) Scrub(ino inode.Ino, from uint32, done func(*wire.RepairReply, error)) {
	var k state.ChunkSlot
	var valid []chunk.Server
	found, reply := false, &wire.RepairReply{Scrubbed: true}
	s.host.State().FileChunks(ino, from, ^from, func(next state.ChunkSlot) bool {
		k, valid = next, s.replicas.Valid(next.ID)
		found = k.Lease == 0 && len(valid) == 1 && !s.damaged(k.ID)
		return !found
	})
	if !found {
		done(reply, nil)
		return
	}
	reply.Next = k.Index + 1
	if !s.comparer.start(k.ID, valid, func(answers digests) {
		if a := &answers[0]; a.Err == nil && a.Reply.Damaged && a.Reply.Version == k.Version {
			s.replicas.plan.Damaged(a.Server, []chunk.ID{k.ID})
		}
		done(reply, nil)
	}) {
		done(nil, status.Errorf(status.Again, "chunk %d: other checks of copies are under way", k.Index))
	}
}

// readable reports whether a chunk has a copy of its present version, even a damaged one: its intact parts can be read.
func (s *Salvage) readable(id chunk.ID) (yes bool, err error) {
	for _, k := range s.replicas.plan.Copies(id) {
		switch {
		case !k.Up:
		case k.State == placement.Valid || k.State == placement.Damaged:
			return true, nil
		case k.State == placement.Unsure:
			err = status.Errorf(status.Again, "chunkserver %v is being asked what it has", k.Server)
		}
	}
	return false, err
}

// noneAway returns an error that names the chunkservers or disks that are away and may have a copy of a chunk.
func (s *Salvage) noneAway(k *state.ChunkSlot) error {
	copies := s.replicas.plan.Copies(k.ID)
	var had, away, disks []string
	for _, known := range s.servers.expected() {
		name := fmt.Sprintf("%s (%v)", known.Addr, known.ID)
		current := func(c placement.CopyInfo) bool { return c.Server == known.ID && c.State != placement.Stale }
		switch server := s.servers.byID[known.ID]; {
		case server.connected() && slices.ContainsFunc(server.beat.Disks, awaitsLog):
			return status.Errorf(status.Busy, "chunk %d: disks of chunkserver %s wait for the logs on their SSD, and may have "+
				"a copy; bring the SSD back or, if it is lost, use 'varve disk discard-log'; nothing was changed", k.Index, name)
		case server.ready():
		case server.connected():
			return status.Errorf(status.Again, "chunk %d: chunkserver %s is still reporting its copies", k.Index, name)
		case slices.ContainsFunc(copies, current):
			had = append(had, name)
		default:
			away = append(away, name)
		}
	}
	verb := "may have"
	if len(had) > 0 {
		verb, away = "had", had
	}
	if len(away) > 0 {
		return status.Errorf(status.Busy, "chunk %d: chunkserver %s %s a copy and is not connected; start it or, if it "+
			"will never come back, use 'varve server forget'; nothing was changed", k.Index, strings.Join(away, ", "), verb)
	}
	for _, d := range s.disks.table.Away() {
		id := cmp.Or(DiskID(d.ID), "unreadable")
		disks = append(disks, fmt.Sprintf("%s on %s (%s)", d.Path, s.servers.byID[d.Server].addr, id))
	}
	if len(disks) > 0 {
		return status.Errorf(status.Busy, "chunk %d: disk %s has failed or is missing, and may have a copy; bring it back "+
			"or, if it is lost, use 'varve disk forget'; nothing was changed", k.Index, strings.Join(disks, ", "))
	}
	return nil
}

// stillLost returns an error if a chunk has a copy again, or one may be away: salvaging a large file takes time.
func (s *Salvage) stillLost(k *state.ChunkSlot) error {
	readable, err := s.whole(k)
	switch {
	case readable:
		return status.Errorf(status.Again, "chunk %d: a copy has come back", k.Index)
	case err != nil:
		return err
	}
	return s.noneAway(k)
}

// leased returns an error for a chunk with a lease that may turn out to be lost when that ends.
func (s *Salvage) leased(k *state.ChunkSlot) error {
	if s.replicas.current(k.ID) > 0 {
		return nil
	}
	if err := s.noneAway(k); err != nil || !s.replicas.onlyInvalid(k.ID) {
		return err
	}
	return status.Errorf(status.Again, "chunk %d: its lease has not ended yet", k.Index)
}

// salvageJob is the work on one file.
type salvageJob struct {
	*Salvage
	ino    inode.Ino
	lost   []state.ChunkSlot // still to be salvaged
	chunks uint64            // of the file, with the holes before the last
	reply  wire.RepairReply
	done   func(*wire.RepairReply, error)
}

func (j *salvageJob) fail(err error) { j.done(j.result(), err) }

func (j *salvageJob) result() *wire.RepairReply {
	j.reply.Unchanged = j.chunks - j.reply.Erased - j.reply.Repaired
	return &j.reply
}

// find lists the chunks that cannot be read.
func (j *salvageJob) find() (err error) {
	j.host.State().FileChunks(j.ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		j.chunks = uint64(k.Index) + 1
		if k.Lease != 0 {
			err = j.leased(&k)
			return err == nil
		}
		var readable bool
		if readable, err = j.whole(&k); !readable && err == nil {
			if j.lost = append(j.lost, k); len(j.lost) == 1 {
				err = j.noneAway(&k)
			}
		}
		return err == nil
	})
	return err
}

func (j *salvageJob) next() {
	if len(j.lost) == 0 {
		j.done(j.result(), nil)
		return
	}
	k := j.lost[0]
	if j.lost = j.lost[1:]; k.Coded {
		j.coded(&k)
		return
	}
	if j.damaged(k.ID) {
		j.keepRest(&k)
		return
	}
	j.orders.digest(k.ID, j.replicas.holders(k.ID), func(answers digests) { j.choose(&k, answers) })
}

// choose goes on with the newest of the old copies.
func (j *salvageJob) choose(k *state.ChunkSlot, answers digests) {
	for _, a := range answers {
		if a.Err != nil && status.CodeOf(a.Err) != status.NoChunk {
			j.fail(a.Err)
			return
		}
	}
	if err := j.stillLost(k); err != nil {
		j.fail(err)
		return
	}
	answers = slices.DeleteFunc(answers, func(a reconcile.Answer[wire.DigestReply]) bool {
		return a.Err != nil || a.Reply.Version == 0 && a.Reply.Length == 0 // see wire.Suspect.Min
	})
	if len(answers) == 0 && k.Coded {
		j.dropOverlay(k)
		return
	}
	if len(answers) == 0 {
		j.erase(k)
		return
	}
	best := slices.MaxFunc(answers, func(a, b reconcile.Answer[wire.DigestReply]) int {
		x, y := &a.Reply, &b.Reply
		return cmp.Or(cmp.Compare(lastVersion(x, k), lastVersion(y, k)), cmp.Compare(x.Writes, y.Writes), cmp.Compare(x.Length, y.Length))
	}).Reply
	var servers []chunk.Server
	for _, a := range answers {
		sameHoles := !k.Coded || a.Reply.Runs == best.Runs
		if a.Reply.Version == best.Version && slices.Equal(a.Reply.Blocks, best.Blocks) && sameHoles {
			servers = append(servers, a.Server)
		}
	}
	j.adopt(k, best.Version, servers)
}

// lastVersion is that of a copy before its disk lost writes. One at version 0 still counts its writes if it was current.
func lastVersion(d *wire.DigestReply, k *state.ChunkSlot) chunk.Version {
	if d.Version == 0 && d.Writes > 0 {
		return k.Version
	}
	return d.Version
}

// adopt makes old copies the valid ones.
func (j *salvageJob) adopt(k *state.ChunkSlot, old chunk.Version, servers []chunk.Server) {
	if j.shares(k) {
		j.adoptClones(k, old, servers)
		return
	}
	version := max(k.Version, old) + 1
	j.orders.raise(k.ID, servers, old, old, version, func(answers acks) {
		good := reconcile.Good(answers)
		if len(good) == 0 {
			j.fail(answers[0].Err)
			return
		}
		op := &state.Adopt{Chunk: k.ID, Version: version}
		j.submit(func(pipeline.Pending) (state.Op, error) { return op, j.stillOwn(k) }, func() {
			j.log.Warn("an older copy of a chunk counts, at a user's wish",
				"chunk", k.ID, "inode", j.ino, "version", old, "was", k.Version)
			j.replicas.plan.Settle(k.ID, good)
			j.repaired(k)
		})
	})
}

// erase removes a chunk without copies from the file.
func (j *salvageJob) erase(k *state.ChunkSlot) {
	if !j.host.MastersHave(wire.Punches) {
		j.fail(errOldMaster)
		return
	}
	j.submit(func(pipeline.Pending) (state.Op, error) {
		if err := j.stillLost(k); err != nil {
			return nil, err
		}
		return j.substitute(k, &state.Substitute{}, &state.Punch{Chunk: k.ID})
	}, func() {
		j.log.Warn("a chunk without copies reads as zeros, at a user's wish", "chunk", k.ID, "inode", j.ino, "index", k.Index)
		j.reply.Erased++
	})
}

// submit changes the file when no mount relies on what it was, and goes on with the next chunk.
func (j *salvageJob) submit(op func(pipeline.Pending) (state.Op, error), applied func()) {
	j.submitOr(j.fail, op, applied)
}

// submitOr is submit for a change that has to clean up if it fails.
func (j *salvageJob) submitOr(fail func(error), op func(pipeline.Pending) (state.Op, error), applied func()) {
	j.host.Submit(&pipeline.Change{
		Touch: func() []inode.Ino { return []inode.Ino{j.ino} },
		Op:    op,
		Done: func(res state.Result) {
			if res.Code != status.OK {
				fail(res.Code)
				return
			}
			applied()
			j.next()
		},
		Fail: fail,
	})
}

package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What is salvaged of a shared chunk becomes another chunk, of the one file that was given. The other files keep the
// lost one: their owners have not asked for older bytes or zeros, and a copy may yet come back.

func changed(k *state.ChunkSlot) error {
	return status.Errorf(status.Again, "chunk %d has changed", k.Index)
}

// shares reports whether another file, or another place of this one, has a chunk now.
func (j *salvageJob) shares(k *state.ChunkSlot) bool { return j.at(k.Index).Shared }

// stillOwn returns an error unless the file has a chunk, and has it alone.
func (j *salvageJob) stillOwn(k *state.ChunkSlot) error {
	if now := j.at(k.Index); now.ID != k.ID || now.Shared {
		return changed(k)
	}
	return nil
}

// substitute completes an entry that changes one place of the file. While a master does not know such entries, it
// returns inPlace instead, which changes the chunk for all its files: that must be this one alone.
func (j *salvageJob) substitute(k *state.ChunkSlot, op *state.Substitute, inPlace state.Op) (state.Op, error) {
	switch {
	case j.at(k.Index).ID != k.ID:
		return nil, changed(k)
	case j.host.MastersHave(wire.Substitutes):
		op.Ino, op.Index, op.Chunk, op.Version = j.ino, k.Index, k.ID, k.Version
		return j.inSnaps(op)
	case inPlace == nil || j.shares(k):
		return nil, errOldMaster
	}
	return inPlace, nil
}

// adoptClones is adopt for a shared chunk: the file gets clones of the old copies. They have a reserved number and not
// that of an alias, under which a clone must have the present bytes.
func (j *salvageJob) adoptClones(k *state.ChunkSlot, old chunk.Version, servers []chunk.Server) {
	if !j.host.MastersHave(wire.Substitutes) {
		j.fail(errOldMaster)
		return
	}
	where := &layout{whole: true}
	for _, server := range servers {
		where.targets = append(where.targets, placement.Target{Server: server})
	}
	j.converter.recoder.reservations.reserve(where, func(set *reservation, err error) {
		if err != nil {
			j.fail(err)
			return
		}
		m := &wire.Clone{Epoch: j.host.Epoch(), From: k.ID, Version: old, To: set.ids[0], ToVersion: 1}
		broadcast(j.orders, servers, cloneLimit, m, func(answers acks) { j.enterClones(k, old, set, answers) })
	})
}

// enterClones gives the file the clones that were made, or drops their number.
func (j *salvageJob) enterClones(k *state.ChunkSlot, old chunk.Version, set *reservation, answers acks) {
	reservations, good := j.converter.recoder.reservations, reconcile.Good(answers)
	fail := func(err error) {
		reservations.drop(set)
		j.fail(err)
	}
	if len(good) == 0 {
		fail(answers[0].Err)
		return
	}
	j.submitOr(fail, func(pipeline.Pending) (state.Op, error) {
		if err := j.stillLost(k); err != nil {
			return nil, err
		}
		return j.substitute(k, &state.Substitute{Copies: set.ids[0], Stripe: k.Coded}, nil)
	}, func() {
		j.log.Warn("an older copy of a chunk counts for one of its files, at a user's wish",
			"chunk", k.ID, "inode", j.ino, "version", old, "was", k.Version)
		reservations.entered(set)
		j.replicas.plan.Settle(set.ids[0], good)
		j.repaired(k)
	})
}

package chunks

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Unknown counts the chunks that a lost history has left and no file has, and deletes them at the operator's order.
type Unknown struct {
	*Adopter
	census *Census
}

// Count is cheap enough for the status.
func (u *Unknown) Count() uint64 {
	if !state.TermsOf(u.host.State()).KeepsUnknown() {
		return 0
	}
	return u.replicas.plan.Stats().Riddles
}

// Ask answers wire.AskUnknown.
func (u *Unknown) Ask(args *wire.UnknownArgs, done func(*wire.UnknownReply, error)) {
	if err := u.refusal(args); err != nil {
		done(nil, err)
		return
	}
	j := &measuring{Unknown: u, byServer: map[chunk.Server]*wire.UnknownCopies{}}
	j.done = func(reply *wire.UnknownReply, err error) {
		if err == nil {
			err = u.refusal(args)
		}
		if err != nil || !args.Remove {
			done(reply, err)
			return
		}
		u.host.Log(&state.ForgetUnknown{}, func(_ state.Result, err error) {
			if reply.Removed = err == nil; reply.Removed {
				u.log.Warn("the unknown chunks are deleted, at the operator's order", "chunks", reply.Chunks)
				u.remove(0)
			}
			done(reply, err)
		})
	}
	j.step()
}

// refusal says why the unknown chunks must stay, or cannot be told yet.
func (u *Unknown) refusal(args *wire.UnknownArgs) error {
	switch {
	case u.rollback.Behind():
		return status.Errorf(status.Busy, "the master's directory is older than the data; see 'varve status' first")
	case !u.census.Complete():
		return status.Errorf(status.Again, "chunkservers are still reporting what they have")
	case !args.Remove:
	case u.Searching() || u.search != nil:
		return status.Errorf(status.Again, "the master still searches them for the chunks that files lack")
	case u.leasedWithoutCopy(): // also with Force: these files are in no list that the operator could have read
		return status.Errorf(status.Busy, "files that were being written during the backup may need them; wait until "+
			"the sessions of the mounts that have not come back are closed, and bring back or forget absent chunkservers")
	case args.Force:
	case !u.census.allPresent():
		return status.Errorf(status.Busy, "chunkservers or disks are away, and what they have would be deleted uncounted; "+
			"bring them back or forget them, or say --force")
	case u.census.Counts().Missing > 0:
		return status.Errorf(status.Busy, "files lack chunks ('varve missing'), and the unknown ones may have their bytes; "+
			"remove or repair those files first, or say --force")
	}
	return nil
}

// leasedWithoutCopy reports whether a chunk may get a successor when its lease ends. It does not count as missing yet.
func (u *Unknown) leasedWithoutCopy() (found bool) {
	terms := state.TermsOf(u.host.State())
	u.host.State().Leases(func(c state.ChunkInfo) bool {
		found = found || terms.KeepsUnknown() && terms.BeforeLeap(c.ID) && u.replicas.absent(c.ID)
		return !found
	})
	return found
}

// remove deletes the unknown chunks, some in each turn of the loop. The next leader finds the rest as orphans.
func (u *Unknown) remove(at uint64) {
	if u.ended {
		return
	}
	unknown := u.replicas.plan.Unknown()
	at = unknown.From(at, ScanStep, func(id chunk.ID) {
		if state.TermsOf(u.host.State()).BeforeLeap(id) {
			unknown.Remove(id)
		}
	})
	if at != 0 {
		u.host.Post(func() { u.remove(at) })
	}
}

// measuring asks the chunkservers for the sizes of the unknown chunks, a step of the table at a time.
type measuring struct {
	*Unknown
	at       uint64
	chunks   uint64
	byServer map[chunk.Server]*wire.UnknownCopies
	done     func(*wire.UnknownReply, error)
}

func (j *measuring) step() {
	if j.ended {
		j.done(nil, pipeline.ErrDeposed)
		return
	}
	held := map[chunk.Server][]chunk.ID{}
	j.at = j.replicas.plan.Unknown().From(j.at, searchStep, func(id chunk.ID) {
		if j.rollback.kept(id) {
			j.chunks++
			for _, server := range j.replicas.holders(id) {
				held[server] = append(held[server], id)
			}
		}
	})
	group := j.host.Waits().Group(func() {
		if j.at == 0 {
			j.done(j.reply(), nil)
		} else if !j.host.Post(j.step) {
			j.done(nil, status.Closed)
		}
	})
	sent := group.Add()
	for _, server := range slices.Sorted(maps.Keys(held)) {
		j.measure(server, held[server], group.Add())
	}
	sent()
}

// measure adds copies to the sum of their chunkserver. Where that does not say, they count as full chunks.
func (j *measuring) measure(server chunk.Server, ids []chunk.ID, done func()) {
	if j.byServer[server] == nil {
		j.byServer[server] = &wire.UnknownCopies{Server: server.String(), Addr: j.servers.byID[server].addr}
	}
	sum, reply := j.byServer[server], new(wire.MeasureReply)
	sum.Copies += uint64(len(ids))
	j.orders.send(server, j.cfg.OrderLimit, &wire.Measure{Epoch: j.host.Epoch(), Chunks: ids}, reply, func(err error) {
		defer done()
		if err != nil {
			sum.Bytes += uint64(len(ids)) * chunk.Size
			return
		}
		for _, n := range reply.Bytes {
			sum.Bytes += uint64(n)
		}
	})
}

func (j *measuring) reply() *wire.UnknownReply {
	r := &wire.UnknownReply{Chunks: j.chunks, Servers: []wire.UnknownCopies{}}
	for _, server := range slices.Sorted(maps.Keys(j.byServer)) {
		r.Servers, r.Bytes = append(r.Servers, *j.byServer[server]), r.Bytes+j.byServer[server].Bytes
	}
	return r
}

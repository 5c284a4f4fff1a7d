package chunks

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A trim changes neither the number nor the version of a copy. But a backup of the metadata may have a snapshot that
// counts the trimmed bytes, and would read zeros after a restore. So in a cluster that has ever had a snapshot, a chunk
// that was cut first gets a new number, as by a conversion, and its origin says how much of the old one it has.
// The same holds for a chunk that all files but one have left: a backup may have a longer one of them.
// For a writer that comes sooner the renumberer does so.

// maxRenumbering bounds the chunks that are getting a new number at once.
const maxRenumbering = 256

// mayTrim reports whether a chunk of which so many bytes count may be trimmed under its number. If not, it sees to the
// rest. An overlay is left to its fold.
func (t *trimmer) mayTrim(k *state.ChunkInfo, bytes uint32) bool {
	switch {
	case !t.needsNumber(k.ID, bytes):
		return true
	case k.Coded:
	case t.renumbering >= maxRenumbering || t.converter.running[k.ID] != nil || !t.sound(k):
		t.add(k.ID)
	default:
		t.renumber(*k, bytes)
	}
	return false
}

// needsNumber reports whether the copies of a chunk must keep more than the bytes that count while it has its number.
func (t *trimmer) needsNumber(id chunk.ID, bytes uint32) bool {
	st := t.host.State()
	left := state.IsCut(st, id) && state.WasShared(st, id) && t.host.MastersHave(wire.Release6)
	if !left && !state.SnapsOf(st).MayCountCut(id) {
		return false
	}
	k, _ := st.Chunk(id)
	return t.numberedAt[id] != bytes || k.Version != wire.PartVersion
}

// sound reports whether a chunk has copies, and loses none with its number.
func (t *trimmer) sound(k *state.ChunkInfo) bool {
	valid := len(t.replicas.Valid(k.ID))
	return valid > 0 && (valid >= int(k.Goal) || !t.servers.Missing()) && !t.replicas.plan.Healing().Incomplete(k.ID)
}

// renumber has the copies of a chunk cloned, and gives the clones to all its files.
func (t *trimmer) renumber(k state.ChunkInfo, bytes uint32) {
	r, order := t.converter.recoder, &placement.Order{}
	for _, server := range t.replicas.Valid(k.ID) {
		order.Targets = append(order.Targets, placement.Target{Server: server})
	}
	t.renumbering++
	var number chunk.ID
	shared := state.WasShared(t.host.State(), k.ID) // each further clone would else cost it one of its origins
	job := t.converter.begin(k, stripe.Geometry{}, order, func(_ uint32, err error, _ chunk.Server) {
		if t.renumbering--; err != nil {
			t.host.After(copyRetry, func() { t.add(k.ID) })
		} else if shared || state.SnapsOf(t.host.State()).MayCountCut(number) {
			t.numberedAt[number] = bytes
		}
	})
	entry := job.entry
	job.entry = func(set *reservation, reply *wire.RecodeReply) (state.Op, error) {
		if _, err := entry(set, reply); err != nil {
			return nil, err
		}
		if now, _ := state.CountedBytes(t.host.State(), k.ID); now != bytes {
			return nil, errAbandoned
		}
		number = set.ids[0]
		return &state.AdoptSuccessor{Chunk: k.ID, Version: k.Version, Whole: number}, nil
	}
	r.reservations.reserve(&job.layout, func(set *reservation, err error) {
		if err != nil {
			r.fail(job, nil, err, 0)
			return
		}
		enter := func(err error) {
			if err != nil {
				r.fail(job, set, err, 0)
			} else {
				r.enter(job, set, &wire.RecodeReply{})
			}
		}
		var list []cloneOrder
		for _, to := range order.Targets {
			list = append(list, cloneOrder{server: to.Server, from: k.ID, version: k.Version, to: set.ids[0], replace: true})
		}
		r.origins.clone(list, cloneLimit, func(errs []error) {
			if err := cmp.Or(errs...); err != nil {
				enter(err)
				return
			}
			m := &wire.Recode{What: wire.RecodeCopies, From: r.source(&k), To: set.parts}
			m.From.Valid = bytes
			r.origins.converted(&k, m, bytes, enter)
		})
	})
}

package chunks

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// recoder carries out what conversions, rebuilds and salvage have in common: numbers are reserved, one chunkserver
// writes the new chunks, and one entry of the changelog makes them count. Whatever fails, the numbers are dropped.
type recoder struct {
	*term
	orders       *orders
	replicas     *Replicas
	reservations *reservations
	origins      *origins

	wrong map[chunk.ID]bool // parts that do not fit to their stripes, until they are rebuilt

	stats    CodingStats
	warned   time.Time // of a failure, last
	unwarned int       // failures since
}

// CodingStats counts the work on stripes since this master began to lead, and what is left of it.
type CodingStats struct {
	Coded   uint64 // chunks whose copies became a stripe
	Folded  uint64 // chunks whose stripe was replaced by another one
	Uncoded uint64 // chunks whose stripe became copies
	Sealed  uint64 // stripes that mounts have made
	Rebuilt uint64 // parts
	Bytes   uint64 // of the chunks that were converted, and of the parts that were rebuilt
	Failed  uint64 // attempts

	Waiting uint64 // chunks that rest, or wait for their turn
	Blocked uint64 // chunks whose stripes have no place, or that wait for Coding.Lacking
	Running uint64 // conversions
}

// recoding is one job of the recoder.
type recoding struct {
	layout
	by       chunk.Server
	about    chunk.ID // for the log
	reclaims bool     // see wire.Recode.Reclaim

	// order makes the order when the numbers are reserved.
	order func(*reservation) (*wire.Recode, error)
	// written, if it is set, is called when the new chunks are durable, and calls next when the entry may be made.
	written func(m *wire.Recode, reply *wire.RecodeReply, next func(error))
	// entry makes the entry when the new chunks are durable. It is logged at once.
	entry func(*reservation, *wire.RecodeReply) (state.Op, error)
	// touch is that of a pipeline.Change. nil: the bytes of files stay the same.
	touch func() []inode.Ino
	// done is called last, unless the term ends. failed is the target that is to blame, or 0.
	done func(err error, failed chunk.Server)
}

// errAbandoned ends a job whose chunk has changed. Nobody is to blame.
var errAbandoned = status.Errorf(status.Interrupted, "the chunk has changed meanwhile")

// warnEvery is the least time between two lines in the log about failed jobs.
const warnEvery = 10 * time.Second

func (r *recoder) run(j *recoding) {
	r.reservations.reserve(&j.layout, func(set *reservation, err error) {
		var m *wire.Recode
		if err == nil {
			m, err = j.order(set)
		}
		if err != nil {
			r.fail(j, set, err, 0)
			return
		}
		m.Epoch, m.Reclaim = r.host.Epoch(), j.reclaims
		reply := new(wire.RecodeReply)
		r.orders.send(j.by, r.cfg.OrderLimit, m, reply, func(err error) {
			if err != nil { // reply may be written to yet
				r.fail(j, set, err, 0)
				return
			}
			r.markWrong(m.From.Stripe, reply.Wrong)
			if reply.Code != 0 {
				r.fail(j, set, status.Errorf(status.Code(reply.Code), "%s", reply.Detail), reply.Failed)
				return
			}
			if j.written == nil {
				r.enter(j, set, reply)
				return
			}
			j.written(m, reply, func(err error) {
				if err != nil {
					r.fail(j, set, err, 0)
					return
				}
				r.enter(j, set, reply)
			})
		})
	})
}

// enter logs the entry of a job, if all that it has made is still there: what it replaces is deleted right after.
func (r *recoder) enter(j *recoding, set *reservation, reply *wire.RecodeReply) {
	fail := func(err error) { r.fail(j, set, err, 0) }
	r.host.Submit(&pipeline.Change{
		Touch: j.touch,
		Op: func(pipeline.Pending) (state.Op, error) {
			if err := r.reservations.intact(set); err != nil {
				return nil, err
			}
			return j.entry(set, reply)
		},
		Done: func(res state.Result) {
			if res.Code != status.OK { // an entry before it has freed or leased the chunk
				fail(status.Errorf(status.Interrupted, "the changelog has refused the new parts: %v", res.Code))
				return
			}
			r.reservations.entered(set)
			j.done(nil, 0)
		},
		Fail: fail,
	})
}

// fail ends a job in vain. set may be nil.
func (r *recoder) fail(j *recoding, set *reservation, err error, failed chunk.Server) {
	if r.ended {
		return
	}
	if set != nil {
		r.reservations.drop(set)
	}
	if code := status.CodeOf(err); code != status.Interrupted && code != wire.NoReclaim {
		r.stats.Failed++
		if r.unwarned++; r.host.Now().Sub(r.warned) >= warnEvery {
			r.log.Warn("order failed", "order", "recode", "server", j.by, "chunk", j.about, "err", err,
				"failures", r.unwarned)
			r.warned, r.unwarned = r.host.Now(), 0
		}
	}
	j.done(err, failed)
}

// markWrong makes those parts of a stripe damaged that a chunkserver has found not to fit to the others.
func (r *recoder) markWrong(t *wire.Stripe, wrong []chunk.ID) {
	if t == nil {
		return
	}
	for _, p := range t.Parts {
		if !slices.Contains(wrong, p.Chunk) {
			continue
		}
		if r.wrong == nil {
			r.wrong = map[chunk.ID]bool{}
		}
		r.wrong[p.Chunk] = true
		for _, server := range r.replicas.Valid(p.Chunk) {
			r.log.Error("a part does not fit to the checksums of its stripe", "part", p.Chunk, "server", server)
			r.replicas.plan.Damaged(server, []chunk.ID{p.Chunk})
		}
	}
}

// source describes the bytes that any file counts of a chunk without a lease. Those behind the end of its own
// file are included unless they were cut off: the size can rise without a lease.
func (r *recoder) source(c *state.ChunkInfo) wire.ChunkLoc {
	loc := wire.ChunkLoc{
		Index: c.Index, Chunk: c.ID, Version: c.Version, Min: c.Version, Bare: c.Bare,
		Valid: max(c.Valid, r.stripes().Extent(c.ID)),
	}
	if !c.Bare {
		loc.Replicas = r.replicas.servers.sources(nil, r.replicas.plan.Usable(c.ID))
	}
	if t, coded := r.stripes().Of(c.ID); coded {
		loc.Stripe = r.replicas.describeStripe(nil, &t)
	}
	return loc
}

// rebuild carries out an order of placement to make parts anew, and calls done when placement knows how that went.
// Leases and truncations do not matter to it: they leave the parts as they are.
//
// The parts keep their numbers, unless a chunkserver cannot do that, or one was wrong: no checksum of its own would tell
// that copy from the new one.
func (r *recoder) rebuild(o *placement.Order, done func(error)) {
	var old []chunk.ID
	var renamed bool
	t, _ := r.stripes().Of(o.Chunk)
	for _, to := range o.Targets {
		old = append(old, t.IDs[to.Part])
	}
	r.run(&recoding{
		layout: layout{targets: o.Targets, rule: r.stripes().RuleOf(o.Chunk)}, by: o.Server, about: o.Chunk,
		order: func(set *reservation) (*wire.Recode, error) {
			now, ok := r.stripes().Of(o.Chunk)
			if !ok {
				return nil, errAbandoned
			}
			now.Valid, now.Hidden = now.Length, nil
			m := &wire.Recode{What: wire.RecodeParts, K: now.K, To: make([]wire.Part, now.Parts()), From: wire.ChunkLoc{
				Chunk: now.Chunk, Valid: chunk.Size, Bare: true, Stripe: r.replicas.describeStripe(nil, &now),
			}}
			for i, to := range o.Targets {
				m.To[to.Part] = set.parts[i]
			}
			return m, nil
		},
		written: func(m *wire.Recode, _ *wire.RecodeReply, next func(error)) {
			if slices.ContainsFunc(old, func(id chunk.ID) bool { return r.wrong[id] }) {
				next(nil)
				return
			}
			r.origins.rebuilt(m, func(ok bool) {
				renamed = ok
				next(nil)
			})
		},
		entry: func(set *reservation, _ *wire.RecodeReply) (state.Op, error) {
			if renamed {
				return &state.DropParts{Parts: set.ids}, nil
			}
			return &state.ReplaceParts{Old: old, New: set.ids}, nil
		},
		done: func(err error, failed chunk.Server) {
			if err == nil {
				r.stats.Rebuilt += uint64(len(old))
				r.stats.Bytes += uint64(len(old)) * uint64(t.Offset(0, t.Length))
			}
			r.replicas.plan.Stripes().Done(r.nanos(), o.ID, status.CodeOf(err), failed)
			done(err)
		},
	})
}

package placement

import (
	"cmp"
	"slices"
)

// Rebalancing works in rounds. A round takes the use of all servers when their reports are up to date, and from then on
// keeps its own account of what it moves (balance_round.go): reports come late, and to follow them would move too much.
// When nothing more can be moved, or anything about the servers changes, it ends, and the next one waits for reports
// that show its work. Use is live data, so it falls with a deletion, not only when the store has cleaned its segments.
//
// Nothing of this has to outlive a leader: a chunk whose move was cut short has a copy too many, and loses one.

// Differences of use between servers, as shares of their space.
const (
	startSpread = 0.05 // above which rebalancing begins
	stopSpread  = 0.02 // above which it goes on with another round
	leastSpread = 0.01 // between the two servers of a move
)

const (
	roundTime = 600 * second  // after which a round ends: mounts write and remove meanwhile
	stuckTime = 600 * second  // from a round that could move nothing to the next
	awayTime  = 1800 * second // for which a server that has gone is waited for, unless it is in maintenance
)

// Obstacle says why rebalancing waits.
type Obstacle uint8

// The obstacles.
const (
	NoObstacle      Obstacle = iota
	BalancePaused            // by Limits.Balance
	ServerAway               // what it has is not known, or is about to be copied
	ServerReporting          // it has not listed all its copies
	UrgentWork               // repair or a drain is under way
	Settling                 // the servers' reports do not show the latest changes yet
)

// Imbalance is what rebalancing has left to do, about. The zero value: nothing.
type Imbalance struct {
	Chunks, Bytes uint64
	Waits         Obstacle
}

// balancer decides when there is a round.
type balancer struct {
	p       *Placement
	round   *balanceRound // under way; nil: none
	space   []uint64      // by server: see spaceOf
	search  cursor        // goes on from round to round
	waits   Obstacle
	begun   int64 // the first call
	changed int64 // when the use of servers was last known to be changing
	retry   int64 // no round begins before
	moving  bool  // the last round has moved something
	stuck   bool  // the last round has found nothing to move
	left    Imbalance
}

// spaceOf is the space with which a server takes part in rebalancing; 0: it does not.
func (b *balancer) spaceOf(srv *server) uint64 {
	if !srv.ready || srv.loc.draining || b.p.health.sick(srv) {
		return 0
	}
	space := srv.info.Total
	for _, d := range srv.disks.list {
		if d.info.Draining {
			space -= min(space, d.info.Total)
		}
	}
	return space
}

// Imbalance says what rebalancing has left to do. Differences that no move can mend do not count.
func (bg Background) Imbalance() Imbalance {
	b := &bg.p.balance
	left := b.left
	if b.round != nil && (b.moving || b.round.moved > 0) {
		left = b.round.left()
	}
	if left.Bytes > 0 {
		left.Waits = b.waits
	}
	return left
}

// tick ends and begins rounds. Next calls it.
func (b *balancer) tick(now int64) {
	b.begun = cmp.Or(b.begun, now)
	changed := b.watchSpace()
	b.waits = b.obstacle(now)
	if r := b.round; r != nil {
		r.budget = tickBudget
		goesOn := b.waits == NoObstacle || b.waits == UrgentWork
		if goesOn && !changed && !r.exhausted && now < r.begun+roundTime {
			return
		}
		b.endRound(now)
	}
	if changed {
		b.changed, b.retry, b.stuck, b.search = now, 0, false, cursor{at: b.search.at}
	}
	if b.waits == NoObstacle && !b.settled(now) {
		b.waits = Settling
	}
	if now >= b.retry {
		b.beginRound(now)
	}
}

// watchSpace reports whether servers or disks have come or gone since the last call.
func (b *balancer) watchSpace() (changed bool) {
	for i, srv := range b.p.servers {
		if i == len(b.space) {
			b.space = append(b.space, 0)
		}
		if space := b.spaceOf(srv); !about(space, b.space[i]) {
			b.space[i], changed = space, true
		}
	}
	return changed
}

// about reports whether two amounts differ by a thousandth at most. A store's space varies a little as it works.
func about(a, b uint64) bool { return max(a, b)-min(a, b) <= min(a, b)/1000 }

// obstacle finds what keeps rebalancing from going on, but for reports that are late.
func (b *balancer) obstacle(now int64) Obstacle {
	if !b.p.flow.limits.Balance {
		return BalancePaused
	}
	for _, srv := range b.p.servers {
		switch {
		case srv.up && !srv.ready:
			return ServerReporting
		case !srv.up && !srv.forgotten && (now < srv.at+awayTime || b.p.kept[srv.info.ID] > now):
			return ServerAway
		}
	}
	if b.p.hold != 0 || b.p.absent > 0 || len(b.p.awaited) > 0 && now < b.begun+awayTime {
		return ServerAway
	}
	if b.p.flow.urgentWork() {
		return UrgentWork
	}
	if slices.ContainsFunc(b.p.servers, func(srv *server) bool { return len(srv.inquiry.chunks) > 0 }) {
		return UrgentWork // it is not known yet which servers lose their excess copies
	}
	return NoObstacle
}

// settled reports whether the reports of all servers show what has been copied and deleted.
func (b *balancer) settled(now int64) bool {
	if b.p.flow.chunks[ForBalance] > 0 {
		b.changed = now
	}
	for i, srv := range b.p.servers {
		if b.space[i] > 0 && srv.heard < b.changed+b.p.cfg.Settle {
			return false
		}
	}
	return true
}

// beginRound begins a round if the servers differ enough and nothing is in the way, and else notes what is left.
func (b *balancer) beginRound(now int64) {
	if b.waits == Settling && b.moving {
		return // the account of the last round is better than the reports
	}
	spread := startSpread
	if b.moving {
		spread = stopSpread
	}
	b.retry, b.left = now+b.p.cfg.Settle/10, Imbalance{}
	r := newBalanceRound(b.p, now, b.space, spread)
	all := r.newPool(func(*server) bool { return true })
	switch {
	case !all.uneven:
		b.moving = b.moving && b.waits != NoObstacle
	case b.waits == NoObstacle:
		b.round = r
	case !b.stuck:
		r.pools[poolKey{}] = all
		b.left = r.left()
	}
}

func (b *balancer) endRound(now int64) {
	r := b.round
	b.round, b.changed, b.left = nil, now, Imbalance{}
	switch {
	case r.moved > 0:
		b.moving, b.stuck, b.left = true, false, r.left()
	case r.exhausted:
		b.moving, b.stuck, b.retry = false, true, now+stuckTime
	}
}

// plan orders moves for the capacity that all other work has left. Refill calls it.
func (b *balancer) plan(out *[]Order) {
	if b.round != nil && b.p.flow.limits.Balance && !b.p.flow.urgent && !b.p.flow.urgentWork() {
		b.p.flow.reason = ForBalance
		b.round.plan(&b.search, out)
	}
}

// done ends the move for which a copy was ordered: the copy of its source goes, if the chunk has one too many now.
func (b *balancer) done(o *order, made bool) {
	p := b.p
	if !made {
		if b.round != nil && b.round.begun <= o.batch.begun {
			b.round.account(o.server, o.batch.source, o.size)
			b.round.moved--
		}
		return
	}
	ref, ok := p.table.find(o.chunk)
	if !ok {
		return
	}
	s := p.table.at(ref)
	from, to := p.seatOf(s, o.batch.source), p.seatOf(s, o.server)
	if from >= 0 && to >= 0 && s.flags&slotLeased == 0 && len(p.survey(p.flow.now, s).valid) > int(s.goal()) &&
		p.counts(s, *p.table.copyAt(s, from)) && p.counts(s, *p.table.copyAt(s, to)) {
		p.doom(ref, p.table.copyAt(s, from))
	}
}

// noteRoom follows the free space of a server from beat to beat. When a nearly full one has gained a hundredth of its
// space, the chunks are looked at again that have found no room for their copies.
func (b *balancer) noteRoom(now int64, srv *server) {
	srv.heard, srv.leastFree = now, min(srv.leastFree, srv.info.Free)
	if srv.info.Free-srv.leastFree <= srv.info.Total/100 {
		return
	}
	if srv.leastFree < srv.info.Total/10 && b.p.Stats().UnderGoal+b.p.stripes.stats.Degraded > 0 {
		b.p.startSweep()
	}
	srv.leastFree = srv.info.Free
}

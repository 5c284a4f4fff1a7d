package placement

// stripeMark is how a stripe is counted in StripeStats. The slot of its first part has it, and takes it along when it
// is freed, so that nothing needs to be known of a stripe that is gone. It is 0 in all other slots.
type stripeMark uint8

const (
	stripeLacking    stripeMark = 7 // the number of parts that it lacks, unless it is lost
	stripeEndangered stripeMark = 1 << 3
	stripeLost       stripeMark = 1 << 4
	stripeCounted    stripeMark = 1 << 5
	stripeWeak       stripeMark = 1 << 6
	stripeUneven     stripeMark = 1 << 7
)

func (st *StripeStats) tally(m stripeMark, by int) {
	st.Stripes += uint64(by * count(m&stripeCounted != 0))
	st.Degraded += uint64(by * count(m&stripeLacking != 0))
	st.Endangered += uint64(by * count(m&stripeEndangered != 0))
	st.Lost += uint64(by * count(m&stripeLost != 0))
	st.Weak += uint64(by * count(m&stripeWeak != 0))
	st.Uneven += uint64(by * count(m&stripeUneven != 0))
	st.Lacking += uint64(by * int(m&stripeLacking))
}

// mark sets the stripeMark of a slot, and keeps the counts.
func (st *stripeState) mark(s *slot, m stripeMark) {
	if s.stripe != m {
		st.stats.tally(s.stripe, -1)
		st.stats.tally(m, 1)
		s.stripe = m
	}
}

// mark says how the stripe is to be counted.
func (sb *siblings) mark() stripeMark {
	lacking := stripeMark(sb.Parts() - sb.valid)
	switch spare := sb.spare(); {
	case spare < 0:
		return stripeCounted | stripeLost
	case spare == 0:
		return stripeCounted | stripeEndangered | lacking
	case lacking == 0 && spare+1 < sb.Copies:
		return stripeCounted | stripeWeak
	}
	return stripeCounted | lacking
}

// review is recount for a part. What becomes of one matters to all of its stripe: it counts the stripe, judges the
// places of all parts, and has each wait where it belongs.
func (t Stripes) review(ref uint32) {
	p := t.p
	var sb siblings
	if !sb.look(p, p.table.id(ref)) {
		return // it is about to be freed
	}
	mark := sb.mark()
	for i := range sb.Parts() {
		s := sb.parts[i].slot
		if s == nil || s.flags&slotPart == 0 {
			continue // Load or LeaseEnd will come to it
		}
		p.layout.setPolicy(s, sb.policy(i))
		flaws, movable := sb.flaws(i)
		if p.layout.mark(s, flaws); flaws&(flawUneven|flawApart) == flawUneven && sb.spare() >= 0 {
			mark |= stripeUneven
		}
		if p.hold == 0 && s.flags&(slotLeased|slotBusy) == 0 {
			sb.await(i, movable)
		}
	}
	if s := sb.parts[0].slot; s != nil && s.flags&slotPart != 0 {
		p.stripes.mark(s, mark)
	}
}

// flaws says why a part is misplaced, and whether a move may help: that errs only towards a closer look.
func (sb *siblings) flaws(part int) (flaws uint16, movable bool) {
	if sb.parts[part].valid == 0 {
		return 0, false
	}
	var room partSites
	l, pol, at, held := sb.p.layout, sb.policy(part), sb.parts[part].at, sb.settled(part, &room)
	f, doubled := pol.partFaults(at, held)
	ask := l.p.hold == 0 // no index is built while servers are coming one after the other
	if f.draining > 0 {
		flaws, movable = flawDraining, true
	}
	if doubled || f.host > 0 && !l.singleHost() {
		flaws |= flawHost
		movable = movable || doubled || f.host > 1 || l.p.hosts.openBeside(held)
	}
	if f.apart > 0 {
		flaws |= flawApart
	}
	if pol.crowds(f) && pol.thinnerZone(held, f.zonePairs, f.host > 0) {
		flaws, movable = flaws|flawUneven, true
	}
	if f.labels > 0 {
		flaws |= flawLabels
		movable = movable || ask && pol.indexed().terms != 0
	}
	return flaws, movable
}

// rebuildPlaces is where a part that is lacking waits, by the spare parts of its stripe. A chunk with one copy has none
// to spare, and one with two has one.
var rebuildPlaces = [...]uint8{placeHot, placeUnder, placeTwoSpare, placeThreeSpare}

// await puts a part into the queue where it belongs. Nothing is copied or deleted of a stripe that is lost.
func (sb *siblings) await(i int, movable bool) {
	switch p, part := sb.p, &sb.parts[i]; {
	case part.unsure:
		p.enqueue(part.ref, placeVerify)
	case sb.rebuilds(i):
		p.enqueue(part.ref, rebuildPlaces[max(sb.spare(), 0)])
	case sb.spare() < 0:
		part.slot.place = placeNone
	case part.valid > 1 || part.bad:
		p.enqueue(part.ref, placeExcess)
	case movable:
		p.awaitMove(part.ref, part.slot)
	default:
		if part.slot.place != placeNone { // what it waited for has come, and how often that failed is of no account
			delete(p.retries, sb.IDs[i])
		}
		part.slot.place = placeNone
	}
}

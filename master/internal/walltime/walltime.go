// Package walltime keeps a step of the leader's wall clock from ending anything early. It finds steps by comparing that
// clock with the monotonic one, and at a takeover with the time of the changelog.
//
// What ends after a duration (the trash, the grace of a quota, a maintenance) does not count a step at all: the leader
// logs it, and the state moves these deadlines along. What ends at a date (a credential, the age of a file) counts a
// step ahead once it is confirmed, by a majority of the voters or by waiting.
//
// The package is pure. The master's loop owns a Guard for each term. Times are nanoseconds.
package walltime

const (
	second = 1_000_000_000
	minute = 60 * second

	// tolerance is the largest difference between two clocks that is no step.
	tolerance = 10 * second
	// heartbeat is the longest time that a leader leaves the changelog without an entry.
	heartbeat = 5 * minute
	// maxGap is the longest time since the last entry that a new leader takes to have passed.
	maxGap = 15 * minute
	// settle is how long a step must last even if the voters agree: they may share a wrong time server.
	settle = minute
	// probation is how long it must last if they cannot say.
	probation = 60 * minute
	// notice is how long Upcoming has a step before Trusted does.
	notice = 30 * second
)

// Reading is what the two clocks of the leader show at one instant.
type Reading struct{ Wall, Monotonic int64 }

// Step is an entry for the changelog.
type Step struct {
	By          int64 // how far deadlines move
	Unconfirmed int64 // the sum of the steps that are not confirmed, from then on
}

// Guard follows the clock of one leader.
type Guard struct {
	now         Reading
	offset      int64 // of the wall clock from the monotonic one, after the last step
	stepped     int64 // the monotonic time of that step
	doubted     int64 // the last monotonic time at which its confirmation was not near
	near        bool  // it comes within notice
	downtime    bool  // the last step is a gap before the takeover
	disputed    bool  // by the witnesses
	unconfirmed int64
	logged      int64 // unconfirmed, as the changelog has it
	unlogged    int64 // the sum of the steps that Take has not returned
	inFlight    int64 // and of those that it has, until they are applied
}

// Lead begins a term. last is the time of the last entry, and unconfirmed that of the last Step.
func Lead(now Reading, last, unconfirmed int64) Guard {
	g := Guard{
		now: now, offset: now.Wall - now.Monotonic, stepped: now.Monotonic, unconfirmed: unconfirmed, logged: unconfirmed,
	}
	if gap := now.Wall - last; gap > maxGap || gap < -tolerance {
		g.step(gap)
	}
	g.downtime = g.unconfirmed > 0
	return g
}

// Observe takes the reading of a turn.
func (g *Guard) Observe(now Reading) {
	g.now = now
	if by := now.Wall - now.Monotonic - g.offset; differs(by) {
		g.offset, g.downtime = g.offset+by, false
		g.step(by)
	}
}

func differs(by int64) bool { return by > tolerance || by < -tolerance }

func (g *Guard) step(by int64) {
	g.stepped, g.near = g.now.Monotonic, false
	g.unlogged += by
	if g.unconfirmed += by; !differs(g.unconfirmed) {
		g.unconfirmed = 0
	}
}

// Due reports whether there is a Step to log. last is the time of the last entry.
func (g *Guard) Due(last int64) bool {
	return g.unlogged != 0 || g.unconfirmed != g.logged || g.now.Wall < last-2*tolerance
}

// Take returns the Step that is due, which must be the next entry.
func (g *Guard) Take(last int64) Step {
	s := Step{By: g.unlogged, Unconfirmed: g.unconfirmed}
	if gap := g.now.Wall - last; gap < min(s.By, 0)-2*tolerance { // a step back was postponed
		s.By = gap
	}
	g.unlogged, g.logged = 0, g.unconfirmed
	g.inFlight += s.By
	return s
}

// Postpone replaces Take while some master could not apply a Step. Deadlines are then treated as dates.
func (g *Guard) Postpone() { g.unlogged = max(0, min(g.unlogged, g.unconfirmed)) }

// Applied reports that the state has a Step.
func (g *Guard) Applied(s Step) { g.inFlight -= s.By }

// Idle reports whether the changelog needs an entry, so that the next leader can tell idleness from a step.
func (g *Guard) Idle(last int64) bool { return g.ForEntries(g.now.Wall)-last > heartbeat }

// Witnesses are the clocks of other hosts, each as its difference from the leader's.
type Witnesses struct {
	Members int     // all voters, with the leader
	Voters  []int64 // the others that are heard
	Servers []int64 // chunkservers can only object: they may run on the leader's host
}

// Confirm accepts the steps so far if they have lasted, and the witnesses allow it.
func (g *Guard) Confirm(w Witnesses) {
	voters, wait := agreeing(w.Voters), int64(settle)
	g.disputed = false
	if voters == 0 || 2*(voters+1) <= w.Members {
		if voters < len(w.Voters) || 2*agreeing(w.Servers) < len(w.Servers) {
			g.near, g.doubted, g.disputed = false, g.now.Monotonic, true
			return
		}
		wait = min(max(g.unconfirmed, -g.unconfirmed, settle), probation)
	}
	lasted := g.now.Monotonic - g.stepped
	if g.near = lasted >= wait-notice; !g.near {
		g.doubted = g.now.Monotonic
	}
	if lasted >= wait && g.now.Monotonic-g.doubted >= notice {
		g.unconfirmed = 0
	}
}

func agreeing(clocks []int64) (n int) {
	for _, ahead := range clocks {
		if !differs(ahead) {
			n++
		}
	}
	return n
}

// Unconfirmed is the sum of the steps that are not confirmed. It is negative if the clock went back.
func (g *Guard) Unconfirmed() int64 { return g.unconfirmed }

// Trusted is a wall time without the steps ahead that are not confirmed.
func (g *Guard) Trusted(wall int64) int64 { return wall - max(g.unconfirmed, 0) }

// Upcoming is Trusted with the steps that are about to be confirmed, so that what they will end can prepare for it.
func (g *Guard) Upcoming(wall int64) int64 {
	if g.near {
		return wall
	}
	return g.Trusted(wall)
}

// ForDeadlines is a wall time without the steps ahead by which the state has yet to move its deadlines.
func (g *Guard) ForDeadlines(wall int64) int64 { return wall - max(g.unlogged+g.inFlight, 0) }

// ForEntries is a wall time without the steps that are postponed, so that the next leader finds them again.
func (g *Guard) ForEntries(wall int64) int64 { return wall - max(g.unlogged, 0) }

// Downtime reports whether nothing says that Unconfirmed is more than a time in which the cluster was off.
func (g *Guard) Downtime() bool { return g.downtime && !g.disputed }

package placement

// Reason says why a copy is made.
type Reason uint8

// The reasons, the most urgent first. All but the first are moves.
const (
	ForRepair    Reason = iota // the chunk has too few copies
	ForDrain                   // a copy is on a server or disk that is being drained
	ForMisplaced               // copies share a failure domain, or lack a label
	ForBalance                 // a server is fuller than others
	Reasons                    // how many there are

	forConversion = Reasons // a Convert: it has the limits of moves, and is not counted with them
)

// Limit bounds what each server sends and receives for one kind of work. The zero value bounds nothing.
type Limit struct {
	Rate     uint64 // bytes in a second
	DiskTime uint8  // percent of the time of its disks in which a batch is under way
}

// Limits are what an operator can change at run time.
type Limits struct {
	Repair, Move Limit
	Balance      bool // servers are rebalanced
}

// Background is the part of a Placement that sets the pace of copying, and says how far that is.
type Background struct{ p *Placement }

// Background returns that part.
func (p *Placement) Background() Background { return Background{p} }

// SetLimits replaces the limits. Until the first call there are none, and nothing is rebalanced.
func (b Background) SetLimits(l Limits) { b.p.flow.limits = l }

// Work is what is being done for one reason.
type Work struct {
	Copying int  // chunks in flight
	Limited bool // a limit has lately kept chunks waiting
}

// Work says what is being done for a reason.
func (b Background) Work(r Reason) Work {
	f := &b.p.flow
	return Work{Copying: f.chunks[r], Limited: f.limitedUntil[r] > f.now}
}

// A server may be ahead of a limit by burstSeconds. Of disk time it owes debtSeconds for each disk at most: an order
// that hangs until its time is up does not use the disk.
const (
	burstSeconds = 1
	debtSeconds  = 10
)

// throttle holds one server to a Limit, as a leaky bucket for bytes and one for disk time. Disk time is measured, not
// estimated: each batch in flight counts as one busy disk. So it needs no model of the disk, and where clients slow the
// copies down, the server rests longer.
type throttle struct {
	at      int64 // up to when the buckets have leaked
	batches int   // in flight
	bytes   float64
	seconds float64 // for each disk
}

// leak brings the buckets up to now.
func (t *throttle) leak(now int64, l Limit, disks int) {
	passed := float64(now-t.at) / float64(second)
	t.at = now
	if t.bytes = max(0, t.bytes-passed*float64(l.Rate)); l.Rate == 0 {
		t.bytes = 0
	}
	busy := min(1, float64(t.batches)/float64(max(disks, 1)))
	if t.seconds = min(max(0, t.seconds+passed*(busy-float64(l.DiskTime)/100)), debtSeconds); l.DiskTime == 0 {
		t.seconds = 0
	}
}

// full reports whether the server has to rest.
func (t *throttle) full(l Limit) bool {
	return l.Rate > 0 && t.bytes >= burstSeconds*float64(l.Rate) || t.seconds > burstSeconds
}

// throttleOf returns the throttle of a server for a reason, up to date, and its limit.
func (f *flow) throttleOf(srv *server, r Reason) (*throttle, Limit) {
	t, l := &srv.moves, f.limits.Move
	if r == ForRepair {
		t, l = &srv.repairs, f.limits.Repair
	}
	t.leak(f.now, l, srv.info.Disks)
	return t, l
}

// limited reports whether a limit keeps a server from the work that is being planned.
func (f *flow) limited(srv *server) bool {
	t, l := f.throttleOf(srv, f.reason)
	if !t.full(l) {
		return false
	}
	f.limitedUntil[f.reason] = f.now + second
	return true
}

// charge notes batches that begin or end on a server, and bytes that are ordered.
func (f *flow) charge(srv *server, r Reason, batches int, bytes uint32) {
	t, _ := f.throttleOf(srv, r)
	t.batches += batches
	t.bytes += float64(bytes)
}

package chunks

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Servers is the table of the chunkservers that have registered in this term, or that the leader has taken over.
type Servers struct {
	*term
	byID   map[chunk.Server]*server
	byConn map[Conn]*server // those that are connected
	own    ownAddress

	reports uint64    // lists of copies that were completed
	changed time.Time // see Changed

	draining map[chunk.Server]bool // take no new chunks
	drained  map[chunk.Server]bool // of those: no chunk needs them
}

func newServers(t *term, own ownAddress) *Servers {
	return &Servers{
		term: t, byID: map[chunk.Server]*server{}, byConn: map[Conn]*server{}, own: own,
		draining: map[chunk.Server]bool{}, drained: map[chunk.Server]bool{},
	}
}

// Changed is when a chunkserver was last lost, or has completed its list of copies.
func (t *Servers) Changed() time.Time { return t.changed }

// server is one chunkserver.
type server struct {
	id       chunk.Server
	conn     Conn // nil: down
	reg      wire.Register
	addr     string // at which mounts and other chunkservers are to find it
	beat     wire.Beat
	seen     time.Time
	reported bool          // it has listed all its copies
	trimmed  bool          // a scan of the trimmer has begun since
	ahead    time.Duration // its clock, of the master's
	reach    reach

	// See locator.
	claim claim
	site  *site // nil on a standby

	load   *wire.DiskLoad // its last report; never changed
	loadAt time.Time
	loads  map[uint64]*diskLoad // by disk

	draining []uint64 // the disks that the leader wants it to drain
	pinned   []uint64 // those that a command has given other labels than it reports

	// absence is the record that the changelog had when it came back to this leader, until it has reported; or nil.
	absence *state.ServerAbsent

	// listed has the copies that it has reported to a standby; none on a leader.
	listed placement.List
}

// connected reports whether s, which may be nil, has a connection.
func (s *server) connected() bool { return s != nil && s.conn != nil }

// alive is connected without a connection that has ended, even if the loop has not learned of that yet.
func (s *server) alive() bool { return s.connected() && s.conn.Err() == nil }

// ready reports whether s, which may be nil, is connected and has reported all its copies.
func (s *server) ready() bool { return s.connected() && s.reported }

// hasDisk is connected with a disk that works.
func (s *server) hasDisk() bool {
	return s.connected() && slices.ContainsFunc(s.beat.Disks, func(d wire.Disk) bool { return !d.Failed })
}

// slowShare divides the free space of a slow disk. Some of it counts: where all disks are slow, one must do.
const slowShare = 64

// space sums up the disks.
func (s *server) space() placement.ServerInfo {
	info := placement.ServerInfo{ID: s.id}
	info.Batches = s.connected() && s.conn.Features().Has(wire.BatchedRepair)
	info.Stripes = s.connected() && s.conn.Features().Has(wire.Stripes)
	for i := range s.beat.Disks {
		if d := &s.beat.Disks[i]; !d.Failed {
			info.Disks++
			info.Total += d.Total
			if !s.drains(d) {
				info.Free += usableSpace(d)
				info.Used += d.Used
			}
		}
	}
	return info
}

// Server describes a chunkserver at one moment. What it refers to is never changed, so any goroutine may read it.
type Server struct {
	ID          chunk.Server
	Addr        string // at which mounts and other chunkservers are to find it
	Host        string // its failure domain; "" on a standby
	Name, Rack  string // of its host, or ""
	Labels      class.Labels
	Connected   bool
	Conn        Conn           // nil while it is not connected
	Reported    bool           // it has listed all its copies
	Seen        time.Time      // of its last request
	Beat        wire.Beat      // its last heartbeat
	Features    wire.Features  // none while it is not connected
	EncryptData bool           // as in wire.Register
	ClockAhead  time.Duration  // of the master's clock
	Load        *wire.DiskLoad // its last report of what its disks did, or nil
	LoadAt      time.Time
	Unreachable error // why the master's probes do not reach it at Addr; nil if they do
}

func (s *server) view() Server {
	v := Server{
		ID: s.id, Addr: s.addr, Connected: s.connected(), Reported: s.reported, Seen: s.seen, Beat: s.beat,
		ClockAhead: s.ahead, Load: s.load, LoadAt: s.loadAt, EncryptData: s.reg.EncryptData,
	}
	if at := s.site; at != nil {
		v.Host, v.Name, v.Rack, v.Labels = at.host, at.name, at.rack.name, at.labels
	}
	if s.connected() {
		v.Conn, v.Features = s.conn, s.conn.Features()
	}
	if s.reach.lost() {
		v.Unreachable = s.reach.err
	}
	return v
}

// Get describes a chunkserver; false: it is not in the table.
func (t *Servers) Get(id chunk.Server) (Server, bool) {
	s := t.byID[id]
	if s == nil {
		return Server{}, false
	}
	return s.view(), true
}

// Len counts the chunkservers, connected or not.
func (t *Servers) Len() int { return len(t.byID) }

// All describes the chunkservers, connected or not, in no order.
func (t *Servers) All() iter.Seq[Server] {
	return func(yield func(Server) bool) {
		for _, s := range t.byID {
			if !yield(s.view()) {
				return
			}
		}
	}
}

// Sorted describes the chunkservers, connected or not, in the order of their identities.
func (t *Servers) Sorted() []Server {
	list := make([]Server, 0, len(t.byID))
	for _, s := range t.sorted() {
		list = append(list, s.view())
	}
	return list
}

func (t *Servers) sorted() []*server {
	return slices.SortedFunc(maps.Values(t.byID), func(a, b *server) int { return cmp.Compare(a.id, b.id) })
}

// Connected counts the chunkservers that are connected.
func (t *Servers) Connected() int { return t.count((*server).connected) }

func (t *Servers) count(is func(*server) bool) (n int) {
	for _, s := range t.byID {
		if is(s) {
			n++
		}
	}
	return n
}

// diskless lists the chunkservers that are connected without a disk that works.
func (t *Servers) diskless() (list []placement.Part) {
	for _, s := range t.byID {
		if s.connected() && !s.hasDisk() {
			list = append(list, placement.Part{Server: s.id})
		}
	}
	return list
}

// attach enters s in the table, with its connection.
func (t *Servers) attach(s *server, c Conn) {
	s.conn = c
	t.byID[s.id], t.byConn[c] = s, s
}

// detach takes a connection from its chunkserver, and returns that; nil: it has none.
func (t *Servers) detach(c Conn) *server {
	s := t.byConn[c]
	if s != nil {
		s.conn = nil
		delete(t.byConn, c)
	}
	return s
}

// sender returns the chunkserver that a request comes from. It fails if c has not registered, or was replaced.
func (t *Servers) sender(c Conn) (*server, error) {
	s := t.byConn[c]
	if s == nil {
		return nil, status.Errorf(status.Stale, "this connection has not registered")
	}
	s.seen = t.host.Now()
	return s, nil
}

// SetClock notes how far the clock of the chunkserver at c, if there is one, is ahead of the master's.
func (t *Servers) SetClock(c Conn, ahead time.Duration) {
	if s := t.byConn[c]; s != nil {
		s.ahead = ahead
	}
}

// Missing reports whether an expected chunkserver is not connected or has not reported all its copies, or there
// is none at all.
func (t *Servers) Missing() bool { return len(t.host.State().Servers()) == 0 || t.away() > 0 }

// expected lists the chunkservers of the changelog, but for those that were drained and are not connected: they have
// nothing that the master could wait for.
func (t *Servers) expected() []state.ServerInfo {
	return slices.DeleteFunc(t.host.State().Servers(), func(s state.ServerInfo) bool {
		return t.drained[s.ID] && !t.byID[s.ID].connected()
	})
}

// Drained reports whether the drain of a chunkserver, or of all its disks, has ended: nothing misses it when it stops.
func (t *Servers) Drained(id chunk.Server) bool { return t.drained[id] }

func (t *Servers) setDrain(id chunk.Server, draining, drained bool) {
	t.draining[id], t.drained[id] = draining, drained
}

// away counts the expected chunkservers that are not ready.
func (t *Servers) away() (n int) {
	for _, s := range t.expected() {
		if !t.byID[s.ID].ready() {
			n++
		}
	}
	return n
}

// Await makes w wait until a chunkserver has come back. It returns false if none is missing, or w has waited long
// enough.
func (t *Servers) Await(w Waiter) bool { return t.awaitIf(w, t.Missing()) }

// awaitIf is Await for a caller that knows better whether a chunkserver, or a disk, is missing.
func (t *Servers) awaitIf(w Waiter, missing bool) bool {
	if !t.patient(w) || !missing {
		return false
	}
	t.host.Waits().UntilDeadline(wait.For(wait.ServerBack), int64(w.Patience().Sub(t.cfg.Start)), w.Retry)
	return true
}

// named finds a chunkserver of the changelog by its identity or address.
func (t *Servers) named(name string) (state.ServerInfo, error) {
	var found []state.ServerInfo
	for _, s := range t.host.State().Servers() {
		if s.ID.String() == name {
			return s, nil
		}
		if c := t.byID[s.ID]; s.Addr == name || c != nil && c.addr == name {
			found = append(found, s)
		}
	}
	switch len(found) {
	case 0:
		return state.ServerInfo{}, status.Errorf(status.NotKnown, "chunkserver %q", name)
	case 1:
		return found[0], nil
	}
	return state.ServerInfo{}, status.Errorf(status.Invalid,
		"%d chunkservers have had the address %s; name one by its identity, as 'varve status' lists it", len(found), name)
}

// Space sums up the disks of the connected chunkservers, in bytes. What is free on a disk that drains is no part of the
// total either: else the beginning of a drain would look like writes, for which the trash is given up.
func (t *Servers) Space() (total, free uint64) {
	for _, s := range t.byID {
		if !s.connected() {
			continue
		}
		for i := range s.beat.Disks {
			switch d := &s.beat.Disks[i]; {
			case d.Failed:
			case t.draining[s.id] || s.drains(d):
				total += d.Total - min(d.Free, d.Total)
			default:
				total, free = total+d.Total, free+usableSpace(d)
			}
		}
	}
	return total, free
}

// full reports whether enough chunkservers for so many copies are connected, but too few of them have free space. Those
// that drain count only if no other is to come: a writer gives up where all is full, and waits where too few are there.
func (t *Servers) full(copies int) bool {
	open := func(s *server) bool {
		stays := func(d wire.Disk) bool { return !s.drains(&d) }
		return s.connected() && !t.draining[s.id] && slices.ContainsFunc(s.beat.Disks, stays)
	}
	roomy := t.count(func(s *server) bool { return open(s) && s.space().Free > 0 })
	return roomy < copies && (t.count(open) >= copies || t.Connected() >= copies && t.away() == 0)
}

// roomComing reports whether free space may be about to come back: on a disk that is being opened, or on a chunkserver that
// has been away for less than Config.ServerWait and was not seen full.
func (t *Servers) roomComing() bool {
	recent := func(at time.Time) bool { return t.host.Now().Sub(at) < t.cfg.ServerWait }
	return slices.ContainsFunc(t.expected(), func(known state.ServerInfo) bool {
		s := t.byID[known.ID]
		switch {
		case t.draining[known.ID]:
			return false
		case s == nil:
			return recent(t.begun)
		}
		opening := slices.ContainsFunc(s.beat.Disks, func(d wire.Disk) bool { return d.Opening && !s.drains(&d) })
		if s.connected() {
			return opening
		}
		return recent(s.seen) && (opening || s.space().Free > 0)
	})
}

// Headroom is what mounts need to know of free space.
type Headroom struct {
	Known      bool           // a chunkserver is connected
	Unreserved uint64         // bytes that fit without a reservation, wherever a new chunk goes
	Short      []chunk.Server // have a disk that is nearly full
}

// Headroom looks at the disks of the connected chunkservers.
func (t *Servers) Headroom() Headroom {
	h, up, roomy := Headroom{Unreserved: math.MaxInt64}, 0, 0
	for _, s := range t.byID {
		if !s.connected() {
			continue
		}
		up++
		var most uint64 // of a disk where a new chunk may go
		short := false
		for i := range s.beat.Disks {
			d := &s.beat.Disks[i]
			most = max(most, d.Unreserved())
			short = short || !d.Failed && d.Free < d.Total/wire.NearlyFull
		}
		if short {
			h.Short = append(h.Short, s.id)
		}
		if most > 0 && !t.draining[s.id] {
			roomy++
			h.Unreserved = min(h.Unreserved, most)
		}
	}
	if roomy < min(t.cfg.MinCopies, up) {
		h.Unreserved = 0
	}
	h.Known = up > 0
	return h
}

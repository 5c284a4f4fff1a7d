package placement

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// Layout is the part of a Placement that knows where servers and disks are, which labels they have and which of them
// drain. It judges the copies of a chunk by their rule (rank.go), and finds the places for new ones (index.go).
type Layout struct {
	p *Placement

	known     map[chunk.Server]string // see SetKnown
	draining  map[chunk.Server]bool
	racks     numbering[string]
	labels    numbering[class.Labels]
	briefs    []brief // by the index of the server
	changes   uint64  // of anything that an index is built from
	moved     bool    // see Moved
	rejudging bool    // the sweep judges the places of all chunks, not only of those whose copies have changed

	policies []*policy            // by slot.rule; the first is that of all plain rules
	byKey    map[policyKey]uint16 // the others

	misplaced Misplaced

	// Room for the chunk that is being planned or drawn, so that no decision allocates it.
	held  sites
	moves tierRoom

	effort int // grows with the work done, by one in some 25 ns: calls end by it, since they have no clock
}

func newLayout(p *Placement) *Layout {
	l := &Layout{p: p, draining: map[chunk.Server]bool{}, byKey: map[policyKey]uint16{}}
	l.racks.number("")
	l.labels.number(class.Labels{})
	l.policies = []*policy{{l: l}}
	return l
}

// numbering gives values the numbers 0, 1, ... as they come.
type numbering[T comparable] struct {
	values  []T
	numbers map[T]int32
}

func (n *numbering[T]) number(v T) int32 {
	i, ok := n.numbers[v]
	if !ok {
		if n.numbers == nil {
			n.numbers = map[T]int32{}
		}
		i = int32(len(n.values))
		n.values, n.numbers[v] = append(n.values, v), i
	}
	return i
}

// location is what the Layout knows of one server.
type location struct {
	labels   class.Labels
	draining bool         // the server as a whole
	leaving  bool         // the server or one of its disks drains
	indexed  bool         // it was up at the last look
	groups   []*diskGroup // at least one
}

// brief is all that the judgement of most copies needs of their server. Briefs lie close together: a sweep is as fast
// as they stay in the processor's cache.
type brief struct {
	host  int32      // domain.id
	rack  int32      // in Layout.racks
	disks []diskKind // by their numbers, 0 for a disk that is not known
}

// diskKind is all that a rule can tell of a disk.
type diskKind struct {
	labels   int32 // in Layout.labels: those of the disk and of its server
	draining bool
	known    bool // false: it may be in any of several groups
}

// diskGroup is the disks of a server that no rule can tell apart.
type diskGroup struct {
	diskKind
	disks []*disk // none: the server does not describe its disks
	total uint64
	free  uint64
	roomy bool // it has more than the reserve free
	ample bool // it has the space for any part that is rebuilt

	// refuses is until when it is not asked for copies, having had no space for one. It still gets new chunks: a disk
	// keeps the last of its space for those.
	refuses int64
}

// unreserved is the greatest DiskInfo.Unreserved of the disks.
func (g *diskGroup) unreserved() (most uint64) {
	if len(g.disks) == 0 && g.roomy {
		return math.MaxUint64
	}
	for _, d := range g.disks {
		most = max(most, d.info.Unreserved)
	}
	return most
}

// refuse notes that some disks, or with nil all, have no space for copies until then.
func (loc *location) refuse(disks []uint64, until int64) {
	named := func(d *disk) bool { return slices.Contains(disks, d.info.ID) }
	for _, g := range loc.groups {
		if disks == nil || slices.ContainsFunc(g.disks, named) {
			g.refuses = until
		}
	}
}

// refusing reports whether one of some groups has just had no space for a copy.
func refusing(groups []*diskGroup, now int64) bool {
	return slices.ContainsFunc(groups, func(g *diskGroup) bool { return g.refuses > now })
}

// Layout returns that part.
func (p *Placement) Layout() *Layout { return p.layout }

// SetRack says in which rack a server is that ServerUp has entered. All servers without a rack count as one rack.
func (l *Layout) SetRack(id chunk.Server, rack string) {
	if srv, n := l.server(id), l.racks.number(rack); srv != nil && l.briefs[srv.index()].rack != n {
		l.briefs[srv.index()].rack = n
		l.relocated(srv)
		l.changed()
	}
}

// SetLabels gives the labels of a server that ServerUp has entered. Each of its disks has them beside its own.
func (l *Layout) SetLabels(id chunk.Server, labels class.Labels) {
	if srv := l.server(id); srv != nil && srv.loc.labels != labels {
		srv.loc.labels = labels
		l.regroup(srv)
		l.changed()
	}
}

// SetKnown gives the hosts of all servers of the changelog, of which some may not have come yet. It keeps the map.
func (l *Layout) SetKnown(hosts map[chunk.Server]string) {
	l.changeHosts(func() { l.known = hosts })
}

// changeHosts makes a change to servers that have not come, which matters only if it decides singleHost.
func (l *Layout) changeHosts(change func()) {
	was := l.singleHost()
	if change(); l.singleHost() != was {
		l.changed()
	}
}

// SetDraining says whether a server drains: it gets no new copy, and those that it has are moved. The server need not
// have come yet.
func (l *Layout) SetDraining(id chunk.Server, on bool) {
	if l.draining[id] == on {
		return
	}
	l.changeHosts(func() {
		if l.draining[id] = on; !on {
			delete(l.draining, id)
		}
	})
	if srv := l.server(id); srv != nil {
		l.regroup(srv)
		l.changed()
	}
}

func (l *Layout) server(id chunk.Server) *server {
	if i, ok := l.p.lookup(id); ok {
		return l.p.servers[i]
	}
	return nil
}

// changed has all chunks judged anew.
func (l *Layout) changed() {
	l.changes++
	l.rejudging = true
	l.p.startSweep()
}

// enroll takes in a new server, which may have the index of one that is gone.
func (l *Layout) enroll(srv *server) {
	i := srv.index()
	if i == len(l.briefs) {
		l.briefs = append(l.briefs, brief{})
	}
	l.p.hosts.assign(i, "")
	l.briefs[i] = brief{host: l.p.hosts.of[i].id}
	l.regroup(srv)
	if l.p.stripes.stats.Stripes > 0 {
		l.changed() // see singleHost
	}
}

// regroup sorts the disks of a server into groups, after anything but their space has changed.
func (l *Layout) regroup(srv *server) {
	loc, kinds := &srv.loc, make([]diskKind, 1+len(srv.disks.numbered))
	loc.draining = l.draining[srv.info.ID]
	loc.leaving, loc.groups = loc.draining, nil
	for _, d := range srv.disks.list {
		labels := l.labels.number(loc.labels.Union(class.LabelsOf(d.info.Labels)))
		kind := diskKind{labels: labels, draining: loc.draining || d.info.Draining, known: true}
		i := slices.IndexFunc(loc.groups, func(g *diskGroup) bool { return g.diskKind == kind })
		if i < 0 {
			i, loc.groups = len(loc.groups), append(loc.groups, &diskGroup{diskKind: kind})
		}
		loc.groups[i].disks = append(loc.groups[i].disks, d)
		kinds[d.number], loc.leaving = kind, loc.leaving || kind.draining
	}
	if len(loc.groups) == 0 {
		kind := diskKind{labels: l.labels.number(loc.labels), draining: loc.draining, known: true}
		loc.groups = []*diskGroup{{diskKind: kind}}
	}
	if len(loc.groups) == 1 {
		kinds = []diskKind{loc.groups[0].diskKind}
	}
	l.briefs[srv.index()].disks = kinds
	l.changes++
	l.refresh(srv)
}

// refresh takes in that a server has come or gone, has reported its copies, or has more or less space.
func (l *Layout) refresh(srv *server) {
	if srv.loc.indexed != srv.up {
		srv.loc.indexed = srv.up
		l.changes++
	}
	st := standingDown
	for _, g := range srv.loc.groups {
		l.measure(srv, g)
		switch {
		case g.draining:
		case srv.ready && g.roomy:
			st = standingOpen
		case srv.up:
			st = max(st, standingUp)
		}
	}
	hosts := &l.p.hosts
	open := hosts.open
	if hosts.set(srv.index(), st); hosts.open != open {
		l.p.startSweep() // whether two copies on one host could be apart depends on it
	}
}

// measure brings the space of a group up to date.
func (l *Layout) measure(srv *server, g *diskGroup) {
	free := g.free
	if g.total, g.free = srv.info.Total, srv.info.Free; len(srv.loc.groups) > 1 {
		g.total, g.free = 0, 0
		for _, d := range g.disks {
			g.total, g.free = g.total+d.info.Total, g.free+d.info.Free
		}
		l.p.stripes.reliefs += uint64(count(relieved(g.total, int64(free), int64(g.free))))
	}
	was := g.ample
	if g.ample = g.free > g.total/repairLeaves+chunk.Size; g.ample && !was && srv.ready {
		l.p.startSweep() // it may take parts that are to be rebuilt
	}
	if roomy := g.free > l.p.reserveOf(srv); roomy != g.roomy {
		g.roomy = roomy
		l.changes++
		if roomy && srv.ready {
			l.p.startSweep() // it may take what no other could
		}
	}
}

// reserveOf is the free space at which a server is too full to be used for the sake of its host or its labels.
func (p *Placement) reserveOf(srv *server) uint64 { return min(p.cfg.Reserve, srv.info.Total/4) }

// kindOf returns the kind of a copy's disk.
func (l *Layout) kindOf(c copyRef) diskKind {
	kinds := l.briefs[c.server()].disks
	if int(c.disk()) < len(kinds) {
		return kinds[c.disk()]
	}
	return kinds[0]
}

// drains reports whether a copy is known to be on a server or a disk that drains.
func (l *Layout) drains(c copyRef) bool { return l.kindOf(c).draining || l.p.serverOf(c).loc.draining }

// alike returns a copy as if it were on the first disk of its kind, so that copies compare equal if they are judged so.
func (l *Layout) alike(c copyRef) copyRef {
	return c.on(uint8(slices.Index(l.briefs[c.server()].disks, l.kindOf(c))))
}

package placement

import "slices"

// domain is a failure domain: servers that can fail together.
type domain struct {
	name    string // empty: one server of which nobody has said where it is
	mark    uint64 // see domains.marks
	servers int
	up      int // of them
	open    int // of those that are up
}

// standing is what a server can do for its domain.
type standing uint8

const (
	standingDown standing = iota
	standingUp            // it can take a copy that is needed
	standingOpen          // also one that is only moved: it has reported its copies and has more than the reserve free
)

// domains divides all servers into failure domains of one kind, and keeps the counts by which a question about one
// chunk needs no look at other servers than its own. It does not know what its kind is: hosts are one division, racks
// or the values of a label would each be another.
type domains struct {
	byName   map[string]*domain
	of       []*domain  // by the index of the server
	standing []standing // likewise
	marks    []uint64   // likewise: one bit, the same for the servers of a domain and seldom for others
	up, open int        // domains with such a server
	changes  uint64     // of all that
}

// assign puts a server into the domain of a name, or with no name into one of its own, and reports whether that is a
// change. The server is a known one or the next.
func (ds *domains) assign(server int, name string) bool {
	if server == len(ds.of) {
		ds.of, ds.standing = append(ds.of, &domain{servers: 1}), append(ds.standing, standingDown)
		ds.marks = append(ds.marks, 0) // it shares its domain with none
	}
	old, was := ds.of[server], ds.standing[server]
	if old.name == name {
		return false
	}
	ds.set(server, standingDown)
	if old.servers--; old.servers == 0 {
		delete(ds.byName, old.name)
	}
	d := ds.byName[name]
	if d == nil {
		if d = (&domain{name: name}); name != "" {
			d.mark = 1 << (len(ds.byName) % 64)
			ds.byName[name] = d
		}
	}
	d.servers++
	ds.of[server], ds.marks[server] = d, d.mark
	ds.set(server, was)
	return true
}

// set notes the standing of a server.
func (ds *domains) set(server int, now standing) {
	d, was := ds.of[server], ds.standing[server]
	if now == was {
		return
	}
	ds.count(d, was, -1)
	ds.count(d, now, 1)
	ds.standing[server] = now
	ds.changes++
}

func (ds *domains) count(d *domain, st standing, by int) {
	ds.up, ds.open = ds.up-min(d.up, 1), ds.open-min(d.open, 1)
	if st >= standingUp {
		d.up += by
	}
	if st == standingOpen {
		d.open += by
	}
	ds.up, ds.open = ds.up+min(d.up, 1), ds.open+min(d.open, 1)
}

// openBeside reports whether a domain that has none of some copies can take one that is moved.
func (ds *domains) openBeside(sp spread) bool {
	return ds.open > sp.distinct(func(d *domain) bool { return d.open > 0 })
}

// misplaced reports whether two of some copies share a domain while another domain could take one.
func (ds *domains) misplaced(sp spread) bool { return sp.width() < len(sp) && ds.openBeside(sp) }

// fewest is the least number of some copies that any domain with a server that is up has.
func (ds *domains) fewest(sp spread) int {
	if ds.up > sp.distinct(func(d *domain) bool { return d.up > 0 }) {
		return 0
	}
	least := len(sp)
	for _, d := range sp {
		if d.up > 0 {
			least = min(least, sp.in(d))
		}
	}
	return least
}

// spread has the domain of each of some copies of a chunk.
type spread []*domain

// in counts the copies in a domain.
func (sp spread) in(d *domain) (n int) {
	for _, other := range sp {
		if other == d {
			n++
		}
	}
	return n
}

// most is the greatest number of copies in one domain.
func (sp spread) most() (n int) {
	for _, d := range sp {
		n = max(n, sp.in(d))
	}
	return n
}

// distinct counts the domains that have a copy and that is holds for.
func (sp spread) distinct(is func(*domain) bool) (n int) {
	for i, d := range sp {
		if is(d) && !slices.Contains(sp[:i], d) {
			n++
		}
	}
	return n
}

// width counts the domains that have a copy.
func (sp spread) width() int { return sp.distinct(func(*domain) bool { return true }) }

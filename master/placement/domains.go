package placement

// domain is a failure domain: servers that can fail together.
type domain struct {
	name    string // empty: one server of which nobody has said where it is
	id      int32  // of no other, and not 0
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

// domains divides all servers into failure domains by their hosts, and keeps the counts by which a question about one
// chunk needs no look at other servers than its own. A server that drains counts as down.
type domains struct {
	byName   map[string]*domain
	of       []*domain  // by the index of the server
	standing []standing // likewise
	marks    []uint64   // likewise: one bit, the same for the servers of a domain and seldom for others
	up, open int        // domains with such a server
	lastID   int32
}

// assign puts a server into the domain of a name, or with no name into one of its own, and reports whether that is a
// change. The server is a known one or the next.
func (ds *domains) assign(server int, name string) bool {
	if server == len(ds.of) {
		ds.lastID++
		ds.of, ds.standing = append(ds.of, &domain{id: ds.lastID, servers: 1}), append(ds.standing, standingDown)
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
		ds.lastID++
		if d = (&domain{name: name, id: ds.lastID}); name != "" {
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

// openBeside reports whether a host that has none of some copies can take one that is moved.
func (ds *domains) openBeside(held []site) bool {
	used := 0
	for i, s := range held {
		used += count(ds.of[s.server].open > 0 && s.beside(held[:i]).host == 0)
	}
	return ds.open > used
}

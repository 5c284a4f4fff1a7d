package sim

// network joins the hosts. Host numbers from 0 on are those of masters and
// metaloggers; clients are reached whatever happens to the links between those.
type network struct {
	w    *world
	cut  map[[2]int]bool // from, to
	away *host           // stays cut off when the rest is mended
}

// blocked tells whether nothing gets from one host to another.
func (n *network) blocked(from, to int) bool {
	return n.cut[[2]int{from, to}] || n.away != nil && (n.away.n == from || n.away.n == to)
}

// send delivers something after a while, once, twice or never. A message to a
// host whose power is off is lost.
func (n *network) send(from, to int, do func()) {
	w := n.w
	copies := 1
	if !w.Calm && from != to {
		if n.blocked(from, to) || w.One(w.plan.loss) {
			return
		}
		if w.One(4 * w.plan.loss) {
			copies = 2
		}
	}
	for range copies {
		d := w.Between(30*us, 400*us)
		if !w.Calm && w.One(50) {
			d += w.Between(0, []nanos{5 * ms, 50 * ms, 600 * ms}[w.Rng.IntN(3)])
		}
		w.After(d, func() {
			if !n.blocked(from, to) {
				do()
			}
		})
	}
}

// isolate cuts a host off from all others, in both directions.
func (n *network) isolate(h int) {
	for _, o := range n.w.hosts {
		n.cut[[2]int{h, o.n}], n.cut[[2]int{o.n, h}] = true, true
	}
}

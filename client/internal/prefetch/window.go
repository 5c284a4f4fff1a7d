package prefetch

const (
	pause    = 1e9 // without a use, after which a window begins anew
	halfLife = 5e9 // of a window in use, so that what was fetched in vain does not block it for ever
)

// window bounds what is fetched ahead for one need. It grows by what programs use. What was fetched takes room in it
// until it is used, so waste shrinks it.
type window struct {
	size, most int64
	unused     int64
	last       int64 // use
	halved     int64
}

func (w *window) resize(most int64) { w.most, w.size = most, min(w.size, most) }

// use notes that a program has used an amount. hit: it was fetched ahead.
func (w *window) use(now, amount int64, hit bool) {
	switch {
	case !w.open(now):
		w.size, w.unused, w.halved = 0, 0, now
	case now-w.halved > halfLife:
		w.size, w.unused, w.halved = w.size/2, w.unused/2, now
	}
	if w.last, w.size = now, min(w.size+amount, w.most); hit {
		w.unused = max(w.unused-amount, 0)
	}
}

// open reports whether a program is at work.
func (w *window) open(now int64) bool { return w.size > 0 && now-w.last <= pause }

// take reports whether an amount fits, and then counts it as fetched.
func (w *window) take(amount int64) bool {
	fits := w.unused+amount <= w.size
	if fits {
		w.unused += amount
	}
	return fits
}

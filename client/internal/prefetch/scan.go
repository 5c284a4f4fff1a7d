package prefetch

import "github.com/varvefs/varve/inode"

const (
	// horizon is how many entries a scan looks ahead. A file that is read counts one more for each horizonBytes.
	horizon      = 512
	horizonBytes = 16 << 10
	// ownFiles is how many entries of the program's directory come before any subdirectory, since many programs take
	// the files first.
	ownFiles = horizon / 4
	// shuffledMost is how many windows of unread data a program may have before it that reads in no order. Of a larger
	// set, what is fetched would be evicted before its turn.
	shuffledMost = 4
)

// scan is a depth-first walk through the hints, ahead of a program.
type scan struct {
	p     *Policy
	order order
	needs needSet
	left  int // of the horizon
	batch *Batch
}

// scan adds to b what follows a place, as far as the windows allow.
func (p *Policy) scan(now int64, from place, b *Batch) {
	s := scan{p: p, order: from.dir.votes.order(), left: ownFiles, batch: b}
	for need := range needs {
		w := &p.windows[need]
		futile := need == Bytes && s.order == anyOrder && p.unread > shuffledMost*w.most
		if from.dir.needs.has(need) && w.open(now) && !futile {
			s.needs.add(need)
		}
	}
	if s.needs == 0 {
		return
	}
	s.dir(from, false)
	// Outdated hints may form a cycle, so each step up or down counts.
	for s.left = horizon; from.dir != nil && s.left > 0; from = p.walkedParent(from.dir) {
		s.dir(from, true)
		s.left--
	}
}

// dir looks at the entries that follow a place. In no order, those before it follow the last one.
func (s *scan) dir(from place, descend bool) {
	d := from.dir
	first, end := d.position(s.order, from.index)+1, len(d.entries)
	if s.order == anyOrder {
		end += first
	}
	for i := first; i < end && s.left > 0; i++ {
		s.left--
		e := d.at(s.order, i%len(d.entries))
		if s.take(e, Xattrs) {
			s.batch.Xattrs = append(s.batch.Xattrs, e.ino)
		}
		switch {
		case s.take(e, Target):
			s.batch.Targets = append(s.batch.Targets, e.ino)
		case e.kind != inode.Dir:
			s.file(e)
		case descend:
			s.subdirectory(e)
		}
	}
}

func (s *scan) file(e *entry) {
	if s.needs.has(Bytes) && !e.used.has(Bytes) {
		s.left -= int(e.bytes() / horizonBytes)
	}
	if s.take(e, Bytes) {
		s.batch.Read = append(s.batch.Read, e.ino)
	}
	if s.take(e, Change) || s.take(e, Unlink) {
		s.batch.Write = append(s.batch.Write, e.ino)
	}
}

func (s *scan) subdirectory(e *entry) {
	switch d := s.p.dirs[e.ino]; {
	case d != nil && !d.entered.has(s.p.last.need) && !d.pages.busy:
		if s.take(e, Names) {
			s.batch.Write = append(s.batch.Write, e.ino)
		}
		s.dir(place{d, -1}, true)
	case d == nil && s.p.size < s.p.most && s.take(e, Entries):
		page := s.p.directory(e.ino).pages.all(e.ino, int(e.size))
		page.Below, page.Bare = true, !s.needs.has(Bytes)
		s.batch.Pages = append(s.batch.Pages, page)
		fallthrough
	case d != nil && d.pages.busy:
		s.left -= int(e.size)
	}
}

// take reports whether to fetch something of an entry.
func (s *scan) take(e *entry, need Need) bool {
	if !s.needs.has(need) {
		return false
	}
	cost := e.cost(need)
	if cost == 0 || !s.p.windows[need].take(cost) {
		return false
	}
	e.fetched.add(need)
	return true
}

package sim

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
)

// Images: who takes them, and how they get to those who need them.

// maySave takes an image now and then, and lets go of the log behind it when it
// is on the disk.
func (p *process) maySave() {
	due := p.w.plan.imageEntries
	if p.helm.Leading() {
		due *= 2 // a leader leaves it to a standby, unless none does it
	}
	if p.dead || p.st == nil || p.saving || p.index < p.imageAt+due {
		return
	}
	p.saving, p.imageAt = true, p.index
	at := position{p.index, p.term}
	view := p.st.Freeze()
	var b bytes.Buffer
	err := image.Write(&b, view, image.Meta{Index: at.index, Term: at.term, Digest: p.digests.Last().Entries})
	view.Release()
	if err != nil {
		p.w.Failf("%v: image: %v", p.h, err)
	}
	p.w.After(p.w.Between(1*ms, 80*ms), func() {
		p.saving = false
		if !p.dead && p.keepImage(at, b.Bytes()) {
			p.w.stats.Images++
		}
	})
}

// adoptImage puts an image on the disk.
func (p *process) adoptImage(at position, b []byte) bool {
	if slices.ContainsFunc(p.images, func(have position) bool { return have.index == at.index }) {
		return true
	}
	if err := p.h.disk.Replace(imageName(at.index), b); err != nil {
		p.fail(err)
		return false
	}
	p.images = append(p.images, at)
	slices.SortFunc(p.images, func(a, b position) int { return cmp.Compare(b.index, a.index) })
	return true
}

// keepImage puts an image on the disk and removes those before the last.
func (p *process) keepImage(at position, b []byte) bool {
	if !p.adoptImage(at, b) {
		return false
	}
	for len(p.images) > 2 {
		if err := p.h.disk.Remove(imageName(p.images[2].index)); err != nil {
			p.fail(err)
			return false
		}
		p.images = slices.Delete(p.images, 2, 3)
	}
	if oldest := p.images[len(p.images)-1].index; oldest <= p.log.Status().Applied {
		if err := p.log.Compact(oldest); err != nil {
			p.w.Failf("%v: compact at %d: %v", p.h, oldest, err)
		}
	}
	return true
}

func (p *process) newestImage() uint64 {
	if len(p.images) == 0 {
		return 0
	}
	return p.images[0].index
}

// fetch is journal.Config's Fetch: one transfer at a time.
func (p *process) fetch(from, index uint64) {
	if p.fetching {
		return
	}
	p.fetching = true
	p.transfer(from, index, func(at position, b []byte, members journal.Members) {
		p.log.Learn(members, func(err error) {
			p.w.After(1, func() {
				if err == nil && !p.dead && p.adoptImage(at, b) {
					p.log.Install(at.index, at.term)
					p.wakeDriver()
				}
			})
		})
		p.wakeDriver()
	})
}

// transfer gets the newest image of a voter, if it holds entry index.
func (p *process) transfer(from, index uint64, done func(position, []byte, journal.Members)) {
	w := p.w
	w.After(w.Between(1*ms, 300*ms), func() {
		p.fetching = false
		h := w.voter(from)
		if p.dead || h == nil || h.proc == nil || w.net.blocked(h.n, p.h.n) || w.net.blocked(p.h.n, h.n) {
			return
		}
		q := h.proc
		if q.newestImage() < index || index == 0 {
			return
		}
		b, err := h.disk.Read(imageName(q.newestImage()))
		if err != nil {
			return
		}
		meta, err := image.Verify(bytes.NewReader(b))
		if err != nil {
			w.Failf("%v: image %d: %v", h, q.newestImage(), err)
		}
		w.stats.Fetched++
		w.Notef("%v has fetched the image of %d from %v", p.h, meta.Index, h)
		at := position{meta.Index, meta.Term}
		done(at, b, q.log.Members())
	})
}

// collect is the metalogger's: it fetches what is newer than what it has.
func (p *process) collect() {
	if p.dead {
		return
	}
	p.w.After(p.h.real(2000*ms), p.collect)
	if p.h.master || p.stopped > p.w.Now || p.fetching {
		return
	}
	for _, h := range p.w.hosts {
		if b := p.beats[h.id]; b.ImageAt > p.newestImage() && b.ImageAt <= p.index {
			p.fetching = true
			p.transfer(b.ID, b.ImageAt, func(at position, data []byte, _ journal.Members) {
				if at.index <= p.index {
					p.keepImage(at, data)
				}
			})
			return
		}
	}
}

package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Which server is fullest changes while excess copies are deleted, so the members of a family that is not known would
// leave different servers, and free next to nothing. Therefore the servers that are to lose a copy are first asked what
// it shares, one after the other. Nothing is doomed meanwhile: after each answer the chunk is considered anew.

// inquiryMost is the number of chunks that wait for a server's answer after which others stay in their queue.
const inquiryMost = 1024

// Question asks a server for the families of some chunks.
type Question struct {
	Server chunk.Server
	Chunks []chunk.ID
	of     *inquiry
}

// inquiry is the chunks about which a server is to be asked.
type inquiry struct {
	chunks []chunk.ID
	open   bool // a Question about the first of them is under way
}

// Inquire says whether excess copies wait for Questions and Answered.
func (fs *Families) Inquire(on bool) { fs.inquiring = on }

// inquire reports whether the excess copies of a chunk, a set of places in v.valid, wait for an answer.
func (fs *Families) inquire(id chunk.ID, v *survey, excess uint32) (_ verdict, waits bool) {
	var asked chunk.Server // the questions begin again if the one that has answered is no longer chosen
	for k, c := range v.valid {
		if excess>>k&1 != 0 && fs.p.serverOf(c).info.ID == fs.answered {
			asked = fs.answered
		}
	}
	var next *server
	for k, c := range v.valid {
		srv := fs.p.serverOf(c)
		if fs.inquiring && excess>>k&1 != 0 && !v.held[k].draining && srv.info.ID > asked &&
			(next == nil || srv.info.ID < next.info.ID) && !fs.shares(id, c.server()) {
			next = srv
		}
	}
	if next == nil {
		return settled, false
	}
	if fs.answered == 0 && len(next.inquiry.chunks) >= inquiryMost {
		return busy, true
	}
	next.inquiry.chunks = append(next.inquiry.chunks, id)
	return settled, true
}

// Questions returns what is to be asked now. Each must be Answered, also if it fails.
func (fs *Families) Questions() (list []Question) {
	for _, srv := range fs.p.servers {
		if q := &srv.inquiry; !q.open && len(q.chunks) > 0 {
			q.open = true
			list = append(list, Question{srv.info.ID, slices.Clone(q.chunks[:min(len(q.chunks), fs.p.cfg.DeleteBatch)]), q})
		}
	}
	return list
}

// Answered ends a Question, after Learn. Chunks that are cut off its end are asked about again.
func (fs *Families) Answered(now int64, q Question) (out []Order) {
	p := fs.p
	*q.of = inquiry{chunks: q.of.chunks[len(q.Chunks):]}
	p.flow.now, fs.answered = now, q.Server
	for _, id := range q.Chunks {
		ref, ok := p.table.find(id)
		if !ok {
			continue
		}
		if s := p.table.at(ref); s.place == placeNone || s.place == placeExcess {
			if s.place = placeNone; p.consider(now, ref, &out) == busy {
				p.recount(ref)
			}
		}
	}
	fs.answered = 0
	p.flow.endRound()
	return out
}

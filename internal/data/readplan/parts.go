package readplan

import (
	"github.com/varvefs/varve/status"
)

// part is what a Plan knows of one part. All its spans and segments are whole blocks.
type part struct {
	need     span      // the range that the result needs; empty for parity
	asked    span      // the range requested so far, each byte once
	stored   []segment // the answers
	computed []segment // decoded from other parts; if not nil, it covers need

	askedSums bool
	sums      []byte // the part's stripe.Sums for Plan.rows

	pending int   // requests without an answer
	late    bool  // slow to answer, or excluded by Options.Avoid
	err     error // not nil: the part has failed, and is not asked again
	gone    bool  // the part has no replica, and none will return
}

// hopeless reports whether it is of no use to wait for the part.
func (v *part) hopeless() bool { return v.gone || v.damaged() }

// from returns what was read of the part from at on, as far as it is in one piece.
func (v *part) from(at uint32) []byte {
	for _, s := range v.stored {
		if at >= s.at && at-s.at < uint32(len(s.data)) {
			return s.data[at-s.at:]
		}
	}
	return nil
}

// has reports whether all of s was read.
func (v *part) has(s span) bool {
	for at := s.from; at < s.to; {
		n := len(v.from(at))
		if n == 0 {
			return false
		}
		at += uint32(n)
	}
	return true
}

// damaged reports whether the part has failed with status.Corrupt.
func (v *part) damaged() bool { return status.CodeOf(v.err) == status.Corrupt }

// ready reports whether the needed range of the part has been read or decoded.
func (v *part) ready() bool { return v.computed != nil || v.has(v.need) }

// segments returns the part's bytes for the result: the decoded ones, or else those that were read.
func (v *part) segments() []segment {
	if v.computed != nil {
		return v.computed
	}
	return v.stored
}

// advance decodes what can be, makes the requests that are due, and finds out whether the Plan is done.
func (p *Plan) advance() {
	missing := p.missing()
	for !missing.empty() && p.decode(missing) {
		missing = p.missing()
	}
	if i := p.beyondRepair(); i >= 0 {
		p.giveUp(i)
		return
	}
	if !missing.empty() {
		p.askSources(missing)
	}
	waitsFor := -1
	for i := range p.parts {
		if v := &p.parts[i]; !v.ready() {
			if waitsFor = i; v.err == nil && !v.late {
				p.ask(i, v.need)
			}
		}
	}
	switch {
	case waitsFor < 0:
		p.done = true
	case p.pending == 0:
		p.giveUp(waitsFor)
	}
}

// missing is the range of the parts that has to be decoded.
func (p *Plan) missing() (s span) {
	for i := range p.parts {
		if v := &p.parts[i]; (v.err != nil || v.late) && !v.ready() {
			s = s.hull(v.need)
		}
	}
	return s
}

// count returns the number of parts for which the function is reports true.
func (p *Plan) count(is func(*part) bool) (n int) {
	for i := range p.parts {
		if is(&p.parts[i]) {
			n++
		}
	}
	return n
}

// beyondRepair returns a part that is needed and can be neither read nor computed, or -1.
func (p *Plan) beyondRepair() int {
	if p.count(func(v *part) bool { return v.err != nil }) > int(p.g.M) {
		for i := range p.parts {
			if v := &p.parts[i]; v.err != nil && !v.ready() {
				return i
			}
		}
	}
	return -1
}

// askSources asks K parts for a range that is to be decoded, and a parity part for the stripe.Sums. It asks all
// remaining parts if fewer than K are prompt, or after a checksum mismatch.
func (p *Plan) askSources(s span) {
	prompt := func(v *part) bool { return v.err == nil && (!v.late || v.has(s)) }
	all := p.mismatch || p.count(prompt) < int(p.g.K)
	sums := p.count(func(v *part) bool { return v.sums != nil || v.askedSums && v.err == nil && !v.late }) > 0
	for i, n := 0, 0; i < len(p.parts) && (all || n < int(p.g.K) || !sums); i++ {
		v := &p.parts[i]
		if v.err != nil || !all && !prompt(v) {
			continue
		}
		if n++; all || n <= int(p.g.K) {
			p.ask(i, s.hull(v.need))
		}
		if i >= int(p.g.K) && !v.askedSums && (all || !sums) {
			at, length := p.g.SumsRange(p.rows.from, p.rows.to)
			p.request(Request{Part: i, Off: at, Len: length, Sums: true})
			v.askedSums, sums = true, true
		}
	}
}

// ask requests what was not yet requested of a range of a part.
func (p *Plan) ask(i int, s span) {
	v := &p.parts[i]
	had := v.asked
	if had.empty() {
		had = span{s.to, s.to}
	}
	v.asked = v.asked.hull(s)
	for _, more := range [...]span{{v.asked.from, had.from}, {had.to, v.asked.to}} {
		if !more.empty() {
			p.request(Request{Part: i, Off: more.from, Len: more.len()})
		}
	}
}

// giveUp ends the Plan for want of a part. Of all errors it takes the one that says most about what may help.
func (p *Plan) giveUp(culprit int) {
	hope := p.count((*part).hopeless) <= int(p.g.M)
	var err error
	for i := range p.parts {
		if v := &p.parts[i]; hope && !v.gone && urgency(v.err) > urgency(err) {
			culprit, err = i, v.err
		}
	}
	if err == nil {
		err = status.Errorf(status.Corrupt, "chunk %v: too few parts are left that match their checksums", p.loc.Chunk)
	}
	p.fail(culprit, err)
}

// urgency ranks errors for giveUp, which reports the highest. It is 0 for nil and for status.Corrupt.
func urgency(err error) int {
	switch code := status.CodeOf(err); {
	case err == nil, code == status.Corrupt:
		return 0
	case code == status.LockedOut:
		return 4
	case code == status.BadToken:
		return 3
	case code == status.NoChunk:
		return 2
	}
	return 1
}

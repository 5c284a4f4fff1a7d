package writeback

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What the simulation has in addition for a file of a coded class.

var simCode = stripe.Geometry{K: 2, M: 1}

// part is one that the mount writes.
type part struct {
	at      *server
	bytes   []byte // without the table of checksums
	made    bool
	durable bool
}

// stripes is what the master and the chunkservers have of the file's stripes.
type stripes struct {
	data  map[chunk.ID][spans]byte // by the number of part 0
	parts map[chunk.ID]*part       // that are reserved
}

// restarted loses the parts that a server has not made durable.
func (t *stripes) restarted(v *server) {
	for _, p := range t.parts {
		if p.at == v && !p.durable {
			p.bytes, p.made = nil, false
		}
	}
}

// below returns the byte at a mark that shows through a hole of the replicas; false: the stripe is gone.
func (m *master) below(s *wire.Stripe, i int) (byte, bool) {
	if _, off := at(i); s == nil || off >= s.Valid || stripe.Hidden(s.Hidden).Has(off/stripe.Unit) {
		return 0, true
	}
	data, ok := m.stripes.data[s.Parts[0].Chunk]
	return data[i], ok
}

// setStripe gives a chunk a stripe in place of any that it had.
func (m *master) setStripe(k *leasedChunk, first chunk.ID, length uint32, data [spans]byte) {
	if k.loc.Stripe != nil {
		delete(m.stripes.data, k.loc.Stripe.Parts[0].Chunk)
	}
	m.stripes.data[first] = data
	k.loc.Stripe = &wire.Stripe{K: simCode.K, Valid: length, Parts: []wire.Part{{Chunk: first}}}
}

// clip lowers how many bytes of a chunk count.
func (k *leasedChunk) clip(valid uint32) {
	k.loc.Valid = min(k.loc.Valid, valid)
	if k.loc.Stripe != nil {
		s := *k.loc.Stripe
		s.Valid = min(s.Valid, valid)
		k.loc.Stripe = &s
	}
}

// bare frees the number of a coded chunk, and with it the overlay.
func (m *master) bare(k *leasedChunk, size int64) {
	for _, v := range m.s.servers {
		delete(v.copies, k.loc.Chunk)
	}
	m.last++
	k.loc.Chunk, k.loc.Version, k.loc.Min, k.loc.Bare, k.loc.Fresh, k.set = m.last, 1, 1, true, false, nil
	k.clip(uint32(min(size-int64(k.loc.Index)*chunk.Size, chunk.Size)))
}

// convert codes or folds some of the chunks that have no lease.
func (m *master) convert() {
	for index := range uint32(2) {
		k := m.chunks[index]
		if k == nil || k.leased || k.loc.Bare || m.s.rnd.IntN(3) == 0 {
			continue
		}
		m.s.logf("chunk %d is coded", index)
		m.last++
		m.setStripe(k, m.last, k.loc.Valid, m.read())
		m.bare(k, m.size)
	}
}

// leasedAs returns a chunk if the mount has its lease.
func (m *master) leasedAs(index uint32, id chunk.ID) (*leasedChunk, error) {
	k := m.chunks[index]
	if !m.w || k == nil || !k.leased || k.loc.Chunk != id {
		return nil, status.NoLease
	}
	return k, nil
}

func (m *master) hide(req *wire.Hide) error {
	k, err := m.leasedAs(req.Index, req.Chunk)
	if err != nil {
		return err
	}
	s := *k.loc.Stripe
	s.Hidden = stripe.Hidden(s.Hidden).With(req.From, req.To)
	k.loc.Stripe = &s
	if m.s.wild(8) {
		return status.Timeout
	}
	return nil
}

func (m *master) newParts(req *wire.NewParts, reply *wire.PartsReply) error {
	if _, err := m.leasedAs(req.Index, req.Chunk); err != nil {
		return err
	}
	reply.K = simCode.K
	for _, i := range m.s.rnd.Perm(len(m.s.servers)) {
		if v := m.s.servers[i]; len(reply.Parts) < simCode.Parts() && !slices.Contains(req.Exclude, v.id) {
			m.last++
			m.stripes.parts[m.last] = &part{at: v}
			reply.Parts = append(reply.Parts, wire.Part{Chunk: m.last, Replicas: []wire.Replica{{Server: v.id}}})
		}
	}
	if len(reply.Parts) < simCode.Parts() || m.s.wild(20) {
		return status.NoServers
	}
	return nil
}

func (m *master) sealStripe(req *wire.SealStripe) ([]wire.ChunkLoc, error) {
	k, err := m.leasedAs(req.Index, req.Chunk)
	if err != nil {
		return nil, err
	}
	if m.stripes.parts[req.Parts[0]] == nil || m.s.wild(10) {
		return nil, status.NoChunk
	}
	for i, v := range m.s.servers {
		if v.copies[req.Chunk] != nil {
			m.s.fail("a stripe is sealed under an overlay on server %d", i+1)
		}
	}
	if s := k.loc.Stripe; s != nil && s.Valid > req.Length {
		m.s.fail("a stripe of %d bytes replaces one of %d", req.Length, s.Valid)
	}
	if slices.ContainsFunc(req.Parts, func(id chunk.ID) bool { return !m.stripes.parts[id].durable }) {
		m.s.fail("a stripe is sealed before its parts are durable")
	}
	var data [spans]byte
	for i := range marks {
		if index, off := at(i); index == req.Index && off < req.Length {
			n, in := simCode.Locate(off)
			data[i] = m.stripes.parts[req.Parts[n]].bytes[in]
		}
	}
	maps.DeleteFunc(m.stripes.parts, func(id chunk.ID, _ *part) bool { return slices.Contains(req.Parts, id) })
	m.setStripe(k, req.Parts[0], req.Length, data)
	k.loc.Valid = chunk.Size
	if m.s.wild(10) {
		return nil, status.Timeout
	}
	return m.reply(k), nil
}

// ask carries out a step that is a request about a stripe.
func (s *sim) ask(w *Chunk, st *Step) {
	var parts wire.PartsReply
	var locs []wire.ChunkLoc
	var err error
	s.call()
	switch req := st.Request.(type) {
	case *wire.Hide:
		err = s.m.hide(req)
	case *wire.NewParts:
		err = s.m.newParts(req, &parts)
	case *wire.SealStripe:
		locs, err = s.m.sealStripe(req)
	}
	s.logf("%T %+v: %v", st.Request, st.Request, err)
	s.reply()
	s.others()
	switch st.Do {
	case Hide:
		w.Hid(s.now, st, err)
	case AskParts:
		w.GotParts(s.now, st, &parts, err)
	default:
		w.Sealed(s.now, st, locs, err)
	}
}

// writeParts carries out a WriteParts.
func (s *sim) writeParts(w *Chunk, st *Step) {
	enc, waiting := st.Encoder, 0
	conns, errs := make([]*conn, len(enc.Parts)), make([]error, len(enc.Parts))
	s.sleep(s.rnd.Int64N(50e6))
	for i, p := range enc.Parts {
		conns[i], errs[i] = s.m.server(p.Replicas[0].Server).dial()
	}
	send := func(i int, do func(*part) error) {
		if errs[i] == nil {
			errs[i] = conns[i].err
		}
		if errs[i] != nil {
			return
		}
		waiting++
		conns[i].queue = append(conns[i].queue, &request{
			do: func() error { return do(s.m.stripes.parts[enc.Parts[i].Chunk]) },
			done: func(err error) {
				if waiting--; err != nil {
					errs[i] = err
				}
			},
		})
	}
	await := func() {
		for waiting > 0 {
			s.others()
		}
	}
	for b := enc.Next(); b != nil; b = enc.Next() {
		for _, pw := range b.Writes {
			send(pw.Part, func(p *part) error { return p.write(&pw) })
		}
		await()
		b.Release()
	}
	for i := range conns {
		send(i, func(p *part) error { p.durable = p.made; return nil })
	}
	await()
	s.logf("parts of chunk %d are written: %v", w.index, errs)
	w.PartsWritten(s.now, st, errs)
}

func (p *part) write(w *PartWrite) error {
	if p.made = p.made || w.Write.Create; !p.made {
		return status.NoChunk
	}
	if int(w.Write.Off) == len(p.bytes) {
		p.bytes = append(p.bytes, w.Data...)
	}
	return nil
}

// streamOrPunch does what matters to stripes: it writes from the start of a chunk on, or makes zeros of a wide range.
func (s *sim) streamOrPunch() {
	from := s.rnd.IntN(spans - 1)
	switch to := from + 1 + s.rnd.IntN(spans-1-from); {
	case s.rnd.IntN(2) == 0 && marks[to] <= s.size:
		s.zero(from, to)
	case s.rnd.IntN(2) == 0:
		s.write(0, 2+s.rnd.IntN(5))
	default:
		s.write(slices.Index(marks, chunk.Size), spans-1-s.rnd.IntN(2))
	}
}

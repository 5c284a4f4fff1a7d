package reader

import "github.com/varvefs/varve/engine"

// Disk is a read of a disk of this host that is carried out by somebody else, together with others.
type Disk struct {
	FD  int
	Buf []byte
	Off int64

	places *placeMap
	first  int
	span   span
}

// Disk returns the read of a disk that brings all of rd, or nil where more has to be done, or waited
// for. Take must follow when Buf is filled, or is not to be used any more.
func (rd *Read) Disk() *Disk {
	if len(rd.wants) != 1 || len(rd.runs) > 0 || rd.wants[0].where == nil || rd.wants[0].load != nil {
		return nil
	}
	w := &rd.wants[0]
	select {
	case <-w.where.ready:
	default:
		return nil
	}
	m, end := w.where.places, w.off+uint32(len(w.dst))
	i := m.first(w.off)
	if m.again.Load() != 0 || i == len(m.list) || m.list[i].off >= end {
		return nil
	}
	s := m.span(i, w.off, end)
	if s.next < len(m.list) && m.list[s.next].off < end || !s.file.hold() {
		return nil
	}
	if !s.file.begin() {
		s.file.release()
		return nil
	}
	return &Disk{FD: s.file.fd, Buf: engine.Alloc(int(s.to - s.from)), Off: s.from, places: m, first: i, span: s}
}

// Take ends a read of a disk that has brought n bytes, and so rd. False: those are not what was to be
// read, and Do finds out why.
func (rd *Read) Take(d *Disk, n int) bool {
	d.span.file.end()
	d.span.file.release()
	defer engine.Free(d.Buf)
	w := &rd.wants[0]
	if n != len(d.Buf) || d.places.take(d.first, &d.span, d.Buf, w.dst, w.off) != nil {
		return false
	}
	d.places.zero(d.first, w.dst, w.off)
	rd.r.met.shortReads.Inc()
	rd.r.met.shortBytes.Add(len(w.dst))
	rd.r.met.bytes.Add(rd.bytes)
	return true
}

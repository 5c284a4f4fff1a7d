package stream

import (
	"io"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/data/delta"
)

// The tags of items. The numbers are on disk: append only.
const (
	tagHeader byte = iota + 1
	tagRecord
	tagExtent
	tagCheckpoint
	tagEnd
)

type count uint64

func (n *count) Fields(c *codec.Codec) { c.U64((*uint64)(n)) }

// NewWriter returns a Sink that writes a stream. It refuses what Read would. The caller syncs out after End.
func NewWriter(out io.Writer) delta.Sink { return delta.Checked(&writer{out: out}) }

type writer struct {
	chain
	out          io.Writer
	items, frame []byte
}

func (w *writer) Begin(h delta.Header) error        { return w.put(tagHeader, &h) }
func (w *writer) Record(r delta.Record) error       { return w.put(tagRecord, &r) }
func (w *writer) Extent(e delta.Extent) error       { return w.put(tagExtent, &e) }
func (w *writer) Checkpoint(p delta.Position) error { return w.put(tagCheckpoint, &p) }
func (w *writer) End(records uint64) error          { return w.put(tagEnd, (*count)(&records)) }

func (w *writer) put(tag byte, item codec.Fields) error {
	w.items = codec.Append(append(w.items, tag), item)
	if len(w.items) < fullFrame && (tag == tagRecord || tag == tagExtent) {
		return nil
	}
	w.frame, w.items = w.appendFrame(w.frame[:0], w.items), w.items[:0]
	_, err := w.out.Write(w.frame)
	return err
}

// Read gives a stream to a sink, through delta.Checked. It calls End only if all of the stream is right.
func Read(in io.Reader, sink delta.Sink) error {
	r := reader{frames: frameReader{in: in}}
	sink = delta.Checked(sink)
	err := r.frames.begin()
	for first := true; err == nil; first = false {
		if len(r.items) == 0 {
			if r.items, err = r.frames.next(); err != nil {
				break
			}
		}
		switch tag := r.items[0]; {
		case first != (tag == tagHeader):
			err = r.frames.damaged("its header is not in its place")
		case tag == tagHeader:
			err = pass(&r, sink.Begin)
		case tag == tagRecord:
			err = pass(&r, sink.Record)
		case tag == tagExtent:
			err = pass(&r, sink.Extent)
		case tag == tagCheckpoint:
			err = pass(&r, sink.Checkpoint)
		case tag == tagEnd:
			return pass(&r, func(n count) error { return r.end(sink, n) })
		default:
			err = r.frames.damaged("an item has the unknown tag %d", tag)
		}
	}
	return err
}

type reader struct {
	frames frameReader
	items  []byte // what is left of the frame
}

// pass decodes the next item, and passes it on.
func pass[T any, P interface {
	*T
	codec.Fields
}](r *reader, to func(T) error) (err error) {
	var item T
	if r.items, err = codec.DecodePrefix(r.items[1:], P(&item)); err != nil {
		return r.frames.damaged("%v", err)
	}
	if record, ok := codec.Fields(P(&item)).(*delta.Record); ok && record.Op == delta.Share {
		return r.frames.damaged("it has a record that is only for mirrors")
	}
	return to(item)
}

func (r *reader) end(sink delta.Sink, n count) error {
	if len(r.items) > 0 {
		return r.frames.damaged("items follow its end")
	}
	if err := r.frames.end(); err != nil {
		return err
	}
	return sink.End(uint64(n))
}

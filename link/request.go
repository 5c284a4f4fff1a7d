package link

import (
	"sync/atomic"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxDetail bounds the text of an error reply, in bytes; wire allows 4096.
const maxDetail = 2048

// Request is a call or a notice of the other side. It is answered once, by
// Reply or Fail, from any goroutine; a notice is not answered.
type Request struct {
	Kind   wire.Kind
	Notice bool
	// Data has the bulk bytes. From 4096 bytes on it begins at a multiple of
	// 4096 and its capacity reaches up to one. It is the handler's until Free.
	Data []byte
	// Room is Config.HeadRoom bytes and then Data, when Data has 32 KiB or more and
	// there is a HeadRoom; else nil. It begins at a multiple of 4096.
	Room []byte
	// Lazy leaves the answer to the write goroutine, for those who answer from a
	// place that must not spend a system call, or many requests in a row.
	Lazy bool
	// Batch, if it is set, has the answer leave together with others.
	Batch *Batch

	sentAs   wire.Kind // of the frame: Kind, or that of its legacy form
	body     []byte
	conn     *Conn
	id       uint64
	answered atomic.Bool
}

// makeRoom makes room for n bytes of data.
func (r *Request) makeRoom(head, n int) {
	if head == 0 || n < bulkData {
		r.Data = buffer.Get(n)
		return
	}
	r.Room = buffer.Get(head + n)
	r.Data = r.Room[head:]
}

// Conn is the connection that the request came on.
func (r *Request) Conn() *Conn { return r.conn }

// Decode fills m from the request; status.BadMessage when it is of another kind
// or malformed. It works until Free.
func (r *Request) Decode(m wire.Message) error {
	return r.conn.features.DecodeBody(r.sentAs, r.body, m)
}

// Reply answers with a message (nil: wire.Empty) and optional data. It does not
// block. The data is not copied: it must not change until release (may be nil)
// is called, which happens exactly once, when the data has left or never will.
func (r *Request) Reply(m wire.Message, data []byte, release func()) {
	if m == nil {
		m = &wire.Empty{}
	}
	if !r.answer() {
		if release != nil {
			release()
		}
		return
	}
	h := wire.Header{Flags: wire.FlagReply, Kind: m.Kind(), ID: r.id}
	head := encode(r.conn.features, h, m, len(data))
	if len(head)-wire.HeaderSize > wire.MaxBody || len(data) > wire.MaxData {
		buffer.Put(head)
		head, data = r.failure(status.Errorf(status.BadMessage,
			"reply %T of %d+%d bytes, the limits are %d+%d", m, len(head)-wire.HeaderSize, len(data), wire.MaxBody, wire.MaxData)), nil
	}
	r.send(frame{head: head, data: data, release: release})
}

// send sends the answer.
func (r *Request) send(f frame) {
	f.reply, f.lazy = true, r.Lazy
	if r.Batch != nil && !r.conn.manual {
		r.Batch.add(r.conn, f)
	} else {
		r.conn.send(f)
	}
}

// Followed says, in Serve, whether the next request is here already, and of the same kind.
func (r *Request) Followed() bool { return !r.conn.manual && r.conn.rd.follows(r.sentAs) }

// ReplySoon is Reply without data for who answers in Serve. When the request is Followed, both answers leave together.
func (r *Request) ReplySoon(m wire.Message) {
	c := r.conn
	if !r.Followed() {
		r.Reply(m, nil, nil)
		return
	}
	if r.answer() {
		c.soon = true
		h := wire.Header{Flags: wire.FlagReply, Kind: m.Kind(), ID: r.id}
		c.queue(frame{head: encode(c.features, h, m, 0), reply: true})
	}
}

// Fail answers with the status code and the detail of err.
func (r *Request) Fail(err error) {
	if r.answer() {
		r.send(frame{head: r.failure(err)})
	}
}

func (r *Request) failure(err error) []byte {
	code := status.CodeOf(err)
	if code == status.OK {
		panic("BUG: a request fails without an error")
	}
	text := status.DetailOf(err)
	h := wire.Header{Flags: wire.FlagReply, Kind: wire.KindEmpty, Status: code, ID: r.id}
	return encode(r.conn.features, h, &wire.Detail{Text: text[:min(len(text), maxDetail)]}, 0)
}

// answer notes that the request is answered; false: it wants no answer.
func (r *Request) answer() bool {
	if r.Notice {
		return false
	}
	if r.answered.Swap(true) {
		panic("BUG: a request is answered twice")
	}
	return true
}

// Free gives the request's buffers back; Data and Decode must not be used any
// more. Replying is still possible.
func (r *Request) Free() {
	if r.Room != nil {
		buffer.Put(r.Room)
	} else {
		buffer.Put(r.Data)
	}
	buffer.Put(r.body)
	r.Data, r.Room, r.body = nil, nil, nil
}

package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A tool that is given a path opens it and talks to the mount that owns it by an ioctl on
// the descriptor: so it reaches the cluster that the path is of, whatever is configured where
// the tool runs, and the kernel tells the mount who asks. The argument of the ioctl is a
// buffer with a frame, Tool or ToolMore, in whose place the mount puts the frame of the
// answer, a ToolReply or an error. The kernel takes the size of the buffer from the number of the
// ioctl, which has 14 bits for it: longer answers come in pieces.
const (
	ToolBuffer = 16000
	ToolIoctl  = 3<<30 | ToolBuffer<<16 | 'V'<<8 | 1 // _IOWR('V', 1, char[ToolBuffer])
)

// The kernel passes an ioctl on even through a read-only bind mount. A mount that cannot tell the route of a change
// refuses it with status.ReadOnly and the text ToolRouteUnknown. The tool then sets ToolRouteXattr on the descriptor, to
// the ID of its frames in 8 bytes, little-endian, and asks again. That call reaches the mount only by a writable route.
// It always fails, and stores nothing.
const (
	ToolRouteUnknown = "the mount cannot tell whether this process has it read-only"
	ToolRouteXattr   = "system.varve.route"
)

// toolPiece is how many bytes of an answer go into one ToolReply.
const toolPiece = ToolBuffer - HeaderSize - 8

// Tool asks about what the descriptor has open or, since not everything can be opened, about an
// entry of the directory that it has open. Reply: ToolReply.
type Tool struct {
	What string    // as in Admin; the mount says which inode it is about
	Args []byte    // JSON, as in Admin
	Name string    // of the entry; empty: what is open itself
	Ino  inode.Ino // the st_ino of what the tool means by Name
}

func (*Tool) Kind() Kind { return KindTool }
func (m *Tool) Fields(c *codec.Codec) {
	c.Str(&m.What, maxText)
	c.Bytes(&m.Args, ToolBuffer)
	c.Str(&m.Name, maxName)
	codec.Uint(c, &m.Ino)
}

// ToolMore asks for the bytes behind From of the answer to the last Tool on the same
// open file, which had the same id. Reply: ToolReply.
type ToolMore struct{ From uint32 }

func (*ToolMore) Kind() Kind              { return KindToolMore }
func (m *ToolMore) Fields(c *codec.Codec) { c.U32(&m.From) }

// ToolReply has a piece of an answer, which is JSON as in AdminReply.
type ToolReply struct {
	Size  uint32 // of the whole answer
	Piece []byte
}

func (*ToolReply) Kind() Kind { return KindToolReply }
func (m *ToolReply) Fields(c *codec.Codec) {
	c.U32(&m.Size)
	c.Bytes(&m.Piece, ToolBuffer)
}

// ToolPiece makes the reply that has the bytes of an answer behind from.
func ToolPiece(answer []byte, from uint32) *ToolReply {
	rest := answer[min(int(from), len(answer)):]
	return &ToolReply{Size: uint32(len(answer)), Piece: rest[:min(len(rest), toolPiece)]}
}

// AppendToolReply makes the frame of a reply, or of an error if there is one.
func AppendToolReply(dst []byte, id uint64, m *ToolReply, err error) []byte {
	h := Header{Flags: FlagReply, Kind: m.Kind(), ID: id}
	if err == nil {
		return AppendFrame(dst, h, m, 0)
	}
	text := status.DetailOf(err)
	h.Kind, h.Status = KindEmpty, status.CodeOf(err)
	return AppendFrame(dst, h, &Detail{Text: text[:min(len(text), maxDetail)]}, 0)
}

// DecodeToolReply reads such a frame.
func DecodeToolReply(b []byte, id uint64) (*ToolReply, error) {
	h, body, err := DecodeFrame(b)
	switch {
	case err != nil:
		return nil, err
	case h.ID != id:
		return nil, status.Errorf(status.BadMessage, "answer %d to question %d", h.ID, id)
	case h.Status != status.OK:
		var d Detail
		if err := DecodeBody(h.Kind, body, &d); err != nil {
			return nil, err
		}
		return nil, &status.Error{Code: h.Status, Detail: d.Text}
	}
	m := new(ToolReply)
	return m, DecodeBody(h.Kind, body, m)
}

// DecodeFrame takes apart a frame without data that lies in b, which may be longer.
func DecodeFrame(b []byte) (Header, []byte, error) {
	h, err := DecodeHeader(b)
	if err != nil {
		return h, nil, err
	}
	body := b[HeaderSize:]
	if int(h.Body) > len(body) {
		return h, nil, status.Errorf(status.BadMessage, "frame of %d bytes in a buffer of %d", h.Body, len(b))
	}
	body = body[:h.Body]
	return h, body, CheckBody(b[:HeaderSize], body)
}

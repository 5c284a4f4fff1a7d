package delta

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// UUID identifies a snapshot and all its copies, in any cluster. It is random, so a cluster that was rolled back never
// reuses one for another tree.
type UUID [16]byte

// Fields encodes or decodes the UUID.
func (u *UUID) Fields(c *codec.Codec) {
	for i := range u {
		c.U8(&u[i])
	}
}

func (u UUID) String() string { return hex.EncodeToString(u[:]) }

// IsZero reports whether u is the zero UUID, which stands for no snapshot.
func (u UUID) IsZero() bool { return u == UUID{} }

// repairedMark begins the UUID of a snapshot whose bytes a repair has changed.
const repairedMark = "repaired"

// Repaired returns the UUID that a snapshot has after a repair. No two repairs may have the same salt.
func (u UUID) Repaired(salt uint64) UUID {
	n := copy(u[:], repairedMark)
	binary.LittleEndian.PutUint64(u[n:], binary.LittleEndian.Uint64(u[n:])+salt)
	return u
}

// IsRepaired reports whether u is a result of Repaired.
func (u UUID) IsRepaired() bool { return string(u[:len(repairedMark)]) == repairedMark }

// MarshalText returns the UUID in hexadecimal, for JSON.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText parses a UUID in hexadecimal, for JSON.
func (u *UUID) UnmarshalText(text []byte) error {
	b, err := hex.DecodeString(string(text))
	if copy(u[:], b); err != nil || len(b) != len(u) {
		return status.Errorf(status.Invalid, "%.40q is no UUID", text)
	}
	return nil
}

// Snap names a snapshot at the source.
type Snap struct {
	UUID UUID   `json:"uuid"`
	Name string `json:"name"`
	Time int64  `json:"time"` // nanoseconds since 1970, by the source's clock: only to be shown
}

// Fields encodes or decodes the Snap.
func (s *Snap) Fields(c *codec.Codec) {
	s.UUID.Fields(c)
	c.Str(&s.Name, inode.NameMax)
	c.I64(&s.Time)
}

// Header begins a delta.
type Header struct {
	Base  Snap     `json:"base"` // zero: an empty directory
	Snap  Snap     `json:"snapshot"`
	Start Position `json:"start"`
}

// Fields encodes or decodes the header.
func (h *Header) Fields(c *codec.Codec) {
	h.Base.Fields(c)
	h.Snap.Fields(c)
	h.Start.Fields(c)
}

// MaxCursor bounds Position.Cursor.
const MaxCursor = 512

// Position is a place in a delta from which a sender can resume.
type Position struct {
	// Delta identifies the sequence of records. Two clusters have different ones, even between the same snapshots.
	Delta   UUID   `json:"delta"`
	Records uint64 `json:"records"` // the number of earlier records whose Op Counts
	// To resume, the master lists records from Cursor on, and the sender skips the first Skip counted ones.
	Cursor []byte `json:"cursor,omitempty"`
	Skip   uint32 `json:"skip,omitempty"`
}

// Fields encodes or decodes the position.
func (p *Position) Fields(c *codec.Codec) {
	p.Delta.Fields(c)
	c.U64(&p.Records)
	c.Bytes(&p.Cursor, MaxCursor)
	c.U32(&p.Skip)
}

// Token is the position as a word for the command line.
func (p *Position) Token() string {
	b := codec.Append(nil, p)
	return "v" + base64.RawURLEncoding.EncodeToString(binary.LittleEndian.AppendUint32(b, chunk.Sum(b)))
}

// ParseToken reads a Token.
func ParseToken(text string) (p Position, err error) {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(strings.Join(strings.Fields(text), ""), "v"))
	n := len(b) - 4
	if err != nil || n < 0 || chunk.Sum(b[:n]) != binary.LittleEndian.Uint32(b[n:]) || codec.Decode(b[:n], &p) != nil {
		return p, status.Errorf(status.Invalid, "the token is cut or mistyped; copy it from 'varve mirror status' at the target")
	}
	return p, nil
}

// Sink takes a delta, from one goroutine. It may keep what it is given. An error may be that of an earlier call, and
// ends the delta.
type Sink interface {
	Begin(Header) error
	Record(Record) error
	// Extent comes after the record of its Chunk, and before the next Checkpoint and the file's Set, Share or Lose.
	// Extents of up to MaxOpen chunks may be mixed.
	Extent(Extent) error
	// Checkpoint says that everything before a position has been passed to the Sink. It need not wait for durability.
	Checkpoint(Position) error
	// End returns when the whole delta is durable. records is the total, counted as in Position.Records.
	End(records uint64) error
}

// MaxOpen bounds the Chunk records since the last checkpoint whose files have had neither Set nor Lose.
const MaxOpen = 256

package metadata

import (
	"bytes"
	"fmt"
	"strconv"
)

// Line is one of a changelog: VERSION: TIME|OP(ARGS):RESULTS. It refers to the text that it was parsed from.
type Line struct {
	Version uint64
	Time    uint32
	Op      []byte

	text          []byte
	args, results fields
}

// fields are separated by commas, and are read in turn.
type fields struct {
	rest []byte
	over bool // the last one was read
	bad  bool // one was missing or malformed
}

// ParseLine takes a line without its newline.
func ParseLine(text []byte) (l Line, err error) {
	version, rest, _ := bytes.Cut(text, []byte(": "))
	time, rest, _ := bytes.Cut(rest, []byte("|"))
	op, rest, _ := bytes.Cut(rest, []byte("("))
	args, results, closed := bytes.Cut(rest, []byte(")"))
	v, t := fields{rest: version}, fields{rest: time}
	l = Line{Version: v.u64(), Time: t.u32(), Op: op, text: text}
	l.args.rest, l.results.rest = args, bytes.TrimPrefix(results, []byte(":"))
	if v.bad || t.bad || !closed {
		return l, fmt.Errorf("the line %.80q %w", text, ErrDamaged)
	}
	return l, nil
}

// Overwritten returns the chunk whose bytes the line may change in place, or 0.
func (l Line) Overwritten() ChunkID {
	switch string(l.Op) {
	case "WRITE", "TRUNC":
		return ChunkID(l.results.u64())
	case "UNLOCK", "SETVERSION":
		return ChunkID(l.args.u64())
	}
	return 0
}

// Edited returns the file to which the line may give other chunks, or 0. Only a SNAPSHOT does so without naming it.
func (l Line) Edited() Ino {
	switch string(l.Op) {
	case "WRITE", "TRUNC", "LENGTH", "APPEND", "REPAIR", "ROLLBACK", "SETFILECHUNK":
		return Ino(l.args.u32())
	}
	return 0
}

// Repairs reports whether the line may set that file back to an older version of a chunk.
func (l Line) Repairs() bool { return string(l.Op) == "REPAIR" }

// Appends reports whether the line is of mfsappendchunks, which tells no mount of the file's new chunks.
func (l Line) Appends() bool { return string(l.Op) == "APPEND" }

// Held returns the file that a session has acquired or released, or 0.
func (l Line) Held(session uint32) (ino Ino, acquires bool) {
	if acquires = string(l.Op) == "ACQUIRE"; !acquires && string(l.Op) != "RELEASE" || l.args.u32() != session {
		return 0, false
	}
	return l.args.ino(), acquires
}

func (f *fields) next() []byte {
	f.bad = f.bad || f.over
	i := bytes.IndexByte(f.rest, ',')
	field := f.rest
	if f.over, f.rest = i < 0, nil; !f.over {
		field, f.rest = field[:i], field[i+1:]
	}
	return field
}

func (f *fields) number(most uint64) (n uint64) {
	digits := f.next()
	f.bad = f.bad || len(digits) == 0
	for _, c := range digits {
		if c < '0' || c > '9' || n > (most-uint64(c-'0'))/10 {
			f.bad = true
			return 0
		}
		n = 10*n + uint64(c-'0')
	}
	return n
}

func (f *fields) u8() uint8   { return uint8(f.number(1<<8 - 1)) }
func (f *fields) u32() uint32 { return uint32(f.number(1<<32 - 1)) }
func (f *fields) u64() uint64 { return f.number(1<<64 - 1) }
func (f *fields) ino() Ino    { return Ino(f.u32()) }

func (f *fields) skip(n int) {
	for range n {
		f.next()
	}
}

// bytes undoes the escapes, which are % and two hexadecimal digits.
func (f *fields) bytes() []byte {
	field := f.next()
	if bytes.IndexByte(field, '%') < 0 {
		return field
	}
	var plain []byte
	for i := 0; i < len(field); i++ {
		c := field[i]
		if c == '%' {
			n, err := strconv.ParseUint(string(field[i+1:min(i+3, len(field))]), 16, 8)
			c, i, f.bad = byte(n), i+2, f.bad || err != nil
		}
		plain = append(plain, c)
	}
	return plain
}

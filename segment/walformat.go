package segment

import (
	"errors"
	"fmt"

	"github.com/varvefs/varve/chunk"
)

// What the superblock says of the write-ahead log, and what its records hold. FORMAT.md is the text to this file.

// walState is the superblock's part.
type walState struct {
	id   uint64 // of the log that may have entries which the hard disk lacks; 0: none
	from uint64 // number of the first frame that a crash has cost; 0: no Open has found that out yet
	lost bool   // see Ledger.LogLost
}

const (
	walAt      = scrubAt - 16
	walFlagsAt = rootAt + checkpointSize + 5

	walFlagClones = 1 // what format 2 says
	walFlagLost   = 2
)

func (w *walState) put(b []byte, clones bool) {
	le.PutUint64(b[walAt:], w.id)
	le.PutUint64(b[walAt+8:], w.from)
	if clones {
		b[walFlagsAt] |= walFlagClones
	}
	if w.lost {
		b[walFlagsAt] |= walFlagLost
	}
}

func (w *walState) get(b []byte) (clones bool) {
	*w = walState{le.Uint64(b[walAt:]), le.Uint64(b[walAt+8:]), b[walFlagsAt]&walFlagLost != 0}
	return b[walFlagsAt]&walFlagClones != 0
}

// replayable reports whether an entry means the same under another LSN and in another place. Those of imports and clones
// do not, nor does their commit, which looks like any state entry.
func replayable(e *entry) bool { return e.flags == 0 && e.imp == 0 && e.kind != kindShare }

// walEntry is an entry in a record.
type walEntry struct {
	entry
	seq  uint64 // of its frame
	sums []uint32
	data []byte
}

// walPrefixSize is the bytes of a record before its entries.
const walPrefixSize = 8 * heads

// appendWALPrefix encodes how far the hard disk is. The entries of the record may build on all of that.
func appendWALPrefix(b []byte, all *[heads]head) []byte {
	for i := range all {
		b = le.AppendUint64(b, all[i].durable.seq)
	}
	return b
}

// walRecord is what a record holds.
type walRecord struct {
	durable [heads]uint64 // the last durable frame of each head when it was written
	entries []walEntry
}

// decodeWALRecord decodes a payload, in which the data of the entries stays. That of a log's first record is empty.
func decodeWALRecord(b []byte) (r walRecord, err error) {
	if len(b) == 0 {
		return r, nil
	}
	if len(b) < walPrefixSize {
		return r, fmt.Errorf("a record of %d bytes", len(b))
	}
	for i := range r.durable {
		r.durable[i] = le.Uint64(b[8*i:])
	}
	r.entries, err = decodeWALEntries(b[walPrefixSize:])
	return r, err
}

// walEntrySize is the bytes that appendWALEntry adds.
func walEntrySize(e *entry) int {
	if e.kind != kindData {
		return 8 + entrySize
	}
	return 8 + entrySize + 4*e.pieces() + int(e.len)
}

// appendWALEntry encodes an entry of the frame with the number seq and the bytes buf. sums are as the frame has them.
func appendWALEntry(b []byte, seq uint64, e *entry, sums, buf []byte) []byte {
	bare := entry{kind: e.kind, chunk: e.chunk, version: e.version, writes: e.writes, off: e.off, len: e.len}
	b = bare.append(le.AppendUint64(b, seq), 0, nil)
	if e.kind != kindData {
		return b
	}
	le.PutUint16(b[len(b)-2:], uint16(len(sums)/4))
	return append(append(b, sums...), buf[e.pos:e.pos+e.len]...)
}

func decodeWALEntries(b []byte) (list []walEntry, _ error) {
	for len(b) > 0 {
		if len(b) < 8 {
			return nil, errors.New("a record ends inside of an entry")
		}
		e := walEntry{seq: le.Uint64(b)}
		var err error
		if b, e.sums, err = e.next(b[8:], &header{size: uint32(len(b))}, nil); err != nil {
			return nil, err
		}
		if !replayable(&e.entry) || e.pre != 0 || e.post != 0 || e.kind == kindData && int(e.len) > len(b) {
			return nil, fmt.Errorf("chunk %v: an entry that no record has", e.chunk)
		}
		if e.kind == kindData {
			if e.data, b = b[:e.len], b[e.len:]; chunk.Verify(e.sums, e.off, e.data) >= 0 {
				return nil, fmt.Errorf("chunk %v: %d bytes at %d fail their checksum", e.chunk, e.len, e.off)
			}
		}
		list = append(list, e)
	}
	return list, nil
}

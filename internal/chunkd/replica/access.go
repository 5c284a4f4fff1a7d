package replica

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	tokenSlack = 30  // seconds by which clocks may differ, where no master sends its time
	tokenLife  = 600 // seconds, of a CopyToken
)

// CheckToken checks that a token with a valid signature is for a chunk, and has not expired. now is the masters' time
// in seconds since 1970.
func CheckToken(tok *wire.Token, id chunk.ID, now int64) error {
	if tok.Chunk != id {
		return status.Errorf(status.BadToken, "chunk %v: the token is for %v", id, tok.Chunk)
	}
	if late := now - tok.Expiry; late > tokenSlack {
		return status.Errorf(status.BadToken, "chunk %v: the token expired %d s ago", id, late)
	}
	return nil
}

// CopyToken is the token, still to be signed, with which a chunkserver reads a chunk from others.
func CopyToken(id chunk.ID, lowest, v chunk.Version, epoch uint64, now int64) wire.Token {
	return wire.Token{Chunk: id, Min: lowest, Version: v, Epoch: epoch, Expiry: now + tokenLife}
}

// CheckRead refuses a malformed read.
func CheckRead(m *wire.Read) error {
	if m.Len == 0 || m.Len > wire.MaxData || uint64(m.Off)+uint64(m.Len) > chunk.Size {
		return status.Errorf(status.BadMessage, "read of %d bytes at %d of chunk %v", m.Len, m.Off, m.Chunk)
	}
	return nil
}

// AdmitRead checks that a token allows reading version v of its chunk.
func AdmitRead(tok *wire.Token, v chunk.Version) error {
	if v > tok.Version {
		return status.Errorf(status.BadToken, "chunk %v: version %v with a token for %v", tok.Chunk, v, tok.Version)
	}
	return nil
}

// CheckVersion checks that the version of a replica is in lo..hi.
func CheckVersion(id chunk.ID, have, lo, hi chunk.Version) error {
	if have < lo || have > hi {
		return status.Errorf(status.StaleVersion, "chunk %v: version %v here, %v..%v asked for", id, have, lo, hi)
	}
	return nil
}

// CheckWrite refuses a malformed write that came with size bytes of data.
func CheckWrite(m *wire.Write, size int) error {
	var why string
	switch {
	case m.Chunk == 0 || m.What > wire.WriteTrim || m.Min > m.Version:
		why = fmt.Sprintf("what %d, version %v..%v", m.What, m.Min, m.Version)
	case m.What != wire.WriteTrim && (m.Len == 0 || uint64(m.Off)+uint64(m.Len) > chunk.Size):
		why = fmt.Sprintf("%d bytes at %d", m.Len, m.Off)
	case m.What == wire.WriteTrim && m.Off > chunk.Size:
		why = fmt.Sprintf("trim at %d", m.Off)
	case m.What == wire.WriteData && (uint32(size) != m.Len || len(m.Sums) != chunk.Pieces(m.Off, m.Len)):
		why = fmt.Sprintf("%d bytes of data with %d checksums for %d bytes at %d", size, len(m.Sums), m.Len, m.Off)
	case m.What != wire.WriteData && size > 0:
		why = "data where none belongs"
	case m.Note != nil && (m.What != wire.WriteData || !m.Sync):
		why = "a note without synced data"
	default:
		return nil
	}
	return status.Errorf(status.BadMessage, "write to chunk %v: %s", m.Chunk, why)
}

// AdmitWrite checks that a token allows a write. A master has signed the token, so a newer epoch in it has begun.
func AdmitWrite(e Epochs, tok *wire.Token, m *wire.Write) error {
	if !tok.Write || tok.Version != m.Version || m.Min < tok.Min {
		return status.Errorf(status.BadToken, "chunk %v: write of version %v..%v with a token for %v..%v (write %t)",
			m.Chunk, m.Min, m.Version, tok.Min, tok.Version, tok.Write)
	}
	if tok.Epoch > e.Epoch() {
		return Admit(e, tok.Epoch)
	}
	return nil
}

// Change is what a write or an order does to a replica apart from changing its bytes. Changes are reported to the
// masters.
type Change uint8

// The changes.
const (
	Unchanged Change = iota
	Created
	Raised // to a higher version
	Deleted
)

// PlanWrite decides what a write does to a replica of version have. findErr is the error of looking for the replica.
func PlanWrite(m *wire.Write, have chunk.Version, findErr error) (Change, error) {
	if NotFound(findErr) && m.Create { // also while disks are opened: after a restart the writer sends all again
		return Created, nil
	}
	if findErr != nil {
		return Unchanged, findErr
	}
	if err := CheckVersion(m.Chunk, have, m.Min, m.Version); err != nil || have == m.Version {
		return Unchanged, err
	}
	return Raised, nil
}

// CheckEpoch refuses a write from an old epoch if it would create the replica or raise its version.
func (c Change) CheckEpoch(e Epochs, m *wire.Write) error {
	if c == Unchanged {
		return nil
	}
	return checkEpoch(e, m.Epoch)
}

// NextHop returns the next server of a write's chain, which must not be empty, and the write for that server.
func NextHop(m *wire.Write) (wire.Replica, wire.Write) {
	forward := *m
	forward.Chain = m.Chain[1:]
	return m.Chain[0], forward
}

// HopFailure is the reply to a write that the next server of its chain has not taken.
func HopFailure(next chunk.Server, err error) wire.WriteReply {
	text := err.Error()
	return wire.WriteReply{Failed: next, Code: uint16(status.CodeOf(err)), Detail: text[:min(len(text), 1024)]}
}

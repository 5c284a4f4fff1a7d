package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A mount with the cluster key could sign any token, so it is trusted in all that a token leaves open. A mount with a
// credential is not: its token has a wire.Binding, which the rules in this file enforce.

// CheckBinding checks that a token with a wire.Binding may be used on a connection. floor is the lowest generation that
// the wire.Revocation of its key allows, or 0.
func CheckBinding(to *wire.Binding, floor uint32, encrypted bool) error {
	switch {
	case floor == wire.AllGenerations:
		return status.LockedOut
	case to.Generation < floor:
		return status.Errorf(status.BadToken, "the credential's rule has changed")
	case to.Encrypt && !encrypted:
		return status.Errorf(status.BadToken, "the credential's rule needs an encrypted connection")
	}
	return nil
}

// ConfineRead refuses a read of a replica that is older than its token allows, or of bytes that are cut off.
func ConfineRead(tok *wire.Token, to *wire.Binding, m *wire.Read) error {
	if max(uint64(m.Off), uint64(to.Cut.Off)) < min(uint64(m.Off)+uint64(m.Len), uint64(to.Cut.Off+to.Cut.Len)) {
		return status.Errorf(status.BadToken, "chunk %v: the token ends at %d", tok.Chunk, to.Cut.Off)
	}
	if m.Min < tok.Min {
		return status.Errorf(status.BadToken, "chunk %v: version %v with a token from %v on", tok.Chunk, m.Min, tok.Min)
	}
	return nil
}

// CheckTarget checks that the chunkserver self is one of the lease's targets in a token's wire.Binding.
func CheckTarget(tok *wire.Token, to *wire.Binding, self chunk.Server) error {
	if _, ok := to.Targets.Addr(self); !ok {
		return status.Errorf(status.BadToken, "chunk %v: the token is not for writes to chunkserver %v", tok.Chunk, self)
	}
	return nil
}

// ConfineWrite checks that a write goes only to chunkservers of the lease, to each once and at its signed address. It
// overwrites the epoch, creation flag and disks in m with what the master has signed. So after a failover, a write that
// creates or raises a replica needs a new token.
func ConfineWrite(tok *wire.Token, to *wire.Binding, self chunk.Server, m *wire.Write) error {
	if err := CheckTarget(tok, to, self); err != nil {
		return err
	}
	for i, hop := range m.Chain {
		addr, ok := to.Targets.Addr(hop.Server)
		if !ok || string(addr) != hop.Addr || hop.Server == self || slices.Contains(m.Chain[:i], hop) {
			return status.Errorf(status.BadToken, "chunk %v: hop %d of the chain is not signed", m.Chunk, i+1)
		}
	}
	m.Epoch, m.Create, m.Disks, m.Strict, m.Reclaim = tok.Epoch, m.Create && to.Create, nil, false, false
	if m.Create {
		m.Disks, m.Strict = to.Targets.AppendDisks(nil), to.Strict
	}
	return nil
}

// ConfineReservation limits a reservation to the signed disks, and to the space of one chunk that is written block by
// block.
func ConfineReservation(to *wire.Binding, m *wire.ReserveSpace) {
	m.Bytes = min(m.Bytes, uint64(chunk.Pieces(0, chunk.Size))*wire.SpaceFor(0, 1))
	m.Disks, m.Strict = to.Targets.AppendDisks(nil), to.Strict
}

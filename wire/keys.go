package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/auth"
)

// KeyNews is a notice about the sender's auth.Keyring, which package link sends when that has changed, and reads. No
// secret is in it.
type KeyNews struct {
	Proofs []KeyProof     // of the cluster keys that the sender has, but for that of the handshake
	Report auth.KeyReport // from the calling side to a master or voter
	Choice auth.KeyChoice // from a master or voter to the calling side
}

// KeyProof shows on an open connection that one side has a cluster key: its auth.ServerKey signs "varve key proof",
// a byte that is 1 for the calling side and else 0, and 32 bytes of keying material exported from the connection's TLS.
type KeyProof struct {
	Pin       auth.PublicKey
	Signature [64]byte
}

// Kind implements Message.
func (*KeyNews) Kind() Kind { return KindKeyNews }

// Fields implements Message.
func (m *KeyNews) Fields(c *codec.Codec) {
	codec.List(c, &m.Proofs, auth.MaxHeld, 32+64, func(c *codec.Codec, p *KeyProof) {
		p.Pin.Fields(c)
		fixed(c, p.Signature[:])
	})
	m.Report.Fields(c)
	m.Choice.Fields(c)
}

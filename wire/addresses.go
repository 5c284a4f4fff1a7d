package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// MaxAddresses bounds the addresses that one server announces.
const MaxAddresses = 16

// Addresses asks the leader where a chunkserver listens, beside the primary address that Replica has. With the feature
// Release6. Reply: AddressesReply, or status.NotKnown while that chunkserver is not connected.
type Addresses struct{ Server chunk.Server }

func (*Addresses) Kind() Kind              { return KindAddresses }
func (m *Addresses) Fields(c *codec.Codec) { codec.Uint(c, &m.Server) }

// AddressesReply has Beat.Addrs.
type AddressesReply struct{ Addrs []string }

func (*AddressesReply) Kind() Kind              { return KindAddressesReply }
func (m *AddressesReply) Fields(c *codec.Codec) { addressFields(c, &m.Addrs) }

func addressFields(c *codec.Codec, list *[]string) {
	if has(c, Release6) {
		codec.List(c, list, MaxAddresses, 4, func(c *codec.Codec, s *string) { c.Str(s, maxText) })
	}
}

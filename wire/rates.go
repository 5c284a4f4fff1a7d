package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
)

// These messages hold a credential to its auth.Rates. All need the feature Release5.

// LimitedKey is a key of a credential with limits, in Revocations.
type LimitedKey struct {
	Key   auth.PublicKey
	Rates auth.Rates
}

// Charge is a chunkserver's payment to the leader for what it serves a limited key. Reply: ChargeReply, at once.
type Charge struct {
	Key      auth.PublicKey
	Write    bool
	Bytes    uint64
	Exempted uint64 // bytes that were served under an Exempt
}

// Kind implements Message.
func (*Charge) Kind() Kind { return KindCharge }

// Fields implements Message.
func (m *Charge) Fields(c *codec.Codec) {
	m.Key.Fields(c)
	c.Bool(&m.Write)
	c.U64(&m.Bytes)
	c.U64(&m.Exempted)
}

// ChargeReply says when the chunkserver may use what it has paid for.
type ChargeReply struct {
	Wait    int64  // nanoseconds
	Servers uint32 // that have paid lately
}

// Kind implements Message.
func (*ChargeReply) Kind() Kind { return KindChargeReply }

// Fields implements Message.
func (m *ChargeReply) Fields(c *codec.Codec) {
	c.I64(&m.Wait)
	c.U32(&m.Servers)
}

// ExemptMillis is how long an Exempt holds, unless the next one comes before.
const ExemptMillis = 1000

// Exempt is a notice of the leader to a chunkserver: others wait for these sessions of a limited key, so their requests
// must not. 0 stands for all mounts that do not name their session.
type Exempt struct {
	Key      auth.PublicKey
	Sessions []uint64
}

// Kind implements Message.
func (*Exempt) Kind() Kind { return KindExempt }

// Fields implements Message.
func (m *Exempt) Fields(c *codec.Codec) {
	m.Key.Fields(c)
	codec.List(c, &m.Sessions, maxItems, 8, func(c *codec.Codec, id *uint64) { c.U64(id) })
}

// Throttle gives a mount the limits of its credential, for as long as the connection lasts. The servers enforce them
// in any case; a mount that knows them buffers less, and takes no held request for a sick server.
// Reply: Empty, when it has written what it had buffered beyond them.
type Throttle struct{ Rates auth.Rates }

// Kind implements Message.
func (*Throttle) Kind() Kind { return KindThrottle }

// Fields implements Message.
func (m *Throttle) Fields(c *codec.Codec) { m.Rates.Fields(c) }

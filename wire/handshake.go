package wire

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"github.com/varvefs/varve/codec"
)

// Role says what the process at one end of a connection is.
type Role uint8

// Roles of the two ends of a connection.
const (
	RoleMaster Role = iota + 1
	RoleChunkd
	RoleMount
	RoleAdmin
	RoleVoter // a master or metalogger to another one
)

// A nonce carries the features that its sender offers:
//
//	 0  16 random bytes
//	16  u64 features
//	24  offerMark
//
// It is the one part of the handshake that every release accepts with any content and covers with both proofs, so an
// offer can be neither changed nor removed on its way. (TLS 1.3 protects against a downgrade in the same place.)
const (
	offerAt   = 16
	markAt    = 24
	nonceSize = 32
	offerMark = "FEATURES"
)

// Nonce makes a nonce that offers f. Without Negotiation all of it is random.
func (f Features) Nonce() (nonce [nonceSize]byte) {
	_, _ = rand.Read(nonce[:]) // never fails
	if f.Has(Negotiation) {
		binary.LittleEndian.PutUint64(nonce[offerAt:], uint64(f))
		copy(nonce[markAt:], offerMark)
	}
	return nonce
}

// Agree gives those of f that a peer has, too, by its first frame: a Hello, or the answer to one.
func (f Features) Agree(h Header, body []byte) Features {
	nonce := body
	if h.Kind == KindHello {
		nonce = body[min(2, len(body)):] // behind the roles
	}
	if !f.Has(Negotiation) || len(nonce) < nonceSize || string(nonce[markAt:nonceSize]) != offerMark {
		return f & legacyOffer(h)
	}
	return f & Features(binary.LittleEndian.Uint64(nonce[offerAt:]))
}

// Hello is the first frame of the side that connects. It cannot grow: the features are not agreed on yet.
type Hello struct {
	Role   Role
	Want   Role // role of the side that is called
	Nonce  [32]byte
	Client string // version text, for logs
}

func (*Hello) Kind() Kind { return KindHello }
func (m *Hello) Fields(c *codec.Codec) {
	c.U8((*uint8)(&m.Role))
	c.U8((*uint8)(&m.Want))
	fixed(c, m.Nonce[:])
	c.Str(&m.Client, maxText)
}

// Challenge answers Hello: the called side's nonce, which offers the features that both sides have, and its proof that
// it has the key: HMAC-SHA256(key, "varve server" || both nonces || both roles || Name). Within TLS, which has proved
// the keys, Proof is zero.
type Challenge struct {
	Nonce [32]byte
	Proof [32]byte
	Name  string // of a chunkserver its identity, of a voter its number, of a master its cluster; "": not known yet
}

func (*Challenge) Kind() Kind { return KindChallenge }
func (m *Challenge) Fields(c *codec.Codec) {
	fixed(c, m.Nonce[:])
	fixed(c, m.Proof[:])
	if has(c, Negotiation) {
		c.Str(&m.Name, maxText)
	}
}

// Proof is the connecting side's: HMAC-SHA256(key, "varve client" || the same).
type Proof struct{ Proof [32]byte }

func (*Proof) Kind() Kind              { return KindProof }
func (m *Proof) Fields(c *codec.Codec) { fixed(c, m.Proof[:]) }

// Welcome ends the handshake; its frame's status says whether it succeeded.
type Welcome struct{}

func (*Welcome) Kind() Kind          { return KindWelcome }
func (*Welcome) Fields(*codec.Codec) {}

func fixed(c *codec.Codec, b []byte) {
	for i := range b {
		c.U8(&b[i])
	}
}

var roleNames = [...]string{"stranger", "master", "chunkserver", "mount", "admin tool", "voter"}

func (r Role) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return fmt.Sprintf("role(%d)", uint8(r))
}

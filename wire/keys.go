package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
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

// AskKey shows how far a change of the cluster key is, after it has taken a step if the arguments name one.
const AskKey = "key" // KeyArgs; KeyStatus

// KeyStep is a step of a change of the cluster key.
type KeyStep string

// The steps, in their order.
const (
	KeyInstall KeyStep = "install" // the new key is accepted
	KeyUse     KeyStep = "use"     // it signs
	KeyRemove  KeyStep = "remove"  // the old key opens nothing, and goes from the hosts' files
	KeySettled KeyStep = "settled" // no change is under way
)

// KeyArgs takes a step. The zero value changes nothing.
type KeyArgs struct {
	Step    KeyStep        `json:"step,omitempty"`
	Abandon bool           `json:"abandon,omitempty"` // in place of a Step
	New     auth.PublicKey `json:"new,omitzero"`      // the pin of the new key
	Leaked  bool           `json:"leaked,omitempty"`  // no chain leads to it. May be said later, with the same Step
	Force   bool           `json:"force,omitempty"`   // also if chunkservers, mounts or absent voters are left behind
}

// KeyStatus says how far a change of the cluster key is. It names keys by their pins.
type KeyStatus struct {
	Step   KeyStep        `json:"step"`
	Pin    auth.PublicKey `json:"pin"` // of the key in use
	Old    auth.PublicKey `json:"old,omitzero"`
	New    auth.PublicKey `json:"new,omitzero"`
	Leaked bool           `json:"leaked,omitempty"`
	Since  int64          `json:"since,omitempty"` // when the step began; 0: the key was never changed

	Retired   []auth.PublicKey `json:"retired,omitempty"`
	Confirmed int              `json:"confirmed"` // peers that have done the step
	Missing   int              `json:"missing"`   // the others
	Peers     []KeyPeer        `json:"peers,omitempty"`
}

// KeyPeer is a process of the cluster in a KeyStatus.
type KeyPeer struct {
	PlainPeer
	Needs   KeyNeed `json:"needs,omitempty"`   // empty: it has confirmed the step
	File    string  `json:"file,omitempty"`    // of its key or credential
	Trouble string  `json:"trouble,omitempty"` // with its files
}

// KeyNeed is what has to happen before a peer confirms a step.
type KeyNeed string

// What a peer may need.
const (
	NeedsTime    KeyNeed = "time"    // its answer is on its way
	NeedsStart   KeyNeed = "start"   // it is away
	NeedsUpgrade KeyNeed = "upgrade" // it is of a version that has only one key
	NeedsCopy    KeyNeed = "copy"    // the new key is in neither of its files
	NeedsMove    KeyNeed = "move"    // its second file is to replace the first
	NeedsDelete  KeyNeed = "delete"  // its second file has the old key
	NeedsPin     KeyNeed = "pin"     // its credential lacks the new pin
	NeedsRestart KeyNeed = "restart" // it was given its key or pin, and reads no file
)

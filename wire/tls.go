package wire

import "github.com/varvefs/varve/codec"

// TLSOnly says whether the operator has ended the handshake without TLS. The leader sends it to a chunkserver for
// Register and for each Beat, as a notice.
type TLSOnly struct{ On bool }

// Kind implements Message.
func (*TLSOnly) Kind() Kind { return KindTLSOnly }

// Fields implements Message.
func (m *TLSOnly) Fields(c *codec.Codec) { c.Bool(&m.On) }

// AskTLS shows what is encrypted, after it has ended or allowed the handshake without TLS if the arguments say so.
const AskTLS = "tls" // TLSArgs; TLSStatus

// TLSArgs ends or allows the handshake without TLS. The zero value changes nothing.
type TLSArgs struct {
	Required *bool `json:"required,omitempty"`
	Force    bool  `json:"force,omitempty"` // also if mounts or chunkservers are locked out
}

// TLSStatus says which connections are not encrypted.
type TLSStatus struct {
	Required bool `json:"required"` // peers without TLS are refused
	// Without are the peers that know no TLS: none of their connections is encrypted.
	Without []PlainPeer `json:"without_tls,omitempty"`
	// Absent are the peers that are not connected, so that their version is not known.
	Absent []PlainPeer `json:"absent,omitempty"`
	// PlainData has the addresses of the chunkservers that encrypt chunk data only for peers that ask for it.
	PlainData []string `json:"plain_data,omitempty"`
}

// PlainPeer is a process of the cluster in a TLSStatus.
type PlainPeer struct {
	Role    string `json:"role"` // master, metalogger, chunkserver or mount
	Name    string `json:"name"` // as in the other lists of Status
	Version string `json:"version,omitempty"`
}

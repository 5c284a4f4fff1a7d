package link

import "github.com/varvefs/varve/internal/security/auth"

// PeerName is what the called side has called itself within TLS (Dial only).
func (c *Conn) PeerName() string { return c.peerName }

// PeerKey is the key that the other side has proved; zero: the connection is not encrypted.
func (c *Conn) PeerKey() auth.PublicKey {
	if !c.Encrypted() {
		return auth.PublicKey{}
	}
	key, _ := keyOf(c.out.tls.state) // the handshake has found one
	return key
}

// Binding is a secret that only the two ends of this connection have, for proofs that are of no use on any other
// (RFC 9266); nil: the connection is not encrypted.
func (c *Conn) Binding() []byte {
	if !c.Encrypted() {
		return nil
	}
	s := c.out.tls.state
	binding, _ := s.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32) // TLS 1.3 always can
	return binding
}

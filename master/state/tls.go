package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// OpRequireTLS is on disk, as all op codes.
const OpRequireTLS OpCode = 180

// TLSRequired reports whether the operator has ended the handshake without TLS.
func TLSRequired(s *State) bool { return s.tlsOnly }

// RequireTLS ends the handshake without TLS, or allows it again.
type RequireTLS struct{ On bool }

// Code is OpRequireTLS.
func (*RequireTLS) Code() OpCode { return OpRequireTLS }

// Fields encodes and decodes.
func (o *RequireTLS) Fields(c *codec.Codec) { c.Bool(&o.On) }

func (o *RequireTLS) String() string { return fmt.Sprintf("REQUIRETLS(%t)", o.On) }

func (o *RequireTLS) apply(s *State, _ *Entry, _ *Result) { s.tlsOnly = o.On }

// tableTLS is there only while TLS is required: else older versions of varve can read the image.
const tableTLS = "tls"

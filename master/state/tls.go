package state

import (
	"errors"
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

// tlsTable is a table of an image that has one record, the byte 1, or none.
type tlsTable struct{ required *bool }

func (t *tlsTable) freeze()         {} // a view has a copy
func (t *tlsTable) unread()         {}
func (t *tlsTable) bytes() uint64   { return 0 }
func (t *tlsTable) setClock(*clock) {}
func (t *tlsTable) setLen(uint32)   {}
func (t *tlsTable) width() int      { return 1 }

func (t *tlsTable) len() uint32 {
	if *t.required {
		return 1
	}
	return 0
}

func (t *tlsTable) save(dst []byte, _, _ uint32) []byte { return append(dst, 1) }

func (t *tlsTable) load(b []byte, first, n uint32) error {
	if first != 0 || n != 1 || len(b) == 0 || b[0] != 1 {
		return errors.New("the table of TLS has other records than the one it may have")
	}
	*t.required = true
	return nil
}

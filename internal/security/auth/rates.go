package auth

import "github.com/varvefs/varve/codec"

// Rates are what all mounts of a credential together may use in a second. 0 is no limit.
type Rates struct {
	Read, Write uint64 // bytes
	Ops         uint64 // requests for names and attributes at the master
}

// Fields encodes or decodes the rates.
func (r *Rates) Fields(c *codec.Codec) {
	c.U64(&r.Read)
	c.U64(&r.Write)
	c.U64(&r.Ops)
}

package link

import "github.com/varvefs/varve/wire"

// Features are those that both ends have; a nil Conn has none. With wire.Negotiation they never change. A peer without
// it reveals its features by its first messages, so that they grow for a moment.
func (c *Conn) Features() wire.Features {
	if c == nil {
		return 0
	}
	return c.features | wire.Features(c.revealed.Load())
}

// Has reports whether both ends have all of some features.
func (c *Conn) Has(f wire.Features) bool { return c.Features().Has(f) }

// ExchangeFeatures does by messages what the handshake could not do with a peer without wire.Negotiation, and nothing
// with any other. It does not wait. A master or voter takes the messages once it has identified the sender: after
// SessionOpen, Register or VoterBeat.
func (c *Conn) ExchangeFeatures() {
	if c.features.Has(wire.Negotiation) {
		return
	}
	for _, e := range c.cfg.offer().Exchanges(c.cfg.Role, c.role) {
		if e.Notice {
			c.Notify(e.Message)
			continue
		}
		c.Start(e.Message, nil, func(r *Reply) {
			if r.Err == nil {
				c.reveal(e.Reveals)
			}
			r.Free()
		})
	}
}

func (c *Conn) reveal(f wire.Features) {
	if f != 0 {
		c.revealed.Or(uint64(f & c.cfg.offer()))
	}
}

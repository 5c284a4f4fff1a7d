package chunkd

import (
	"cmp"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// tokens checks access tokens. It keeps Signers, so that a check does not set up the key again.
type tokens struct {
	keys    *auth.Keyring
	now     func() time.Time // by the masters' clocks: they date tokens
	guests  *guests
	signers sync.Pool // of *wire.Signer

	mu     sync.RWMutex // no other lock is taken under it
	voided replica.Voided
}

func newTokens(keys *auth.Keyring, now func() time.Time, g *guests) *tokens {
	return &tokens{keys: keys, now: now, guests: g}
}

// signer takes one from the pool.
func (t *tokens) signer() *wire.Signer {
	if signer, ok := t.signers.Get().(*wire.Signer); ok {
		return signer
	}
	return wire.NewRingSigner(t.keys)
}

// pass is a token that was accepted.
type pass struct {
	wire.Token
	bound bool // to a credential
	to    wire.Binding
}

// open fills in p from a token that is genuine, in time, for this chunk and for this connection.
func (t *tokens) open(p *pass, c *link.Conn, b []byte, id chunk.ID) (err error) {
	signer := t.signer()
	if p.bound = confined(c) || wire.IsBound(b); p.bound {
		p.Token, p.to, err = signer.OpenBound(b)
	} else {
		p.Token, err = signer.Open(b)
	}
	t.signers.Put(signer)
	if err != nil {
		return status.Errorf(status.CodeOf(err), "chunk %v", id)
	}
	if err := replica.CheckToken(&p.Token, id, t.now().Unix()); err != nil || !p.bound {
		return err
	}
	return t.guests.accept(c, &p.to)
}

// mayRead checks the token of a read on the chunkserver self.
func (t *tokens) mayRead(c *link.Conn, m *wire.Read, self chunk.Server) error {
	var p pass
	err := t.open(&p, c, m.Token, m.Chunk)
	if err == nil && p.bound {
		t.mu.RLock()
		err = t.voided.CheckRead(&p.Token, &p.to, self)
		t.mu.RUnlock()
		err = cmp.Or(err, replica.ConfineRead(&p.Token, &p.to, m))
	}
	if err != nil {
		return err
	}
	return replica.AdmitRead(&p.Token, m.Version)
}

// mayAsk is mayRead for a question about a replica with a version from lowest to v.
func (t *tokens) mayAsk(c *link.Conn, b []byte, id chunk.ID, lowest, v chunk.Version, self chunk.Server) error {
	return t.mayRead(c, &wire.Read{Chunk: id, Min: lowest, Version: v, Token: b}, self)
}

// openLoc returns a location that is the master's, and all of whose replicas the connection may read.
func (t *tokens) openLoc(c *link.Conn, b wire.SignedLoc, self chunk.Server) (*wire.ChunkLoc, error) {
	signer := t.signer()
	loc, err := signer.OpenLoc(b)
	t.signers.Put(signer)
	if err == nil && !loc.Bare {
		err = t.mayAsk(c, loc.Token, loc.Chunk, loc.Min, loc.Version, self)
	}
	if err != nil || loc.Stripe == nil {
		return loc, err
	}
	for _, p := range loc.Stripe.Parts {
		if err == nil && len(p.Replicas) > 0 {
			err = t.mayAsk(c, p.Token, p.Chunk, wire.PartVersion, wire.PartVersion, self)
		}
	}
	return loc, err
}

// stillWrites refuses an accepted token whose lease has ended.
func (t *tokens) stillWrites(p *pass) error {
	if !p.bound {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.voided.CheckWrite(&p.Token, &p.to)
}

// void puts an order of a master in force.
func (t *tokens) void(m *wire.VoidTokens) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.voided.Add(m)
}

// mayUseLease checks that a token is that of a chunk's writer, for what it asks of this server beside writes.
func (t *tokens) mayUseLease(c *link.Conn, b []byte, id chunk.ID, self chunk.Server) (p pass, err error) {
	switch err = t.open(&p, c, b, id); {
	case err != nil:
	case !p.Write:
		err = status.Errorf(status.BadToken, "chunk %v: a reader's token", id)
	case p.bound:
		err = replica.CheckTarget(&p.Token, &p.to, self)
	}
	return p, err
}

// own signs a token with which this server reads from another one.
func (t *tokens) own(id chunk.ID, min, v chunk.Version, epoch uint64) []byte {
	tok := replica.CopyToken(id, min, v, epoch, t.now().Unix())
	return tok.Sign(t.keys.Now().InUse().Secret())
}

// forPart signs a token with which this server writes a target of a wire.Recode to another one.
func (t *tokens) forPart(id chunk.ID, epoch uint64) []byte {
	tok := replica.PartToken(id, epoch, t.now().Unix())
	return tok.Sign(t.keys.Now().InUse().Secret())
}

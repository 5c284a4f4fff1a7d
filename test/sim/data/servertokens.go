package data

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// pass is a token that a chunkserver has accepted.
type pass struct {
	wire.Token
	bound bool // to a credential
	to    wire.Binding
}

// open checks a token, as chunkd/token.go does.
func (s *server) open(c *link.Conn, b []byte, id chunk.ID) (p pass, err error) {
	proved, confined := c.Credential()
	if p.bound = confined || wire.IsBound(b); p.bound {
		p.Token, p.to, err = wire.NewSigner(key).OpenBound(b)
	} else {
		p.Token, err = wire.OpenToken(key, b)
	}
	if err == nil {
		err = replica.CheckToken(&p.Token, id, s.w.wall().Unix())
	}
	switch {
	case err != nil || !p.bound:
		return p, err
	case confined && proved != p.to.Key:
		return p, status.Errorf(status.BadToken, "the token is of another credential")
	case s.floors == nil:
		return p, status.Errorf(status.Again, "no master has sent the list of revoked credentials")
	}
	return p, replica.CheckBinding(&p.to, s.floors[p.to.Key], false)
}

// mayRead checks a reader's token.
func (s *server) mayRead(c *link.Conn, m *wire.Read) error {
	p, err := s.open(c, m.Token, m.Chunk)
	if err == nil && p.bound {
		err = cmp.Or(replica.ConfineRead(&p.Token, &p.to, m),
			s.voided.CheckRead(&p.Token, &p.to, s.h.id))
	}
	if err != nil {
		return err
	}
	return replica.AdmitRead(&p.Token, m.Version)
}

// mayWrite checks a writer's token.
func (s *server) mayWrite(c *link.Conn, m *wire.Write) error {
	p, err := s.open(c, m.Token, m.Chunk)
	if err == nil && p.bound {
		err = cmp.Or(replica.ConfineWrite(&p.Token, &p.to, s.h.id, m), s.voided.CheckWrite(&p.Token, &p.to))
	}
	if err != nil {
		return err
	}
	return replica.AdmitWrite(s, &p.Token, m)
}

// syncedChunks decodes a wire.Sync, or a wire.SignedSync with its tokens.
func (s *server) syncedChunks(r *link.Request) (ids []chunk.ID, err error) {
	defer r.Free()
	if r.Kind == wire.KindSync {
		var m wire.Sync
		err = r.Decode(&m)
		return m.Chunks, err
	}
	var m wire.SignedSync
	if err := r.Decode(&m); err != nil {
		return nil, err
	}
	for _, k := range m.Chunks {
		p, err := s.open(r.Conn(), k.Token, k.Chunk)
		if err == nil {
			err = replica.CheckTarget(&p.Token, &p.to, s.h.id)
		}
		if err != nil {
			return nil, err
		}
		ids = append(ids, k.Chunk)
	}
	return ids, nil
}

// revoke answers wire.Revocations.
func (s *server) revoke(r *link.Request) {
	var m wire.Revocations
	err := r.Decode(&m)
	r.Free()
	if err == nil && m.Epoch < s.Epoch() {
		err = status.OldEpoch
	}
	if err != nil {
		r.Fail(err)
		return
	}
	s.floors = map[auth.PublicKey]uint32{}
	for _, k := range m.List {
		s.floors[k.Key] = max(s.floors[k.Key], k.Floor)
	}
	r.Reply(nil, nil, nil)
}

// void answers wire.VoidTokens.
func (s *server) void(r *link.Request) {
	var m wire.VoidTokens
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	s.voided.Add(&m)
	r.Reply(nil, nil, nil)
}

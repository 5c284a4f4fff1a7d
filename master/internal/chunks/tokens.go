package chunks

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// How long a chunkserver serves the holder of a token. That of a mount with a credential is short, since a chunkserver
// that is cut off does not hear that it is void.
const (
	readToken  = 10 * time.Minute
	writeToken = time.Hour
	boundToken = 10 * time.Minute
)

// Mount is who gets the location of a chunk.
type Mount struct {
	Conn     Conn          // nil: it has none at present
	Features wire.Features // of its latest connection

	// Of its credential.
	Rule *auth.Rule // nil: it has the cluster key
	Key  auth.PublicKey
}

// token signs the permission of a key holder to read or write a chunk.
func (t *term) token(id chunk.ID, low, version chunk.Version, write bool) []byte {
	life := readToken
	if write {
		life = writeToken
	}
	return t.cfg.Signer.Sign(&wire.Token{
		Write: write, Chunk: id, Min: low, Version: version, Epoch: t.host.Epoch(),
		Expiry: t.host.Now().Add(life).Unix(),
	})
}

// tokenFor signs the permission of a mount to read or write a chunk at a location.
func (t *Tokens) tokenFor(m *Mount, loc *wire.ChunkLoc, write bool) []byte {
	return t.sign(m, loc, write, wire.Range{Off: loc.Valid, Len: chunk.Size - loc.Valid})
}

// tokenToReadPart signs the permission of a mount to read a part of a stripe of which so many bytes count. The row
// in which they end is not cut, since to compute a lost unit of it takes all the others.
func (t *Tokens) tokenToReadPart(m *Mount, p *wire.Part, g stripe.Geometry, valid uint32) []byte {
	loc, end := p.Loc(), (valid+g.Row()-1)/g.Row()*stripe.Unit
	return t.sign(m, &loc, false, wire.Range{Off: end, Len: g.PartSize() - end})
}

// sign makes the token for a location. cut is what a reader with a credential does not get.
func (t *Tokens) sign(m *Mount, loc *wire.ChunkLoc, write bool, cut wire.Range) []byte {
	if m.Rule == nil {
		return t.token(loc.Chunk, loc.Min, loc.Version, write)
	}
	tok := wire.Token{
		Write: write && !m.Rule.ReadOnly, Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Epoch: t.host.Epoch(),
		Expiry: t.host.Now().Add(boundToken).Unix(),
	}
	if m.Rule.Expires != 0 {
		unconfirmed := t.host.Now().UnixNano() - t.host.TrustedTime() // chunkservers go by the wall clock
		tok.Expiry = min(tok.Expiry, (m.Rule.Expires+unconfirmed)/int64(time.Second))
	}
	to := wire.Binding{
		Key: m.Key, Generation: m.Rule.Generation, Encrypt: m.Rule.EncryptData,
		Root: m.Rule.Root, Serial: t.issue(m.Rule.Root, loc, tok.Write),
	}
	if tok.Write {
		to.Create, to.Strict, to.Targets = loc.Fresh, loc.Strict, wire.TargetsOf(loc)
	} else { // for a writer see Leases.Trim
		to.Cut = cut
	}
	return t.cfg.Signer.SignBound(&tok, &to)
}

// tokenToMakePart signs the permission of a mount to make a part for a file. It is voided like that of a lease.
func (t *Tokens) tokenToMakePart(m *Mount, ino inode.Ino, p *wire.Part) []byte {
	loc := p.Loc()
	loc.Fresh = true
	token := t.tokenFor(m, &loc, true)
	if w := t.writers[p.Chunk]; w != nil {
		w.ino = ino
	}
	return token
}

// SignedLoc is Locate for one chunk that a chunkserver is to read for the mount; nil: it is a hole.
func (r *Replicas) SignedLoc(mount Mount, k wire.FileChunk) wire.SignedLoc {
	if locs := r.Locate(mount, k.Ino, k.Index, 1); len(locs) > 0 {
		return r.cfg.Signer.SignLoc(&locs[0])
	}
	return nil
}

package chunkd

import (
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/replica"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// tokens checks access tokens. It keeps Signers, so that a check does not set up the key again.
type tokens struct {
	key     []byte
	now     func() time.Time // by the masters' clocks: they date tokens
	signers sync.Pool        // of *wire.Signer
}

func newTokens(key []byte, now func() time.Time) *tokens { return &tokens{key: key, now: now} }

// open returns a token that is genuine, in time and for this chunk.
func (t *tokens) open(b []byte, id chunk.ID) (wire.Token, error) {
	signer, ok := t.signers.Get().(*wire.Signer)
	if !ok {
		signer = wire.NewSigner(t.key)
	}
	tok, err := signer.Open(b)
	t.signers.Put(signer)
	if err != nil {
		return tok, status.Errorf(status.CodeOf(err), "chunk %v", id)
	}
	return tok, replica.CheckToken(&tok, id, t.now().Unix())
}

// mayRead checks a reader's token.
func (t *tokens) mayRead(b []byte, id chunk.ID, v chunk.Version) error {
	tok, err := t.open(b, id)
	if err != nil {
		return err
	}
	return replica.AdmitRead(&tok, v)
}

// own signs a token with which this server reads from another one.
func (t *tokens) own(id chunk.ID, min, v chunk.Version, epoch uint64) []byte {
	tok := replica.CopyToken(id, min, v, epoch, t.now().Unix())
	return tok.Sign(t.key)
}

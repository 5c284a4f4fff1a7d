package chunkd

import (
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/replica"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const tokenCache = 1 << 14

// tokens checks access tokens. Verified ones are remembered, since a stream
// shows the same one with each request.
type tokens struct {
	key []byte
	now func() time.Time // by the masters' clocks: they date tokens
	mu  sync.RWMutex
	ok  map[string]wire.Token
}

func newTokens(key []byte, now func() time.Time) *tokens {
	return &tokens{key: key, now: now, ok: make(map[string]wire.Token)}
}

// open returns a token that is genuine, in time and for this chunk.
func (t *tokens) open(b []byte, id chunk.ID) (wire.Token, error) {
	t.mu.RLock()
	tok, known := t.ok[string(b)]
	t.mu.RUnlock()
	if !known {
		var err error
		if tok, err = wire.OpenToken(t.key, b); err != nil {
			return tok, status.Errorf(status.CodeOf(err), "chunk %v", id)
		}
		t.mu.Lock()
		if len(t.ok) >= tokenCache {
			clear(t.ok)
		}
		t.ok[string(b)] = tok
		t.mu.Unlock()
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

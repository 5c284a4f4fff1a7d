package wire

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// Token is what the master signs so that a chunkserver serves a chunk to a
// mount. Encoded: u8 version 1, u8 write, u64 chunk, u32 min, u32 version,
// u64 epoch, i64 expiry, 16 bytes of HMAC-SHA256 over all before it.
// For a mount with a credential it has a Binding, too.
type Token struct {
	Write   bool
	Chunk   chunk.ID
	Min     chunk.Version // version of the copies before the lease
	Version chunk.Version
	Epoch   uint64
	Expiry  int64 // seconds since 1970
}

const (
	tokenBody = 1 + 1 + 8 + 4 + 4 + 8 + 8
	tokenSize = tokenBody + 16
)

// Sign encodes the token and signs it with the cluster key.
func (t *Token) Sign(key []byte) []byte { return NewSigner(key).Sign(t) }

// Signer signs many tokens, for one goroutine: to prepare a key costs more than a signature.
type Signer struct {
	ring *auth.Keyring // nil: there is one key
	keys *auth.Keys    // of ring, that macs were made of
	macs *[]hash.Hash  // the first one signs; a pointer keeps Signer comparable
	sum  [sha256.Size]byte
}

// NewSigner returns a Signer with the cluster key.
func NewSigner(key []byte) *Signer { return &Signer{macs: &[]hash.Hash{hmac.New(sha256.New, key)}} }

// NewRingSigner returns a Signer that signs with the key in use, and accepts the tokens of all keys of a ring.
func NewRingSigner(ring *auth.Keyring) *Signer { return &Signer{ring: ring} }

// prepared returns macs for the keys as they are now.
func (s *Signer) prepared() []hash.Hash {
	if s.ring == nil {
		return *s.macs
	}
	if keys := s.ring.Now(); keys != s.keys {
		s.keys, s.macs = keys, new([]hash.Hash)
		for _, key := range keys.Held {
			*s.macs = append(*s.macs, hmac.New(sha256.New, key.Secret()))
		}
	}
	return *s.macs
}

// Sign encodes a token and signs it.
func (s *Signer) Sign(t *Token) []byte { return s.seal(t.encode(1, tokenBody)) }

// encode returns the fields, with room for a body of size bytes and its signature.
func (t *Token) encode(version byte, size int) []byte {
	b := make([]byte, tokenBody, size+tokenSize-tokenBody)
	b[0] = version
	if t.Write {
		b[1] = 1
	}
	binary.LittleEndian.PutUint64(b[2:], uint64(t.Chunk))
	binary.LittleEndian.PutUint32(b[10:], uint32(t.Min))
	binary.LittleEndian.PutUint32(b[14:], uint32(t.Version))
	binary.LittleEndian.PutUint64(b[18:], t.Epoch)
	binary.LittleEndian.PutUint64(b[26:], uint64(t.Expiry))
	return b
}

// seal appends its signature to a body.
func (s *Signer) seal(body []byte) []byte {
	return append(body, s.signature(s.prepared()[0], body)...)
}

// verify reports whether a signature of a body is that of one of the keys.
func (s *Signer) verify(body, signature []byte) bool {
	for _, mac := range s.prepared() {
		if hmac.Equal(s.signature(mac, body), signature) {
			return true
		}
	}
	return false
}

// OpenToken checks the signature of an encoded token. Whether it has expired
// and whether it names the chunk in question is for the caller to check.
func OpenToken(key, b []byte) (Token, error) { return NewSigner(key).Open(b) }

// Open is OpenToken with the Signer's key.
func (s *Signer) Open(b []byte) (Token, error) {
	if len(b) != tokenSize || b[0] != 1 {
		return Token{}, status.BadToken
	}
	if !s.verify(b[:tokenBody], b[tokenBody:]) {
		return Token{}, status.BadToken
	}
	return decodeToken(b), nil
}

func decodeToken(b []byte) Token {
	return Token{
		Write:   b[1] == 1,
		Chunk:   chunk.ID(binary.LittleEndian.Uint64(b[2:])),
		Min:     chunk.Version(binary.LittleEndian.Uint32(b[10:])),
		Version: chunk.Version(binary.LittleEndian.Uint32(b[14:])),
		Epoch:   binary.LittleEndian.Uint64(b[18:]),
		Expiry:  int64(binary.LittleEndian.Uint64(b[26:])),
	}
}

var tokenPurpose = []byte("varve chunk token")

// signature is that of a token's body. It is good until the next one.
func (s *Signer) signature(mac hash.Hash, body []byte) []byte {
	mac.Reset()
	mac.Write(tokenPurpose)
	mac.Write(body)
	return mac.Sum(s.sum[:0])[:tokenSize-tokenBody]
}

package auth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// PublicKey is the public half of an Ed25519 key: that of a credential, or a pin, which identifies a cluster key (see
// ServerKey).
type PublicKey [ed25519.PublicKeySize]byte

// String returns 64 hex digits.
func (k PublicKey) String() string { return hex.EncodeToString(k[:]) }

// Fingerprint returns the first digits of String, to name a key to people. A cluster key is named by its pin's.
func (k PublicKey) Fingerprint() string { return hex.EncodeToString(k[:6]) }

// IsZero reports whether k stands for no key.
func (k PublicKey) IsZero() bool { return k == PublicKey{} }

// Fields encodes or decodes the key.
func (k *PublicKey) Fields(c *codec.Codec) {
	for i := range k {
		c.U8(&k[i])
	}
}

// PinsFields encodes and decodes a list of at most limit keys.
func PinsFields(c *codec.Codec, list *[]PublicKey, limit int) {
	codec.List(c, list, limit, len(PublicKey{}), func(c *codec.Codec, k *PublicKey) { k.Fields(c) })
}

// ParsePublicKey reads what String returns.
func ParsePublicKey(text string) (PublicKey, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(PublicKey{}) {
		return PublicKey{}, status.Errorf(status.Invalid, "a key has 64 hex digits")
	}
	return PublicKey(b), nil
}

// MarshalText is String.
func (k PublicKey) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText is ParsePublicKey.
func (k *PublicKey) UnmarshalText(text []byte) (err error) {
	*k, err = ParsePublicKey(string(text))
	return err
}

// PrivateKey is an Ed25519 key. Printing it shows only the public half.
type PrivateKey struct{ key [ed25519.PrivateKeySize]byte }

// NewKey makes a random key.
func NewKey() PrivateKey {
	var seed [ed25519.SeedSize]byte
	_, _ = rand.Read(seed[:]) // never fails
	return KeyFromSeed(seed)
}

// ServerKey derives the key by which all holders of a cluster key prove themselves in TLS. Its public half is the pin.
func ServerKey(clusterKey []byte) PrivateKey {
	seed, err := hkdf.Key(sha256.New, clusterKey, nil, "varve tls server key", ed25519.SeedSize)
	if err != nil {
		panic("BUG: no key can be derived: " + err.Error())
	}
	return KeyFromSeed([32]byte(seed))
}

// KeyFromSeed makes the key that has this Seed.
func KeyFromSeed(seed [32]byte) PrivateKey {
	return PrivateKey{[ed25519.PrivateKeySize]byte(ed25519.NewKeyFromSeed(seed[:]))}
}

// Public returns the public half.
func (k PrivateKey) Public() PublicKey { return PublicKey(k.key[ed25519.SeedSize:]) }

// Seed returns the secret from which KeyFromSeed makes the key again.
func (k PrivateKey) Seed() [32]byte { return [32]byte(k.key[:ed25519.SeedSize]) }

// Signer returns the key in the form of package crypto.
func (k PrivateKey) Signer() ed25519.PrivateKey { return bytes.Clone(k.key[:]) }

// String keeps the secret out of logs.
func (k PrivateKey) String() string { return "private key of " + k.Public().String() }

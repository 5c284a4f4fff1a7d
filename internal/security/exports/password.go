package exports

import (
	"crypto/ed25519"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
)

// Password is the MD5 of a password. Files and options of MooseFS may have only the MD5, so the MD5 itself is the
// secret.
type Password [md5.Size]byte

// PasswordOf is the Password that people type as text.
func PasswordOf(text string) Password { return md5.Sum([]byte(text)) }

// ParseMD5 reads a Password in hexadecimal.
func ParseMD5(text string) (Password, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != md5.Size {
		return Password{}, errors.New("an MD5 has 32 hexadecimal digits")
	}
	return Password(b), nil
}

// rounds is the number of PBKDF2 iterations, which sets the cost of guessing a password from its Verifier.
const rounds = 100_000

// Key derives the key that proves the password in one cluster. That takes some ten milliseconds.
func (p Password) Key(cluster string) auth.PrivateKey {
	seed, err := pbkdf2.Key(sha256.New, string(p[:]), []byte("varve exports "+cluster), rounds, ed25519.SeedSize)
	if err != nil {
		panic("BUG: no key can be derived: " + err.Error())
	}
	return auth.KeyFromSeed([ed25519.SeedSize]byte(seed))
}

// Verifier is the public half of the key of a password; zero: there is no password. Knowing it is not enough to log in.
type Verifier auth.PublicKey

// Set reports whether there is a password.
func (v Verifier) Set() bool { return v != Verifier{} }

// Fields encodes or decodes the verifier.
func (v *Verifier) Fields(c *codec.Codec) { (*auth.PublicKey)(v).Fields(c) }

// MarshalJSON writes only whether there is a password.
func (v Verifier) MarshalJSON() ([]byte, error) { return strconv.AppendBool(nil, v.Set()), nil }

// UnmarshalJSON reads what MarshalJSON writes. For true it makes a verifier that is Set, and matches no password.
func (v *Verifier) UnmarshalJSON(text []byte) error {
	set, err := strconv.ParseBool(string(text))
	if *v = (Verifier{}); set {
		v[0] = 2 // not a point on the curve, so no key matches
	}
	return err
}

// Prove signs the binding of one TLS connection. The proof is of no use on any other.
func Prove(key auth.PrivateKey, binding []byte) (Verifier, []byte) {
	return Verifier(key.Public()), ed25519.Sign(key.Signer(), binding)
}

// Proven reports whether proof is what Prove gives for the verifier's password.
func (v Verifier) Proven(binding, proof []byte) bool {
	return len(binding) > 0 && ed25519.Verify(v[:], binding, proof)
}

package auth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"slices"
)

// Limits of a chain of certificates. A chain lists the changes of the servers' key, oldest first: in each certificate
// one key signs its successor.
const (
	MaxChain       = 64
	MaxCertificate = 1024 // bytes
)

// Certify returns an X.509 certificate in which k signs key: k's own for TLS, or its successor's for the chain. Only
// the key and the signature matter.
func (k PrivateKey) Certify(key PublicKey) []byte {
	blank := &x509.Certificate{SerialNumber: big.NewInt(1)}
	blank.Subject.CommonName = "varve"
	der, err := x509.CreateCertificate(rand.Reader, blank, blank, ed25519.PublicKey(key[:]), k.Signer())
	if err != nil {
		panic("BUG: no certificate can be made: " + err.Error())
	}
	return der
}

// KeyIn returns the key that a certificate is about; false: it is no Ed25519 key.
func KeyIn(cert *x509.Certificate) (PublicKey, bool) {
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return PublicKey{}, false
	}
	return PublicKey(key), true
}

// Sign signs a message, which must begin with its purpose.
func (k PrivateKey) Sign(message []byte) [ed25519.SignatureSize]byte {
	return [ed25519.SignatureSize]byte(ed25519.Sign(k.Signer(), message))
}

// Signed reports whether a signature of a message is that of k.
func (k PublicKey) Signed(message, signature []byte) bool {
	return ed25519.Verify(k[:], message, signature)
}

// Succeeds reports whether a chain leads from one of the trusted keys to k.
func (k PublicKey) Succeeds(trusted []PublicKey, chain []*x509.Certificate) bool {
	for _, cert := range chain[:min(len(chain), MaxChain)] {
		next, ok := KeyIn(cert)
		signs := func(by PublicKey) bool { return by.Signed(cert.RawTBSCertificate, cert.Signature) }
		if !ok || !slices.ContainsFunc(trusted, signs) {
			continue
		}
		if next == k {
			return true
		}
		trusted = []PublicKey{next}
	}
	return false
}

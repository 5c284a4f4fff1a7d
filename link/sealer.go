package link

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"strings"

	"golang.org/x/crypto/chacha20poly1305"
)

// recordsPerKey is how many records one key protects: 16 GiB at most. RFC 8446, section 5.5, allows 2^24.5 with AES-GCM.
const recordsPerKey = 1 << 20

const (
	recordData = 0x17
	// keyUpdate is the handshake message after which its sender uses the next key. It asks nothing of the receiver.
	keyUpdate = "\x18\x00\x00\x01\x00"
)

// suite is a cipher suite of TLS 1.3.
type suite struct {
	hash    func() hash.Hash
	keySize int
	cipher  func(key []byte) (cipher.AEAD, error)
}

var suites = map[uint16]suite{
	tls.TLS_AES_128_GCM_SHA256:       {sha256.New, 16, aesGCM},
	tls.TLS_AES_256_GCM_SHA384:       {sha512.New384, 32, aesGCM},
	tls.TLS_CHACHA20_POLY1305_SHA256: {sha256.New, chacha20poly1305.KeySize, chacha20poly1305.New},
}

func aesGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// expand is HKDF-Expand-Label without a context: RFC 8446, section 7.1.
func (s suite) expand(secret []byte, label string, size int) ([]byte, error) {
	label = "tls13 " + label
	return hkdf.Expand(s.hash, secret, string([]byte{0, byte(size), byte(len(label))})+label+"\x00", size)
}

// trafficKey protects the records of one direction.
type trafficKey struct {
	suite   suite
	secret  []byte
	aead    cipher.AEAD
	iv      []byte
	records uint64 // with this key
	nonce   [12]byte
}

// begin takes a side's first traffic secret, under which nothing may have been sent.
func (s *trafficKey) begin(cipherSuite uint16, secret []byte) error {
	var known bool
	if s.suite, known = suites[cipherSuite]; !known || len(secret) != s.suite.hash().Size() {
		return fmt.Errorf("TLS: no keys for the cipher suite %s", tls.CipherSuiteName(cipherSuite))
	}
	return s.use(secret)
}

// update goes on to the next secret: RFC 8446, section 7.2.
func (s *trafficKey) update() error {
	next, err := s.suite.expand(s.secret, "traffic upd", len(s.secret))
	if err != nil {
		return err
	}
	return s.use(next)
}

// nextNonce counts a record, and returns its nonce: RFC 8446, section 5.3.
func (s *trafficKey) nextNonce() []byte {
	copy(s.nonce[:], s.iv)
	binary.BigEndian.PutUint64(s.nonce[4:], binary.BigEndian.Uint64(s.iv[4:])^s.records)
	s.records++
	return s.nonce[:]
}

func (s *trafficKey) use(secret []byte) error {
	key, keyErr := s.suite.expand(secret, "key", s.suite.keySize)
	iv, ivErr := s.suite.expand(secret, "iv", len(s.nonce))
	aead, err := s.suite.cipher(key)
	if err = errors.Join(keyErr, ivErr, err); err == nil {
		s.secret, s.aead, s.iv, s.records = secret, aead, iv, 0
	}
	return err
}

// sealer makes the records that one side sends after the handshake. It takes that over from crypto/tls, which follows
// a peer's key update but cannot begin one, and so would use one key for as long as a connection lasts.
type sealer struct {
	trafficKey
	limit uint64 // recordsPerKey, but for tests
}

// sealedSize is the most that append makes of so many bytes.
func sealedSize(bytes int) int {
	return bytes + len(keyUpdate) + (bytes/recordPayload+2)*recordOverhead
}

// append adds the records of the first bytes of iov to out, behind a key update if one is due. It changes iov, and
// returns its rest.
func (s *sealer) append(out []byte, iov [][]byte, bytes int) (_ []byte, rest [][]byte, err error) {
	if s.records >= s.limit {
		out = s.record(out, recordHandshake, [][]byte{[]byte(keyUpdate)}, len(keyUpdate))
		err = s.update()
	}
	for bytes > 0 && err == nil {
		n := min(bytes, recordPayload)
		out = s.record(out, recordData, iov, n)
		iov, bytes = advance(iov, n), bytes-n
	}
	return out, iov, err
}

// record adds one record with the first n bytes of iov to out: RFC 8446, section 5.2.
func (s *sealer) record(out []byte, contentType byte, iov [][]byte, n int) []byte {
	out = binary.BigEndian.AppendUint16(append(out, recordData, 3, 3), uint16(n+recordOverhead-recordHeader))
	body := len(out)
	for i := 0; n > 0; i++ {
		piece := iov[i][:min(len(iov[i]), n)]
		out, n = append(out, piece...), n-len(piece)
	}
	out = append(out, contentType)
	return s.aead.Seal(out[:body], s.nextNonce(), out[body:], out[body-recordHeader:body])
}

// keyLog is a tls.Config.KeyLogWriter that keeps the secrets in memory, by their labels.
type keyLog map[string][]byte

func (k keyLog) Write(line []byte) (_ int, err error) {
	if f := strings.Fields(string(line)); len(f) == 3 {
		k[f[0]], err = hex.DecodeString(f[2])
	}
	return len(line), err
}

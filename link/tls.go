package link

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"syscall"

	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	recordHandshake     = 0x16 // the first byte of TLS; that of a frame is 0x56
	alertBadCertificate = tls.AlertError(42)
)

// identity is the key that one side proves in TLS, and the key that the servers have.
type identity struct {
	tls *tls.Config
	pin auth.PublicKey
}

// identity puts this side's key into a certificate, since TLS has no other place for it.
func (c *Config) identity() (*identity, error) {
	key, pin := c.Credential, c.Pin
	if key == nil {
		key = new(auth.ServerKey(c.Key))
		pin = key.Public()
	}
	signer, blank := key.Signer(), &x509.Certificate{SerialNumber: big.NewInt(1)}
	blank.Subject.CommonName = "varve"
	der, err := x509.CreateCertificate(rand.Reader, blank, blank, signer.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("certificate for TLS: %w", err)
	}
	return &identity{pin: pin, tls: &tls.Config{
		Certificates:       []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: signer}},
		MinVersion:         tls.VersionTLS13,
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true, // there is no authority: both sides compare the key with the pin
		// With ML-KEM the first packets would be of full size, and a path that loses those could not be told from a
		// dead peer.
		CurvePreferences:            []tls.CurveID{tls.X25519},
		SessionTicketsDisabled:      true, // nothing may follow the handshake of a connection that leaves TLS
		DynamicRecordSizingDisabled: true,
	}}, nil
}

// keyOf returns the key in the peer's certificate.
func keyOf(s tls.ConnectionState) (auth.PublicKey, error) {
	if len(s.PeerCertificates) > 0 {
		if key, ok := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey); ok {
			return auth.PublicKey(key), nil
		}
	}
	return auth.PublicKey{}, keyError("its certificate has no Ed25519 key")
}

// keyError is status.BadKey without the advice to copy the cluster key, which a confined host must not get.
type keyError string

func (e keyError) Error() string { return string(e) }
func (keyError) Unwrap() error   { return status.BadKey }

// checkPin compares the key of the called side with the pin.
func (c *Config) checkPin(s tls.ConnectionState, pin auth.PublicKey) error {
	key, err := keyOf(s)
	switch {
	case err != nil || key == pin:
		return err
	case c.Credential == nil:
		return status.Errorf(status.BadKey, "the called side's key is wrong")
	}
	return keyError(fmt.Sprintf("the %v has the key %v, not the credential's pin %v: "+
		"the credential is of another cluster, or another server has this address", c.Want, key, pin))
}

// beginsTLS waits for the next byte of the calling side. The next read meets an error again.
func (g *greeter) beginsTLS() bool {
	b, err := g.sock.peek(1)
	return err == nil && b[0] == recordHandshake
}

// greetServerInTLS is the calling side's handshake from the beginning of TLS on.
func (g *greeter) greetServerInTLS(cfg *Config) error {
	id, err := cfg.identity()
	if err != nil {
		return err
	}
	id.tls.VerifyConnection = func(s tls.ConnectionState) error { return cfg.checkPin(s, id.pin) }
	g.use(newTunnel(g.nc, g.sock, tls.Client, id.tls))
	err = g.tls.handshake()
	if hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); hungUp && !g.features.Has(withTLS) {
		return status.Errorf(status.Closed, "it hung up, as a version of varve does that knows no TLS")
	} else if err != nil {
		return err
	}
	var flags uint8
	if !cfg.wantsEncrypted(cfg.Want, g.nc) {
		flags = wire.FlagPlain
	}
	_, in, err := g.hello(cfg, flags)
	if err != nil {
		return err
	}
	h, err := g.get(&wire.Welcome{})
	if err != nil {
		return err
	}
	if h.Flags&flags&wire.FlagPlain != 0 {
		g.use(nil)
	}
	return cfg.checkName(in.Name)
}

// greetClientInTLS is the called side's handshake from the beginning of TLS on.
func (g *greeter) greetClientInTLS(p port) (*wire.Hello, Handler, error) {
	g.use(newTunnel(g.nc, g.sock, tls.Server, p.id.tls))
	err := g.tls.handshake()
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Err.Error() == alertBadCertificate.Error() {
		err = keyError("it does not accept the key of this server: " +
			"it has a different cluster key, or a credential of another cluster")
	}
	if err != nil {
		return nil, nil, err
	}
	hello, flags, err := g.awaitHello(p.cfg)
	if err != nil {
		return nil, nil, err
	}
	handler, err := g.admit(p, hello.Role)
	if err != nil {
		return nil, nil, g.refuse(err)
	}
	if _, err := g.challenge(p.cfg, hello); err != nil {
		return nil, nil, err
	}
	welcome := wire.Header{Kind: wire.KindWelcome}
	if !p.cfg.wantsEncrypted(p.cfg.Role, g.nc) {
		welcome.Flags = flags & wire.FlagPlain
	}
	err = g.put(welcome, &wire.Welcome{})
	if welcome.Flags != 0 {
		g.use(nil)
	}
	return hello, handler, err
}

// admit checks that the key which the calling side has proved allows its role, and finds its handler.
func (g *greeter) admit(p port, role wire.Role) (Handler, error) {
	key, err := keyOf(g.tls.conn.ConnectionState())
	switch {
	case err != nil:
		return nil, err
	case !g.features.Has(withTLS):
		return nil, status.Errorf(status.BadMessage, "the calling side does not offer TLS within TLS")
	case key == p.id.pin:
	case !p.cfg.AcceptCredentials:
		return nil, status.Errorf(status.Access, "this port of the %v takes no credential, only the cluster key", p.cfg.Role)
	case role != wire.RoleMount:
		return nil, status.Errorf(status.Access, "a credential is for mounts: the role %q needs the cluster key", role)
	default:
		g.credential = &key
	}
	return p.accept(role)
}

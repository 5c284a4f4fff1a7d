package link

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	recordHandshake     = 0x16 // the first byte of TLS; that of a frame is 0x56
	alertBadCertificate = tls.AlertError(42)
	alertInternalError  = tls.AlertError(80)
)

// tlsConfig is what both sides have in common.
func tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true, // there is no authority: both sides compare the key with their pins
		// With ML-KEM the first packets would be of full size, and a path that loses those could not be told from a
		// dead peer. P-256 is for FIPS mode, which has no X25519.
		CurvePreferences:       []tls.CurveID{tls.X25519, tls.CurveP256},
		SessionTicketsDisabled: true, // nothing may follow the handshake: plain frames do, or the sealer's record 0
	}
}

// certificate is that by which this side proves its credential, or else a cluster key.
func (c *Config) certificate(key *auth.ClusterKey) *tls.Certificate {
	if own := c.Credential; own != nil {
		return &tls.Certificate{Certificate: [][]byte{own.Certify(own.Public())}, PrivateKey: own.Signer()}
	}
	return &tls.Certificate{Certificate: [][]byte{key.Certificate()}, PrivateKey: key.Identity().Signer()}
}

// protocolOf is how the calling side names a key that it accepts, in the list of ALPN.
func protocolOf(key *auth.ClusterKey) string { return "varve/" + key.Pin.Fingerprint() }

// callingTLS accepts any of the keys, and answers with the one that the called side has chosen.
func (g *greeter) callingTLS(cfg *Config) *tls.Config {
	t, keys := tlsConfig(), cfg.Keys.Now()
	for _, key := range keys.Held {
		t.NextProtos = append(t.NextProtos, protocolOf(key))
	}
	t.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if g.key, err = keyOf(s); err != nil || keys.Find(g.key) != nil {
			return err
		}
		if cfg.Credential != nil && (cfg.TrustFirst || g.key.Succeeds(keys.Pins(), s.PeerCertificates[1:])) {
			return nil
		}
		return cfg.wrongKey(g.key, keys)
	}
	t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return cfg.certificate(keys.Find(g.key)), nil
	}
	return t
}

// errStarting reaches the calling side as alertInternalError.
var errStarting = status.Errorf(status.Closed, "the master is still starting, and the two sides have no key in common")

// calledTLS chooses a key that the calling side accepts. If there is none it shows the chain, too.
func (g *greeter) calledTLS(cfg *Config) *tls.Config {
	starting := cfg.Starting != nil && cfg.Starting() // first: the chain is complete before that ends
	t, keys := tlsConfig(), cfg.Keys.Now()
	t.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		i := slices.IndexFunc(keys.Held, func(key *auth.ClusterKey) bool {
			return slices.Contains(hello.SupportedProtos, protocolOf(key))
		})
		if i < 0 && len(hello.SupportedProtos) > 0 && starting {
			return nil, errStarting
		}
		key := keys.Held[max(i, 0)]
		g.key = key.Pin
		cert := cfg.certificate(key)
		if i < 0 && cfg.AcceptCredentials {
			cert.Certificate = append(cert.Certificate, keys.Chain...)
		}
		return cert, nil
	}
	return t
}

// beginTLS makes the handshake of one side of TLS.
func (g *greeter) beginTLS(cfg *tls.Config) error {
	t := &tunnel{below: records{Conn: g.nc, in: g.sock}}
	err := t.handshake(g.calling, cfg)
	if err == nil {
		g.use(t)
		s := t.state
		g.binding, err = s.ExportKeyingMaterial("EXPORTER-varve-key-proof", nil, 32)
	}
	return err
}

// isAlert reports whether the peer has ended a handshake with this alert.
func isAlert(err error, alert tls.AlertError) bool {
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Err.Error() == alert.Error()
}

// keyOf returns the key in the peer's certificate.
func keyOf(s tls.ConnectionState) (auth.PublicKey, error) {
	if len(s.PeerCertificates) > 0 {
		if key, ok := auth.KeyIn(s.PeerCertificates[0]); ok {
			return key, nil
		}
	}
	return auth.PublicKey{}, keyError("its certificate has no Ed25519 key")
}

// keyError is status.BadKey with an advice of its own: a confined host must not be told to get the cluster key.
type keyError string

func (e keyError) Error() string { return string(e) }
func (keyError) Unwrap() error   { return status.BadKey }

// wrongKey is the error when the called side has none of the keys.
func (c *Config) wrongKey(key auth.PublicKey, keys *auth.Keys) error {
	own := keys.InUse().Pin
	switch {
	case c.Credential != nil:
		return keyError(fmt.Sprintf("the %v has the key %v, not the credential's pin %v: the credential is of another "+
			"cluster, another server has this address, or the cluster key was changed after a leak; "+
			"then set the file's line 'pin' to what 'varve key' shows", c.Want, key, own))
	case keys.Files.Name == "":
		return status.Errorf(status.BadKey, "the called side's key is %s, not %s", key.Fingerprint(), own.Fingerprint())
	}
	return keyError(fmt.Sprintf("the %v has a different cluster key (%s, not %s): copy cluster.key from the leading "+
		"master, or cluster.key.new if it has that, to %s", c.Want, key.Fingerprint(), own.Fingerprint(), keys.Files.Name))
}

// beginsTLS waits for the next byte of the calling side. The next read meets an error again.
func (g *greeter) beginsTLS() bool {
	b, err := g.sock.peek(1)
	return err == nil && b[0] == recordHandshake
}

// greetServerInTLS is the calling side's handshake from the beginning of TLS on.
func (g *greeter) greetServerInTLS(cfg *Config) error {
	err := g.beginTLS(g.callingTLS(cfg))
	if hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); hungUp && !g.features.Has(withTLS) {
		return status.Errorf(status.Closed, "it hung up, as a version of varve does that knows no TLS")
	} else if isAlert(err, alertInternalError) {
		return errStarting
	} else if err != nil {
		return err
	}
	if cfg.Credential != nil {
		cfg.Keys.Succeed(g.key)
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
	g.peerName = in.Name
	return cfg.checkName(in.Name)
}

// greetClientInTLS is the called side's handshake from the beginning of TLS on.
func (g *greeter) greetClientInTLS(p port) (*wire.Hello, Handler, error) {
	err := g.beginTLS(g.calledTLS(p.cfg))
	if isAlert(err, alertBadCertificate) {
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
	if _, err := g.challenge(p.cfg, hello, nil); err != nil {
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
	key, err := keyOf(g.tls.state)
	switch {
	case err != nil:
		return nil, err
	case !g.features.Has(withTLS):
		return nil, status.Errorf(status.BadMessage, "the calling side does not offer TLS within TLS")
	case key == g.key:
	case !p.cfg.AcceptCredentials:
		return nil, status.Errorf(status.Access, "this port of the %v takes no credential, only the cluster key", p.cfg.Role)
	case role != wire.RoleMount:
		return nil, status.Errorf(status.Access, "a credential is for mounts: the role %q needs the cluster key", role)
	default:
		g.credential = &key
	}
	return p.accept(role)
}

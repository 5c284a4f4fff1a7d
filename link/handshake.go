package link

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxHello bounds the body of a frame of the handshake: nothing larger is
// allocated for a peer that has not proved the key.
const maxHello = 8 << 10

// proof is what an end must know the key for: side is "varve server" or
// "varve client", name what the called side calls itself.
func proof(key []byte, side string, hello *wire.Hello, server *[32]byte, name string) (p [32]byte) {
	m := hmac.New(sha256.New, key)
	io.WriteString(m, side)
	m.Write(hello.Nonce[:])
	m.Write(server[:])
	m.Write([]byte{byte(hello.Role), byte(hello.Want)})
	_, _ = io.WriteString(m, name)
	copy(p[:], m.Sum(nil))
	return p
}

// greeter speaks the handshake's frames on a fresh socket.
type greeter struct {
	nc   net.Conn
	sock *reader // of nc
	// rd and out carry the frames: they are sock and nc, or within TLS the tunnel.
	rd  *reader
	out io.Writer
	tls *tunnel // nil: not within TLS
	// credential is the key that the calling side has proved; nil: the cluster key.
	credential *auth.PublicKey
	// key is the cluster key of the handshake; with a credential, that of the called side.
	key     auth.PublicKey
	binding []byte // see keying
	calling bool
	// features are those that this side offers, and from the peer's first frame on those that both have.
	features wire.Features
	peerName string // see Conn.PeerName
}

func newGreeter(nc net.Conn) *greeter {
	g := &greeter{nc: nc, sock: newReader(nc)}
	g.use(nil)
	return g
}

// use has the next frames travel within t, or on the socket itself if that is nil.
func (g *greeter) use(t *tunnel) {
	g.tls, g.rd, g.out = t, g.sock, g.nc
	if t != nil {
		g.rd, g.out = newReader(t), t
	}
	g.rd.maxBody = maxHello
}

// conn makes the connection, when the handshake has succeeded.
func (g *greeter) conn(cfg *Config, met *counters, h Handler) *Conn {
	c := newConn(g.nc, g.sock, cfg, met, h)
	c.rd, c.out.tls, c.credential, c.features = g.rd, g.tls, g.credential, g.features
	c.keying.calling, c.keying.first, c.keying.binding = g.calling, g.key, g.binding
	c.rd.maxBody = wire.MaxBody
	c.peerName = g.peerName
	return c
}

func (g *greeter) put(h wire.Header, m wire.Message) error {
	b := encode(g.features, h, m, 0)
	defer buffer.Put(b)
	_, err := g.out.Write(b)
	return err
}

// refuse tells the other side why and returns err.
func (g *greeter) refuse(err error) error {
	text := status.DetailOf(err)
	// The other side may be gone already; err is what counts.
	_ = g.put(wire.Header{Kind: wire.KindWelcome, Status: status.CodeOf(err)}, &wire.Detail{Text: text[:min(len(text), maxDetail)]})
	return err
}

// get reads the next frame, which must be m.
func (g *greeter) get(m wire.Message) (wire.Header, error) {
	// A stranger's words may be shorter than a header: do not wait for more.
	b, err := g.rd.peek(2)
	if err != nil {
		return wire.Header{}, err
	}
	if magic := binary.LittleEndian.Uint16(b); magic != wire.Magic {
		return wire.Header{}, status.Errorf(status.BadMessage, "it says %q, which is not our protocol", b)
	}
	h, body, err := g.rd.next()
	if err != nil {
		return h, err
	}
	if h.Status != status.OK {
		return h, failure(h, body)
	}
	if h.Data != 0 {
		return h, status.Errorf(status.BadMessage, "data in the handshake")
	}
	if m.Kind() == wire.KindHello || m.Kind() == wire.KindChallenge {
		g.features = g.features.Agree(h, body)
	}
	return h, g.features.DecodeBody(h.Kind, body, m)
}

// greetServer is the calling side's handshake.
func (g *greeter) greetServer(cfg *Config) error {
	g.calling = true
	if cfg.Credential != nil || cfg.tlsOnly() {
		return g.greetServerInTLS(cfg)
	}
	hello, in, err := g.hello(cfg, 0)
	if err != nil {
		return err
	}
	held := cfg.Keys.Now().Held
	i := slices.IndexFunc(held, func(key *auth.ClusterKey) bool {
		want := proof(key.Secret(), "varve server", hello, &in.Nonce, in.Name)
		return hmac.Equal(want[:], in.Proof[:])
	})
	if err := cfg.checkName(in.Name); err != nil && i >= 0 {
		return g.refuse(err)
	}
	if g.features.Has(withTLS) { // which settles key, name and features anew: the called side may have a second key
		return g.greetServerInTLS(cfg)
	}
	if i < 0 {
		return g.refuse(status.Errorf(status.BadKey, "the called side's proof is wrong"))
	}
	g.key = held[i].Pin
	p := wire.Proof{Proof: proof(held[i].Secret(), "varve client", hello, &in.Nonce, in.Name)}
	if err := g.put(wire.Header{Kind: wire.KindProof}, &p); err != nil {
		return err
	}
	_, err = g.get(&wire.Welcome{})
	return err
}

// hello sends a Hello with further flags, and reads the answer.
func (g *greeter) hello(cfg *Config, flags uint8) (*wire.Hello, *wire.Challenge, error) {
	g.features = cfg.offer()
	hello := &wire.Hello{
		Role: cfg.Role, Want: cfg.Want, Nonce: g.features.Nonce(), Client: cfg.Client[:min(len(cfg.Client), 256)],
	}
	h := g.features.HelloHeader()
	h.Flags |= flags
	if err := g.put(h, hello); err != nil {
		return nil, nil, err
	}
	var in wire.Challenge
	_, err := g.get(&in)
	return hello, &in, err
}

// checkName compares the name of the called side with the one that is wanted.
func (c *Config) checkName(name string) error {
	if c.Peer != "" && name != "" && name != c.Peer {
		return status.Errorf(status.WrongPeer, "%v %s answers, %s is wanted", c.Want, name, c.Peer)
	}
	return nil
}

// port is what the called side needs for its handshakes.
type port struct {
	cfg    *Config
	accept func(wire.Role) (Handler, error) // is asked before Welcome
}

// greetClient is the called side's handshake.
func (g *greeter) greetClient(p port) (*wire.Hello, Handler, error) {
	cfg := p.cfg
	if cfg.offer().Has(withTLS) && g.beginsTLS() {
		return g.greetClientInTLS(p)
	}
	hello, _, err := g.awaitHello(cfg)
	if err != nil {
		return nil, nil, err
	}
	if cfg.tlsOnly() && !g.features.Has(withTLS) {
		return nil, nil, g.refuse(errNoTLS(hello.Role, hello.Client))
	}
	key := cfg.Keys.Now().InUse()
	in, err := g.challenge(cfg, hello, key)
	if err != nil {
		return nil, nil, err
	}
	if g.features.Has(withTLS) && g.beginsTLS() {
		return g.greetClientInTLS(p)
	}
	var got wire.Proof
	if _, err := g.get(&got); err != nil {
		return nil, nil, err
	}
	if g.features.Has(withTLS) {
		return nil, nil, g.refuse(status.Errorf(status.BadMessage, "the calling side offers TLS and does not begin it"))
	}
	g.key = key.Pin
	want := proof(key.Secret(), "varve client", hello, &in.Nonce, in.Name)
	if !hmac.Equal(want[:], got.Proof[:]) {
		return nil, nil, g.refuse(status.Errorf(status.BadKey, "the calling side's proof is wrong"))
	}
	handler, err := p.accept(hello.Role)
	if err != nil {
		return nil, nil, g.refuse(err)
	}
	return hello, handler, g.put(wire.Header{Kind: wire.KindWelcome}, &wire.Welcome{})
}

// awaitHello reads a Hello that is meant for this side, and returns it with its flags.
func (g *greeter) awaitHello(cfg *Config) (*wire.Hello, uint8, error) {
	g.features = cfg.offer()
	var hello wire.Hello
	h, err := g.get(&hello)
	switch {
	case status.CodeOf(err) == status.BadVersion:
		err = g.refuse(err)
	case err == nil && hello.Want != cfg.Role:
		err = g.refuse(status.Errorf(status.BadMessage, "this is the port of a %v, not of a %v", cfg.Role, hello.Want))
	}
	return &hello, h.Flags, err
}

// challenge answers a Hello, and proves a key unless TLS has done so.
func (g *greeter) challenge(cfg *Config, hello *wire.Hello, key *auth.ClusterKey) (*wire.Challenge, error) {
	m := &wire.Challenge{Nonce: g.features.Nonce()}
	if g.features.Has(wire.PeerNames) && cfg.Name != nil {
		m.Name = cfg.Name()
	}
	if g.tls == nil {
		m.Proof = proof(key.Secret(), "varve server", hello, &m.Nonce, m.Name)
	}
	return m, g.put(wire.Header{Kind: wire.KindChallenge}, m)
}

// handshakeError names the peer and keeps the status code.
func handshakeError(addr string, err error) error {
	var timeout net.Error
	switch {
	case errors.As(err, &timeout) && timeout.Timeout():
		return status.Errorf(status.Timeout, "handshake with %s", addr)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return status.Errorf(status.Closed, "handshake with %s: it hung up", addr)
	case status.CodeOf(err) == status.Unknown:
		return status.Errorf(status.Closed, "handshake with %s: %v", addr, err)
	}
	return fmt.Errorf("handshake with %s: %w", addr, err)
}

// linger lets the other side read a refusal: closing with unread input would
// reset the connection and throw the refusal away.
func linger(nc net.Conn) {
	if t, ok := nc.(interface{ CloseWrite() error }); ok && t.CloseWrite() == nil {
		nc.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		io.CopyN(io.Discard, nc, 64<<10)
	}
	nc.Close()
}

package link

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/varvefs/varve/buffer"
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
	nc net.Conn
	rd *reader
	// features are those that this side offers, and from the peer's first frame on those that both have.
	features wire.Features
}

func newGreeter(nc net.Conn) *greeter {
	g := &greeter{nc: nc, rd: newReader(nc)}
	g.rd.maxBody = maxHello
	return g
}

func (g *greeter) put(h wire.Header, m wire.Message) error {
	b := encode(g.features, h, m, 0)
	defer buffer.Put(b)
	_, err := g.nc.Write(b)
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
	g.features = cfg.offer()
	hello := wire.Hello{
		Role: cfg.Role, Want: cfg.Want, Nonce: g.features.Nonce(), Client: cfg.Client[:min(len(cfg.Client), 256)],
	}
	if err := g.put(g.features.HelloHeader(), &hello); err != nil {
		return err
	}
	var in wire.Challenge
	if _, err := g.get(&in); err != nil {
		return err
	}
	want := proof(cfg.Key, "varve server", &hello, &in.Nonce, in.Name)
	if !hmac.Equal(want[:], in.Proof[:]) {
		return g.refuse(status.Errorf(status.BadKey, "the called side's proof is wrong"))
	}
	if cfg.Peer != "" && in.Name != "" && in.Name != cfg.Peer {
		return g.refuse(status.Errorf(status.WrongPeer, "%v %s answers, %s is wanted", cfg.Want, in.Name, cfg.Peer))
	}
	p := wire.Proof{Proof: proof(cfg.Key, "varve client", &hello, &in.Nonce, in.Name)}
	if err := g.put(wire.Header{Kind: wire.KindProof}, &p); err != nil {
		return err
	}
	_, err := g.get(&wire.Welcome{})
	return err
}

// greetClient is the called side's handshake. accept is asked before Welcome.
func (g *greeter) greetClient(cfg *Config, accept func(wire.Role) (Handler, error)) (*wire.Hello, Handler, error) {
	g.features = cfg.offer()
	var hello wire.Hello
	if _, err := g.get(&hello); err != nil {
		if status.CodeOf(err) == status.BadVersion {
			err = g.refuse(err)
		}
		return nil, nil, err
	}
	if hello.Want != cfg.Role {
		return nil, nil, g.refuse(status.Errorf(status.BadMessage, "this is the port of a %v, not of a %v", cfg.Role, hello.Want))
	}
	in, err := g.challenge(cfg, &hello)
	if err != nil {
		return nil, nil, err
	}
	var p wire.Proof
	if _, err := g.get(&p); err != nil {
		return nil, nil, err
	}
	want := proof(cfg.Key, "varve client", &hello, &in.Nonce, in.Name)
	if !hmac.Equal(want[:], p.Proof[:]) {
		return nil, nil, g.refuse(status.Errorf(status.BadKey, "the calling side's proof is wrong"))
	}
	handler, err := accept(hello.Role)
	if err != nil {
		return nil, nil, g.refuse(err)
	}
	return &hello, handler, g.put(wire.Header{Kind: wire.KindWelcome}, &wire.Welcome{})
}

// challenge answers a Hello.
func (g *greeter) challenge(cfg *Config, hello *wire.Hello) (*wire.Challenge, error) {
	m := &wire.Challenge{Nonce: g.features.Nonce()}
	if g.features.Has(wire.PeerNames) && cfg.Name != nil {
		m.Name = cfg.Name()
	}
	m.Proof = proof(cfg.Key, "varve server", hello, &m.Nonce, m.Name)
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

package link

import (
	"errors"
	"net"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestFeatures: any two versions agree on what they share, and handlers see fields whatever the peer sends.
func TestFeatures(t *testing.T) {
	versions := []wire.Features{0, wire.Legacy, wire.Supported &^ wire.TrashV2, wire.Supported}
	for _, called := range versions {
		for _, calling := range versions {
			testFeatures(t, called, calling)
		}
	}
}

func testFeatures(t *testing.T, called, calling wire.Features) {
	want, note := called&calling, wire.Note{Size: 5}
	if !want.Has(wire.Negotiation) {
		want &= wire.PeerNames
	}
	scfg, ccfg := serverConfig(), clientConfig()
	scfg.Omit, ccfg.Omit = wire.Supported&^called, wire.Supported&^calling
	s := listenWith(t, scfg, HandlerFunc(func(c *Conn, r *Request) {
		defer r.Free()
		var write wire.Write
		var remove wire.Remove
		switch {
		case c.Features() != want:
			t.Errorf("%b called by %b has %b", called, calling, c.Features())
		case r.Kind == wire.KindWrite && r.Decode(&write) == nil && write.Note != nil && *write.Note == note:
		case r.Kind == wire.KindRemove && r.Decode(&remove) == nil && (remove.By != nil) == want.Has(wire.TrashV2):
		default:
			t.Errorf("%b called by %b: kind %#x, %+v, %+v", called, calling, r.Kind, write, remove)
		}
		r.Reply(&wire.PingReply{Lacking: wire.Notes}, nil, nil)
	}))
	c, err := Dial(bg, "tcp", s.Addr().String(), ccfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.Features() != want {
		t.Errorf("%b that calls %b has %b", calling, called, c.Features())
	}
	for _, m := range []wire.Message{&wire.Write{Note: &note}, &wire.Remove{By: &wire.Remover{}}} {
		var reply wire.PingReply
		if err := c.Call(bg, m, nil, &reply); err != nil || (reply.Lacking != 0) != want.Has(wire.Negotiation) {
			t.Errorf("%b that calls %b: %+v, %v", calling, called, reply, err)
		}
	}
}

// TestRevealedFeatures: what peers without Negotiation send and answer is folded into Conn.Features.
func TestRevealedFeatures(t *testing.T) {
	for _, answer := range []error{nil, status.Unsupported} {
		seen := make(chan wire.Features, 2)
		cfg := serverConfig()
		cfg.Omit = wire.Supported &^ wire.Legacy
		c := dial(t, listenWith(t, cfg, HandlerFunc(func(c *Conn, r *Request) {
			r.Free()
			seen <- c.Features()
			if r.Kind == wire.KindKnowsNotes && answer != nil {
				r.Fail(answer)
			} else {
				r.Reply(&wire.Clock{}, nil, nil)
			}
		})), nil)
		c.ExchangeFeatures()
		err := errors.Join(c.Call(bg, &wire.Knows{Features: wire.Quotas}, nil, nil), c.Call(bg, &wire.Clock{}, nil, nil))
		if err != nil {
			t.Fatal(err)
		}
		if !c.Has(wire.CreateCaps) || c.Has(wire.Notes) != (answer == nil) || c.Has(wire.Quotas) {
			t.Errorf("the called side answers %v, and has %b", answer, c.Features())
		}
		if before, after := <-seen, <-seen; before.Has(wire.Quotas) || !after.Has(wire.Quotas) {
			t.Errorf("the calling side has %b, and after Knows %b", before, after)
		}
	}
}

// changed is a connection that changes one byte of the nonce in the Hello that is written to it.
type changed struct {
	net.Conn
	at   int
	done bool
}

func (c *changed) Write(frame []byte) (int, error) {
	if c.done {
		return c.Conn.Write(frame)
	}
	c.done = true
	h, err := wire.DecodeHeader(frame)
	if err != nil {
		return 0, err
	}
	var hello wire.Hello
	if err := wire.DecodeBody(h.Kind, frame[wire.HeaderSize:], &hello); err != nil {
		return 0, err
	}
	hello.Nonce[c.at] ^= 1
	return c.Conn.Write(wire.AppendFrame(nil, h, &hello, 0))
}

// TestOfferIsProved: an offer that has lost a feature on its way, or its mark, fails the handshake, unless it is made
// again within TLS.
func TestOfferIsProved(t *testing.T) {
	s, _ := loggedServer(t)
	for _, c := range []struct {
		at   int
		omit wire.Features
		want status.Code
	}{{16, wire.TLS, status.BadKey}, {24, 0, status.BadKey}, {16, 0, status.OK}} {
		nc, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		cfg, g := clientConfig().keyed(), newGreeter(&changed{Conn: nc, at: c.at})
		cfg.Omit = c.omit
		if err := g.greetServer(&cfg); status.CodeOf(err) != c.want || err == nil && g.features != wire.Supported {
			t.Errorf("byte %d of the nonce was changed: %v, features %x", c.at, err, g.features)
		}
		_ = nc.Close()
	}
}

package link

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

func always() bool { return true }

func encryptedConfig() Config {
	cfg := clientConfig()
	cfg.Encrypt = EncryptAll
	return cfg
}

func confinedConfig() Config {
	cfg := clientConfig()
	cfg.Key, cfg.Credential, cfg.Pin = nil, new(auth.NewKey()), auth.ServerKey(testKey).Public()
	return cfg
}

func logTo(cfg *Config) *logBuffer {
	l := new(logBuffer)
	cfg.Log = slog.New(slog.NewTextHandler(l, nil))
	return l
}

// tap is a relay for one connection that keeps what passes.
type tap struct {
	addr string
	seen logBuffer
	flip atomic.Bool // the last bit of what passes is inverted
}

// newTap listens at an address of this host. Callers come from 127.0.0.1: another one is another host to them.
func newTap(t *testing.T, host string, to *Server) *tap {
	ln, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	p := &tap{addr: ln.Addr().String()}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	wg.Go(func() {
		a, err := ln.Accept()
		if err != nil {
			return
		}
		b, err := net.Dial("tcp", to.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		wg.Go(func() { p.pass(a, b) })
		p.pass(b, a)
	})
	return p
}

func (p *tap) pass(to, from net.Conn) {
	defer to.Close()
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		_, _ = p.seen.Write(b[:n])
		if p.flip.Load() {
			b[n-1] ^= 1
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// TestWhatIsEncrypted: a relay sees names and bytes exactly if neither end wants them encrypted, or one knows no TLS.
func TestWhatIsEncrypted(t *testing.T) {
	const name = "a-name-that-is-known"
	for what, c := range map[string]struct {
		set  func(called, calling *Config)
		host string
		want bool
	}{
		"to a master":    {set: func(s, c *Config) { s.Role, c.Want = wire.RoleMaster, wire.RoleMaster }, want: true},
		"to a voter":     {set: func(s, c *Config) { s.Role, c.Want = wire.RoleVoter, wire.RoleVoter }, want: true},
		"data":           {set: func(_, _ *Config) {}, host: "127.0.0.2"},
		"caller's wish":  {set: func(_, c *Config) { c.Encrypt = EncryptAll }, want: true},
		"server's wish":  {set: func(s, _ *Config) { s.Encrypt = EncryptAll }, want: true},
		"remote":         {set: func(_, c *Config) { c.Encrypt = EncryptRemote }, host: "127.0.0.2", want: true},
		"within a host":  {set: func(s, c *Config) { s.Encrypt, c.Encrypt = EncryptRemote, EncryptRemote }},
		"TLS at once":    {set: func(s, c *Config) { s.TLSOnly, c.TLSOnly = always, always }},
		"credential":     {set: func(_, c *Config) { *c = confinedConfig() }},
		"and encrypted":  {set: func(s, c *Config) { *c, s.Encrypt = confinedConfig(), EncryptAll }, want: true},
		"small packets":  {set: func(_, c *Config) { c.Encrypt, c.SmallPackets = EncryptAll, true }, want: true},
		"earlier server": {set: func(s, c *Config) { s.Omit, c.Encrypt = wire.Supported&^wire.Legacy, EncryptAll }},
		"earlier caller": {set: func(s, c *Config) { c.Omit, s.Encrypt = wire.Supported, EncryptAll }},
	} {
		t.Run(what, func(t *testing.T) {
			scfg, ccfg := serverConfig(), clientConfig()
			scfg.AcceptCredentials = true
			log := logTo(&scfg)
			c.set(&scfg, &ccfg)
			s := listenWith(t, scfg, echo)
			if c.host == "" {
				c.host = "127.0.0.1"
			}
			relay := newTap(t, c.host, s)
			conn := dialWith(t, relay.addr, ccfg, nil)
			conn.Notify(&wire.Lookup{Name: name})
			into := make([]byte, 100_000)
			_, err := conn.CallData(bg, &wire.Read{Chunk: 1, Len: uint32(len(into))}, into, nil)
			if err = errors.Join(err, conn.Call(bg, &wire.Write{Chunk: 200}, pattern(100, 200), nil)); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(into, pattern(len(into), 1)) {
				t.Error("other bytes were read")
			}
			for _, known := range []string{name, string(into[:16]), string(into[99_000:][:16]), string(pattern(16, 200))} {
				if relay.seen.has(known) == c.want {
					t.Errorf("the relay sees %q: %v", known, !c.want)
				}
			}
			far := s.Conns()[0]
			if conn.Encrypted() != c.want || far.Encrypted() != c.want {
				t.Errorf("the ends say %v and %v", conn.Encrypted(), far.Encrypted())
			}
			if key, is := far.Credential(); is != (ccfg.Credential != nil) || is && key != ccfg.Credential.Public() {
				t.Errorf("the credential is %v, %v", key, is)
			}
			if log.has("level=") {
				t.Error("the server has logged something")
			}
		})
	}
}

// TestRefusals: both sides say why.
func TestRefusals(t *testing.T) {
	other := []byte("another key, of another cluster")
	for what, c := range map[string]struct {
		set       func(called, calling *Config)
		code      status.Code
		says, log string
	}{
		"wrong pin": {func(_, c *Config) { c.Pin = auth.ServerKey(other).Public() },
			status.BadKey, "the credential is of another cluster", "does not accept the key of this server"},
		"wrong key": {func(_, c *Config) { c.Credential, c.Key, c.TLSOnly = nil, other, always },
			status.BadKey, "copy cluster.key", "different cluster key"},
		"no credentials": {func(s, _ *Config) { s.AcceptCredentials = false },
			status.Access, "takes no credential", "takes no credential"},
		"credential as chunkserver": {func(_, c *Config) { c.Role = wire.RoleChunkd },
			status.Access, "needs the cluster key", "needs the cluster key"},
		"credential to an earlier version": {func(s, _ *Config) { s.Omit = wire.TLS },
			status.Closed, "knows no TLS", "not our protocol"},
		"no fall back": {func(s, c *Config) { s.Omit, c.Credential, c.Key, c.TLSOnly = wire.TLS, nil, testKey, always },
			status.Closed, "knows no TLS", "not our protocol"},
		"earlier caller": {func(s, c *Config) { s.TLSOnly, c.Credential, c.Key, c.Omit = always, nil, testKey, wire.Supported },
			status.BadVersion, "requires TLS", "requires TLS"},
		"wrong port": {func(_, c *Config) { c.Want = wire.RoleMaster },
			status.BadMessage, "port of a chunkserver", "port of a chunkserver"},
		"wrong peer": {func(s, c *Config) { s.Name, c.Peer = func() string { return "a" }, "b" },
			status.WrongPeer, "a answers, b is wanted", ""},
	} {
		t.Run(what, func(t *testing.T) {
			scfg, ccfg := serverConfig(), confinedConfig()
			scfg.AcceptCredentials = true
			log := logTo(&scfg)
			c.set(&scfg, &ccfg)
			_, err := Dial(bg, "tcp", listenWith(t, scfg, echo).Addr().String(), ccfg, nil)
			if status.CodeOf(err) != c.code || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("the caller gets %v", err)
			}
			if ccfg.Credential != nil && strings.Contains(err.Error(), "cluster.key") {
				t.Errorf("a confined host is told to get the cluster key: %v", err)
			}
			eventually(t, "the server logs it", func() bool { return log.has(c.log) })
		})
	}
}

// TestOfferOfTLSBinds: a caller that has offered TLS does not get in by the old proof.
func TestOfferOfTLSBinds(t *testing.T) {
	nc, err := net.Dial("tcp", listen(t, echo).Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	g, cfg := newGreeter(nc), clientConfig()
	hello, in, err := g.hello(&cfg, 0)
	if err != nil {
		t.Fatal(err)
	}
	p := wire.Proof{Proof: proof(testKey, "varve client", hello, &in.Nonce, in.Name)}
	if err := g.put(wire.Header{Kind: wire.KindProof}, &p); err != nil {
		t.Fatal(err)
	}
	if _, err := g.get(&wire.Welcome{}); !errors.Is(err, status.BadMessage) {
		t.Errorf("the server says %v", err)
	}
}

func TestTLSOnlyClosesOldConnections(t *testing.T) {
	var only atomic.Bool
	scfg, old := serverConfig(), clientConfig()
	scfg.TLSOnly, scfg.IdleTimeout, old.Omit = only.Load, 400*time.Millisecond, wire.TLS
	old.IdleTimeout = 100 * time.Millisecond // it beats often
	s := listenWith(t, scfg, echo)
	dialWith(t, s.Addr().String(), old, nil)
	eventually(t, "the server has the connection", func() bool { return len(s.Conns()) == 1 })
	far := s.Conns()[0]
	only.Store(true)
	<-far.Done()
	if !errors.Is(far.Err(), status.BadVersion) {
		t.Errorf("it ends with %v", far.Err())
	}
}

// greeting sends before the caller has: its frames are right behind the last record of the handshake.
type greeting struct{ HandlerFunc }

func (greeting) Opened(c *Conn)      { c.Notify(&wire.Clock{Time: 7}) }
func (greeting) Closed(*Conn, error) {}

func TestFramesBehindTheHandshake(t *testing.T) {
	s := listen(t, greeting{echo})
	for range 20 {
		got := make(chan wire.Kind, 1)
		c := dial(t, s, HandlerFunc(func(_ *Conn, r *Request) { got <- r.Kind }))
		select {
		case <-got:
		case <-c.Done():
			t.Fatal(c.Err())
		}
	}
}

func TestChangedRecord(t *testing.T) {
	w := watcher{HandlerFunc: echo, opened: make(chan error, 1), closed: make(chan error, 1)}
	relay := newTap(t, "127.0.0.1", listen(t, w))
	c := dialWith(t, relay.addr, encryptedConfig(), nil)
	relay.flip.Store(true)
	c.Notify(&wire.Ping{})
	if err := <-w.closed; !errors.Is(err, status.BadMessage) {
		t.Error(err)
	}
}

// TestEncryptedSizes sends frames around the sizes of a record and of a step, from several goroutines.
func TestEncryptedSizes(t *testing.T) {
	c := dialWith(t, listen(t, echo).Addr().String(), encryptedConfig(), nil)
	var wg sync.WaitGroup
	for _, size := range []int{100, recordPayload, directLimit, sealStep} {
		wg.Go(func() {
			into := make([]byte, size+1)
			for n := size - 100; n <= size+1; n++ {
				got, err := c.CallData(bg, &wire.Read{Chunk: 3, Len: uint32(n)}, into, nil)
				err = errors.Join(err, c.Call(bg, &wire.Write{Chunk: 9}, pattern(n, 9), nil))
				if err != nil || !bytes.Equal(into[:got], pattern(n, 3)) {
					t.Errorf("%d bytes: %d were read, %v", n, got, err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// TestKeyUpdate: the other side follows each change of the key.
func TestKeyUpdate(t *testing.T) {
	c := dialWith(t, listen(t, echo).Addr().String(), encryptedConfig(), nil)
	c.out.mu.Lock()
	out := c.out.tls.out
	out.limit = 3
	c.out.mu.Unlock()
	for n := 1; n < 3*sealStep; n += n/4 + 1 {
		if err := c.Call(bg, &wire.Write{Chunk: 9}, pattern(n, 9), nil); err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}
	c.Close()
	c.out.drain()
	if out.records > out.limit+sealStep/recordPayload {
		t.Errorf("%d records under one key", out.records)
	}
}

// TestFIPSMode runs itself again in that mode, as the client of a server that is not, and beside one that is.
func TestFIPSMode(t *testing.T) {
	const variable = "VARVE_TEST_SERVER"
	own := listen(t, echo).Addr().String()
	if other := os.Getenv(variable); other != "" {
		for _, addr := range []string{own, other} {
			if c := dialWith(t, addr, encryptedConfig(), nil); !c.Encrypted() || !fips140.Enabled() {
				t.Error("not encrypted in FIPS mode")
			}
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestFIPSMode$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=on", variable+"="+own)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestEncryptedBackPressure: records that the socket takes only in part, and calls that are withdrawn, leave the stream
// whole.
func TestEncryptedBackPressure(t *testing.T) {
	release := make(chan struct{})
	s := listen(t, HandlerFunc(func(c *Conn, r *Request) { <-release; echo(c, r) }))
	c := dialWith(t, s.Addr().String(), encryptedConfig(), nil)
	var wg sync.WaitGroup
	for c.Backlog() < batchBytes+1<<20 {
		wg.Add(1)
		c.Start(&wire.Write{Chunk: 4}, pattern(50_000, 4), func(r *Reply) {
			if r.Err != nil {
				t.Error(r.Err)
			}
			wg.Done()
		})
	}
	ctx, cancel := context.WithCancel(bg)
	cancel()
	if err := c.Call(ctx, &wire.Write{Chunk: 5}, pattern(50_000, 5), nil); !errors.Is(err, status.Interrupted) {
		t.Errorf("the withdrawn call ends with %v", err)
	}
	close(release)
	wg.Wait()
}

// counting counts requests, and reports how many came between two pauses.
type counting struct {
	n       int
	batches chan int
}

func (b *counting) Serve(_ *Conn, r *Request) { b.n++; r.Free() }

func (b *counting) Pause(*Conn) {
	if b.n > 0 {
		b.batches <- b.n
		b.n = 0
	}
}

// TestEncryptedBatch: what is queued leaves by one system call of the caller, and is served as one batch.
func TestEncryptedBatch(t *testing.T) {
	h, cfg := &counting{batches: make(chan int, 200)}, encryptedConfig()
	cfg.Metrics = metrics.NewSet()
	c := dialWith(t, listen(t, h).Addr().String(), cfg, nil)
	for range 100 { // two records
		c.Queue(&wire.Write{}, pattern(200, 0), func(*Reply) {})
	}
	c.Flush()
	if n, direct := <-h.batches, c.met.direct.Get(); n != 100 || direct != 1 {
		t.Errorf("a batch of %d, by %d direct writes", n, direct)
	}
}

// TestCrowdedPort: callers that say nothing keep others out for crowdedTimeout, not for HandshakeTimeout.
func TestCrowdedPort(t *testing.T) {
	cfg := serverConfig()
	cfg.HandshakeTimeout = time.Hour
	s := listenWith(t, cfg, echo)
	for range maxGreeting {
		nc, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	if err := dial(t, s, nil).Call(bg, &wire.Ping{}, nil, nil); err != nil {
		t.Error(err)
	}
}

// TestOpenSSL: another implementation agrees that the port speaks TLS 1.3 with the pinned key, and no earlier TLS.
func TestOpenSSL(t *testing.T) {
	process.Need(t, "openssl")
	scfg, ccfg := serverConfig(), confinedConfig()
	scfg.AcceptCredentials = true
	served := make(chan auth.PublicKey, 1)
	s := listenWith(t, scfg, HandlerFunc(func(c *Conn, _ *Request) {
		key, _ := c.Credential()
		served <- key
		c.Close()
	}))
	file := writePEM(t, &ccfg)
	run := func(version string) ([]byte, error) {
		hello := &wire.Hello{Role: wire.RoleMount, Want: wire.RoleChunkd, Nonce: wire.Supported.Nonce()}
		cmd := exec.CommandContext(t.Context(), "openssl", "s_client", version, "-ign_eof", "-cert", file,
			"-connect", s.Addr().String())
		cmd.Stdin = io.MultiReader(bytes.NewReader(encode(0, wire.Header{Kind: wire.KindHello}, hello, 0)),
			bytes.NewReader(encode(0, wire.Header{Kind: wire.KindPing}, &wire.Ping{}, 0)))
		return cmd.CombinedOutput()
	}
	if out, err := run("-tls1_2"); err == nil || !bytes.Contains(out, []byte("protocol version")) {
		t.Errorf("TLS 1.2: %v\n%s", err, out)
	}
	out, _ := run("-tls1_3") // it takes an end without an alert for an error
	block, _ := pem.Decode(out)
	if block == nil || !bytes.Contains(out, []byte("TLSv1.3")) || len(served) == 0 {
		t.Fatalf("no request was served:\n%s", out)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil || fmt.Sprintf("%x", cert.PublicKey) != ccfg.Pin.String() || <-served != ccfg.Credential.Public() {
		t.Errorf("the keys are not the expected ones: %v\n%s", err, out)
	}
}

// writePEM writes a file with the certificate and the key of a credential.
func writePEM(t *testing.T, cfg *Config) string {
	key, err := x509.MarshalPKCS8PrivateKey(cfg.Credential.Signer())
	if err != nil {
		t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cfg.certificate(nil).Certificate[0]})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := filepath.Join(t.TempDir(), "credential.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestSealerAgainstOpenSSL: OpenSSL reads the records and key updates of each cipher suite.
func TestSealerAgainstOpenSSL(t *testing.T) {
	process.Need(t, "openssl")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	own, want := confinedConfig(), pattern(3*sealStep+5, 1)
	serve := func() error {
		nc, err := ln.Accept()
		if err != nil {
			return err
		}
		defer nc.Close()
		cfg, tun := tlsConfig(), &tunnel{below: records{Conn: nc, in: newReader(nc)}}
		cfg.ClientAuth, cfg.Certificates = tls.NoClientCert, []tls.Certificate{*own.certificate(nil)}
		if err = tun.handshake(false, cfg); err == nil {
			tun.out.limit = 1
			_, err = tun.Write(want)
		}
		return err
	}
	for id := range suites {
		served := make(chan error, 1)
		go func() { served <- serve() }()
		name := tls.CipherSuiteName(id)
		got, _ := exec.CommandContext(t.Context(), "openssl", "s_client", "-quiet", "-ciphersuites", name,
			"-connect", ln.Addr().String()).Output() // it takes an end without an alert for an error
		if err := <-served; err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d of %d bytes were read; %v", name, len(got), len(want), err)
		}
	}
}

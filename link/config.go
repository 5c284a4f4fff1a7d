package link

import (
	"log/slog"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// Limits of one connection.
const (
	sendLimit   = 16 << 20  // bytes of call data that may wait before a call blocks
	replyLimit  = 64 << 20  // bytes of replies that may wait before reading stops
	directLimit = 64 << 10  // larger frames are left to the write goroutine, unless they are plain data
	queueLimit  = 256 << 10 // bytes of small frames that wait for Flush at most
	batchFrames = 256       // frames of one writev
	batchBytes  = 4 << 20   // bytes after which a writev takes no further frame
	stallFactor = 12        // times IdleTimeout without progress of a write
	maxBeat     = time.Second
)

// Config is what both Dial and Listen need.
type Config struct {
	Key []byte // of the cluster
	// Credential takes the place of Key, and the called side must prove the key Pin (Dial only).
	Credential *auth.PrivateKey
	Pin        auth.PublicKey
	// Keys takes the place of Key and of Pin, and follows a change of the cluster key. All connections of a process
	// share it.
	Keys *auth.Keyring
	// TrustFirst takes whatever key the called side proves, in place of Pin: see Conn.PeerKey.
	TrustFirst bool
	// AcceptCredentials lets mounts in that prove any other key than the cluster's (Listen only). Their handler has to
	// judge it: see Conn.Credential.
	AcceptCredentials bool
	// Starting says whether the chain of Keys may still lack its end (Listen only); nil: it does not. Meanwhile a
	// caller that accepts none of the keys is to try again, and not to take this for another cluster.
	Starting func() bool
	// Encrypt says which connections to a chunkserver this side wants encrypted. The wish of either side is enough.
	// Connections to masters and voters always are, and none with a peer that knows no TLS.
	Encrypt Encryption
	// TLSOnly says whether peers that know no TLS are refused; nil: they are not. It is asked from any goroutine:
	// at each handshake, and about every second for a connection with such a peer, which is closed then.
	TLSOnly func() bool

	Role wire.Role // what this process is
	Want wire.Role // what the called process must be (Dial only)
	// Name is asked at each handshake for what tells a called process from others of
	// its role, as wire.Challenge has it; nil: it does not say.
	Name func() string
	// Peer is the name that the called process must have (Dial only): an address may
	// belong to another one by now. Empty: whoever answers is right. Programs from before
	// there were names say none, and are taken for the right one.
	Peer   string
	Client string // version text for the other side's log
	Log    *slog.Logger
	// Metrics takes the counters varve_link_*; nil counts for nobody.
	Metrics *metrics.Set
	// IdleTimeout is how long a silent peer is believed to live; 0 is 5 s. A
	// peer sends something every quarter of its own IdleTimeout, at most 1 s.
	IdleTimeout time.Duration
	// HeadRoom, 0 or 4096, is how many bytes a Request.Room has before the data.
	HeadRoom int
	// SmallPackets makes both sides send small packets only, for a path that loses large ones (Dial only).
	// That takes several times the processor time.
	SmallPackets bool
	// ZeroCopy sends the large data of Start and Queue without a copy, unless it is encrypted. A connection that does so
	// takes two more descriptors.
	ZeroCopy bool
	// Omit are features that this side does not offer. Tests play an earlier version with it.
	Omit wire.Features
	// HandshakeTimeout bounds the exchange of the keys' proofs; 0 is 5 s.
	HandshakeTimeout time.Duration
	// Connected, unless nil, is called between the making of the socket's connection and the handshake (Dial only).
	Connected func()
	// Router serves DialServer; nil: a chunkserver has only its primary address.
	Router Router
}

// keyed returns c with Keys.
func (c Config) keyed() Config {
	switch {
	case c.Keys != nil:
	case c.Credential != nil:
		c.Keys = auth.NewPinKeyring(c.Pin)
	default:
		c.Keys = auth.NewKeyring(c.Key)
	}
	return c
}

func (c Config) withDefaults() Config {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewSet()
	}
	if c.IdleTimeout <= 0 {
		c.IdleTimeout = 5 * time.Second
	}
	if c.HandshakeTimeout <= 0 {
		c.HandshakeTimeout = 5 * time.Second
	}
	return c
}

// offer gives the features of this side.
func (c *Config) offer() wire.Features { return wire.Supported &^ c.Omit }

// beat is the longest silence that this side keeps.
func (c *Config) beat() time.Duration { return min(c.IdleTimeout/4, maxBeat) }

// Handler serves the requests of the other side.
type Handler interface {
	// Serve runs on the connection's read goroutine in the order of the
	// frames. It must not block for long; the reply may come later and from any
	// goroutine. The request belongs to the handler until it calls r.Free.
	Serve(c *Conn, r *Request)
}

// Watcher is what a Handler may also be, to learn of a connection's beginning
// and end. Opened runs before the first Serve and Closed after the last one and
// after the last callback, both on the read goroutine.
type Watcher interface {
	Opened(c *Conn)
	Closed(c *Conn, err error)
}

// Batcher is what a Handler may also be, to deal with requests together that came
// together. Pause runs on the read goroutine when all requests that are here have
// been given to Serve, before more are waited for.
type Batcher interface {
	Pause(c *Conn)
}

// HandlerFunc makes a function a Handler.
type HandlerFunc func(c *Conn, r *Request)

// Serve calls f.
func (f HandlerFunc) Serve(c *Conn, r *Request) { f(c, r) }

// counters are the metrics of all connections that share a Set.
type counters struct {
	conns, failures              *metrics.Counter
	framesIn, framesOut          *metrics.Counter
	bytesIn, bytesOut            *metrics.Counter
	direct, writes, dead, paused *metrics.Counter
}

func newCounters(s *metrics.Set) *counters {
	return &counters{
		conns:     s.GetOrCreateCounter("varve_link_connections_total"),
		failures:  s.GetOrCreateCounter("varve_link_handshake_failures_total"),
		framesIn:  s.GetOrCreateCounter("varve_link_received_frames_total"),
		framesOut: s.GetOrCreateCounter("varve_link_sent_frames_total"),
		bytesIn:   s.GetOrCreateCounter("varve_link_received_bytes_total"),
		bytesOut:  s.GetOrCreateCounter("varve_link_sent_bytes_total"),
		direct:    s.GetOrCreateCounter("varve_link_direct_writes_total"),
		writes:    s.GetOrCreateCounter("varve_link_queued_writes_total"),
		dead:      s.GetOrCreateCounter("varve_link_dead_peers_total"),
		paused:    s.GetOrCreateCounter("varve_link_read_pauses_total"),
	}
}

package chunkd

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxStrangers = 256              // connections of keys that have shown no token; the oldest makes room
	maxTokenless = 64               // requests without a token that one key may make in a second
	guestMemory  = 10 * time.Minute // for which a key that has shown a token is known without a connection
)

// guests are the keys of the confined connections. Anybody can make up a key, and a chunkserver has no table of
// credentials: a key is a stranger until a token for it has come. That counts for all its connections, since a mount
// probes on new ones, and is silent on the one to the tail of a chain until it syncs.
type guests struct {
	strangerTime time.Duration
	log          *slog.Logger
	revoked      atomic.Pointer[revocations] // nil: no leader has spoken yet; changed under mu

	mu        sync.Mutex
	byKey     map[auth.PublicKey]*guest
	strangers []stranger // oldest first
}

// revocations is a wire.Revocations. It is never changed.
type revocations struct {
	epoch  uint64
	floors map[auth.PublicKey]uint32
}

// guest is one key. It is the Value of its connections.
type guest struct {
	key   auth.PublicKey
	known atomic.Bool // a token for it has come; changed under guests.mu

	// Guarded by guests.mu.
	conns  map[*link.Conn]struct{}
	left   time.Time // when it last had a connection
	second time.Time // from when on spent counts
	spent  int
}

// stranger is a connection of a guest that is not known, with the timer that ends it.
type stranger struct {
	conn  *link.Conn
	timer *time.Timer
}

func newGuests(strangerTime time.Duration, log *slog.Logger) *guests {
	return &guests{strangerTime: strangerTime, log: log, byKey: map[auth.PublicKey]*guest{}}
}

func guestOf(c *link.Conn) *guest {
	g, _ := c.Value().(*guest)
	return g
}

// get returns the guest with a key, which may be new. mu is held.
func (t *guests) get(key auth.PublicKey) *guest {
	g := t.byKey[key]
	if g == nil {
		g = &guest{key: key, conns: map[*link.Conn]struct{}{}, left: time.Now()}
		t.byKey[key] = g
	}
	return g
}

// opened enters a confined connection.
func (t *guests) opened(c *link.Conn) {
	key, _ := c.Credential()
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.get(key)
	g.conns[c] = struct{}{}
	c.SetValue(g)
	if g.known.Load() {
		return
	}
	if len(t.strangers) == maxStrangers {
		oldest := t.strangers[0].conn
		t.dropStrangers(func(c *link.Conn) bool { return c == oldest })
		oldest.Close()
	}
	t.strangers = append(t.strangers, stranger{c, time.AfterFunc(t.strangerTime, c.Close)})
}

// closed ends opened.
func (t *guests) closed(c *link.Conn) {
	g := guestOf(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(g.conns, c)
	g.left = time.Now()
	t.dropStrangers(func(other *link.Conn) bool { return other == c })
	if len(g.conns) == 0 && !g.known.Load() {
		delete(t.byKey, g.key)
	}
}

// dropStrangers takes connections off the list of strangers. mu is held.
func (t *guests) dropStrangers(which func(*link.Conn) bool) {
	t.strangers = slices.DeleteFunc(t.strangers, func(s stranger) bool {
		if !which(s.conn) {
			return false
		}
		s.timer.Stop()
		return true
	})
}

// errUninformed makes a mount try again, as after a lost connection.
var errUninformed = status.Errorf(status.Closed, "the chunkserver has not yet heard from a leader who is revoked")

// provoked reports whether a guest can have an error at will, so that it says nothing about this server: any error of a
// stranger, and the refusal of a malformed or early request.
func provoked(c *link.Conn, err error) bool {
	g := guestOf(c)
	if g == nil {
		return err == errUninformed // of a guest's write that a chunkserver has passed on
	}
	code := status.CodeOf(err)
	return !g.known.Load() || code == status.BadMessage || code == status.Invalid || code == status.Unsupported
}

// accept checks that a genuine bound token may be used on a connection: that of its key, or that of a chunkserver,
// which forwards it down a chain.
func (t *guests) accept(c *link.Conn, to *wire.Binding) error {
	g := guestOf(c)
	if role, _ := c.Peer(); g != nil && g.key != to.Key || g == nil && role != wire.RoleChunkd {
		return status.Errorf(status.BadToken, "the token is that of another credential")
	}
	list := t.revoked.Load()
	if list == nil {
		return errUninformed
	}
	if err := replica.CheckBinding(to, list.floors[to.Key], c.Encrypted()); err != nil {
		return err
	}
	if g == nil || !g.known.Load() {
		t.meet(to.Key)
	}
	return nil
}

// meet notes that a token for a key has come.
func (t *guests) meet(key auth.PublicKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.revoked.Load().floors[key] == wire.AllGenerations { // since the token was checked
		return
	}
	if g := t.get(key); !g.known.Swap(true) {
		t.dropStrangers(func(c *link.Conn) bool { return guestOf(c) == g })
	}
}

// spend charges a request without a token to the guest of a connection.
func (t *guests) spend(c *link.Conn, now time.Time) error {
	g := guestOf(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !g.known.Load() {
		return status.Errorf(status.BadToken, "this credential has shown no token yet")
	}
	if now.Sub(g.second) >= time.Second {
		g.second, g.spent = now, 0
	}
	if g.spent++; g.spent > maxTokenless {
		return status.Errorf(status.Busy, "more than %d requests without a token in a second", maxTokenless)
	}
	return nil
}

// revoke puts the list of a master in force, unless its epoch is over, and closes the connections of the keys that it
// locks out. Later ones are those of strangers, and are told why they are refused.
func (t *guests) revoke(from *link.Conn, m *wire.Revocations, epoch uint64) error {
	list := &revocations{epoch: m.Epoch, floors: make(map[auth.PublicKey]uint32, len(m.List))}
	for _, r := range m.List {
		list.floors[r.Key] = max(list.floors[r.Key], r.Floor)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.revoked.Load(); last != nil {
		epoch = max(epoch, last.epoch)
	}
	if m.Epoch < epoch {
		return status.Errorf(status.OldEpoch, "epoch %d, when %d has begun", m.Epoch, epoch)
	}
	if err := from.Err(); err != nil { // the master's next connection may have brought a newer list
		return err
	}
	t.revoked.Store(list)
	for key, g := range t.byKey {
		if list.floors[key] != wire.AllGenerations {
			continue
		}
		if g.known.Swap(false) {
			t.log.Info("credential is revoked", "key", key, "connections", len(g.conns))
		}
		for c := range g.conns {
			c.Close()
		}
	}
	return nil
}

// sweep forgets the guests that have been away for long.
func (t *guests) sweep(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byKey, func(_ auth.PublicKey, g *guest) bool {
		return len(g.conns) == 0 && now.Sub(g.left) > guestMemory
	})
}

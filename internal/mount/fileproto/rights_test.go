package fileproto

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/wire"
)

// The simulation runs this package against the master of today. Here is what that master never does.

// stub is Host and Owner of one inode, on a clock of its own. A method that it lacks panics.
type stub struct {
	Host
	Owner
	f     Inode
	caps  caps.State
	attr  inode.Attr
	known bool
	life  lifecycle.Inode

	now      int64
	lapsed   bool
	refusals int             // so many more Acquires get an empty answer
	waits    []time.Duration // their limits
	waiting  func()          // happens in place of the next wait; may be nil
}

func newStub(ctx context.Context) *stub {
	s := new(stub)
	s.f.Init(&Mount{Host: s, Life: ctx}, s, 2, State{Caps: &s.caps, Attr: &s.attr, Known: &s.known, Life: &s.life})
	return s
}

func (s *stub) Lock()                     {}
func (s *stub) Unlock()                   {}
func (s *stub) Wake()                     {}
func (s *stub) Presence() Presence        { return Presence{} }
func (s *stub) Granted(_, _ inode.Rights) {}
func (s *stub) Learned(bool)              {}
func (s *stub) Outdated()                 {}
func (s *stub) Now() int64                { return s.now }
func (s *stub) Alive() bool               { return !s.lapsed }
func (s *stub) Num() uint64               { return 1 }
func (s *stub) Abandoned() bool           { return false }

func (s *stub) Renew(context.Context) error {
	s.lapsed = false
	return nil
}

func (s *stub) Call(_ context.Context, _, reply wire.Message, install func(Call, error)) error {
	if s.refusals--; s.refusals < 0 {
		reply.(*wire.AttrReply).Rights = inode.R
	}
	install(s, nil)
	return nil
}

func (s *stub) Wait(_ <-chan struct{}, limit time.Duration) {
	if event := s.waiting; event != nil {
		s.waiting = nil
		event()
		return
	}
	s.waits, s.now = append(s.waits, limit), s.now+int64(limit)
}

func TestAcquireThatBringsNothing(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		prepare func(*stub)
		waits   []time.Duration
	}{
		"master of 0.4.0": {func(s *stub) { s.refusals = 6 }, []time.Duration{2 * ms, 4 * ms, 8 * ms, 16 * ms, 32 * ms, 32 * ms}},
		"lease is over":   {func(s *stub) { s.lapsed = true }, nil},
		"revocation": {func(s *stub) {
			s.refusals, s.waiting = 1, func() { s.f.EndRevocation(s.caps.Revoke(0), 1) }
		}, nil},
	} {
		s := newStub(t.Context())
		c.prepare(s)
		if err := s.f.Enter(t.Context(), inode.R); err != nil || !slices.Equal(s.waits, c.waits) {
			t.Errorf("%s: waits of %v, want %v; error: %v", name, s.waits, c.waits, err)
		}
	}
}

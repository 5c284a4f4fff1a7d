package relay

import (
	"encoding/json"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// standby is a Host whose background work runs when the test says so.
type standby struct {
	now     time.Time
	serving bool
	leader  string
	role    string // that the other master claims
	err     error  // of a query
	queries int
	queued  []func()
}

func newStandby() (*standby, *Relay) {
	h := &standby{now: time.Unix(1e9, 0), leader: "m1:9421", role: "leader"}
	return h, New(h, slog.New(slog.DiscardHandler))
}

func (h *standby) Now() time.Time               { return h.now }
func (h *standby) Serving() bool                { return h.serving }
func (h *standby) Leader() string               { return h.leader }
func (h *standby) Status() *wire.Status         { return &wire.Status{Cluster: "own"} }
func (h *standby) Background(work, done func()) { h.queued = append(h.queued, work, done) }

func (h *standby) Query(string, time.Duration, string, []byte) ([]byte, error) {
	h.queries++
	text, err := json.Marshal(wire.Status{Cluster: "relayed", Time: 7, Masters: []wire.MasterStatus{{Name: "m1", Role: h.role}}})
	return text, errors.Join(err, h.err)
}

func (h *standby) run() {
	for _, f := range h.queued {
		f()
	}
	h.queued = nil
}

func TestCallersShareAQuery(t *testing.T) {
	h, r := newStandby()
	if s, source := r.Cached(); s != nil || source.Time != 0 {
		t.Errorf("cached at the start: %+v, %+v", s, source)
	}
	var got []*wire.Status
	for range 3 {
		r.Status(func(s *wire.Status) { got = append(got, s) })
	}
	h.run()
	if h.queries != 1 || len(got) != 3 || got[2].Cluster != "relayed" || got[2].Source.Master != "m1" {
		t.Fatalf("%d queries, replies %+v", h.queries, got)
	}
	h.now = h.now.Add(5 * time.Second)
	if s, source := r.Cached(); s.Source != nil || *source != (wire.SourceStatus{Master: "m1", Time: 7, Age: 5}) {
		t.Errorf("cached: %+v, %+v", s, source)
	}
}

func TestOwnStatus(t *testing.T) {
	nothing := func(*standby) {}
	for name, c := range map[string]struct{ before, during func(*standby) }{
		"it leads":               {func(h *standby) { h.serving = true }, nothing},
		"no leader is known":     {func(h *standby) { h.leader = "" }, nothing},
		"the query fails":        {nothing, func(h *standby) { h.err = errors.New("refused") }},
		"the leader was deposed": {nothing, func(h *standby) { h.role = "standby" }},
		"it has been elected":    {nothing, func(h *standby) { h.serving = true }},
	} {
		h, r := newStandby()
		got := ""
		c.before(h)
		r.Status(func(s *wire.Status) { got += s.Cluster })
		c.during(h)
		h.run()
		if got != "own" {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRefresh(t *testing.T) {
	h, r := newStandby()
	refresh := func(after time.Duration, want int) {
		t.Helper()
		h.now = h.now.Add(after)
		r.Refresh()
		h.run()
		if h.queries != want {
			t.Fatalf("%d queries, want %d", h.queries, want)
		}
	}
	refresh(0, 1)
	refresh(refreshEvery-1, 1)
	r.took = 0
	refresh(1, 2)
	r.took = time.Second // a large cluster
	refresh(refreshEvery, 2)
	refresh(refreshShare*time.Second, 3)
	h.serving = true
	refresh(time.Hour, 3)
}

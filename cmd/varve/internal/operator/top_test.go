package operator

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

var someTop = &wire.Top{
	Seconds: 2,
	Mounts:  []wire.TopEntry{{Name: "a:/mnt", Session: "1", Ops: 5, Read: 1 << 30}, {Name: "b:/mnt", Session: "2", Ops: 900}},
	Users:   []wire.TopEntry{{Name: "1000", Ops: 905, Read: 1 << 30}},
	Servers: []wire.TopEntry{{Name: "10.0.0.21:9422", Ops: 7}},
	Files:   []wire.TopEntry{{Name: "/x\x1b[2Jy\nz", Session: "1", Ino: 7, Ops: 5}, {Name: "/gone", Session: "3", Ino: 8}},
}

// TestTopTable: each list is sorted as it was asked, and names cannot steer the terminal.
func TestTopTable(t *testing.T) {
	s := &topScreen{view: &topViews[0], order: &topOrders[0]}
	first := func() string { return strings.Split(s.table(someTop), "\n")[1] }
	if !strings.Contains(first(), "a:/mnt") {
		t.Errorf("the busiest mount: %s", first())
	}
	if s.press('o'); !strings.Contains(first(), "b:/mnt") {
		t.Errorf("by operations: %s", first())
	}
	if s.press('u'); !strings.Contains(first(), "1000") || !strings.Contains(first(), "1.0 GiB") {
		t.Errorf("users: %s", first())
	}
	s.press('f')
	if text := s.table(someTop); strings.ContainsRune(text, '\x1b') || strings.Count(text, "\n") != 3 || !strings.Contains(text, `"/x\x1b[2Jy\nz"`) || !strings.Contains(text, "session 3") {
		t.Errorf("files:\n%q", text)
	}
	if menu := s.menu(); !strings.Contains(menu, "[m]ounts") || !strings.Contains(menu, "[F]ILES") || !strings.Contains(menu, "[O]PS") || len(menu) > 80 {
		t.Errorf("%d columns: %s", len(menu), menu)
	}
	before := *s
	if s.press('z'); *s != before {
		t.Error("a key without meaning has changed something")
	}
	empty := s.draw(picture{top: &wire.Top{}, status: &wire.Status{Safe: wire.LevelRisk, Advice: []wire.Problem{{Text: "look\x1b here"}}}})
	if !strings.Contains(empty, "The mounts are asked") || !strings.Contains(empty, "AT RISK") || !strings.Contains(empty, `look\x1b here`) {
		t.Errorf("before the mounts have told:\n%q", empty)
	}
}

func TestTopShowsLimitsInUse(t *testing.T) {
	limits := wire.RateLimits{
		Read: &wire.RateLimit{Limit: 2e9, Rate: 1 << 30}, Write: &wire.RateLimit{Limit: 1 << 20},
		Ops: &wire.RateLimit{Limit: 5000, Rate: 4990, Throttled: true},
	}
	got := strings.Join(strings.Fields(limitTable([]wire.Limited{{Credential: "a", RateLimits: limits}})), " ")
	if got != "LIMIT USED/s STATE CREDENTIAL read 2GB/s 1.0 GiB below a ops 5000/s 4990 THROTTLED a" {
		t.Error(got)
	}
}

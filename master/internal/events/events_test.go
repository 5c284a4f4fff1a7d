package events

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

type fixture struct {
	*Recorder
	t    *testing.T
	host namingHost
}

// namingHost knows the names of hosts by the addresses of their chunkservers.
type namingHost struct {
	*pipelinetest.Host
	names map[string]string
}

func (h namingHost) HostName(addr string) string { return h.names[addr] }

func newFixture(t *testing.T) *fixture {
	h := namingHost{pipelinetest.New(t), map[string]string{}}
	return &fixture{New(h, h.State), t, h}
}

func (f *fixture) failOver() { f.Recorder = New(f.host, f.host.State) }

func (f *fixture) pass(d time.Duration) {
	for range d / (gather / 2) {
		f.host.Advance(gather / 2)
		f.Tick()
		f.host.Run()
	}
}

func (f *fixture) record(kind wire.EventKind, subject string) {
	f.Record(wire.Event{Kind: kind, Subject: subject})
}

func (f *fixture) log() state.EventLog { return state.Events(f.host.State) }

func (f *fixture) want(lines ...string) {
	f.t.Helper()
	var got []string
	for _, e := range f.log() {
		got = append(got, strings.TrimSpace(e.Kind+" "+e.Subject+" "+e.Text))
	}
	if !slices.Equal(got, lines) {
		f.t.Errorf("the log has %q, want %q", got, lines)
	}
}

// Only changes are logged, also by the next leader, who knows from the log what is away.
func TestOutages(t *testing.T) {
	f := newFixture(t)
	f.record(wire.EventServerBack, "a")
	f.Record(wire.Event{Kind: wire.EventServerLost, Subject: "a", ID: "1"})
	f.Record(wire.Event{Kind: wire.EventDiskFailed, Subject: "b:/old", ID: "2"})
	f.record(wire.EventDiskFailed, "b:/closed")
	f.pass(time.Minute)
	f.failOver()
	f.Record(wire.Event{Kind: wire.EventServerLost, Subject: "a", ID: "1"})
	f.Record(wire.Event{Kind: wire.EventDiskMissing, Subject: "b:/old", ID: "2"})
	f.Record(wire.Event{Kind: wire.EventDiskBack, Subject: "b:/old", ID: "3"}) // a new one in its place
	f.Record(wire.Event{Kind: wire.EventDiskBack, Subject: "b:/closed", ID: "4"})
	f.Record(wire.Event{Kind: wire.EventServerBack, Subject: "moved", ID: "1"})
	f.Record(wire.Event{Kind: wire.EventDiskForgotten, Subject: "b:/old", ID: "2", By: "anna"})
	f.Record(wire.Event{Kind: wire.EventDiskBack, Subject: "b:/old", ID: "2"})
	f.pass(gather)
	f.want("server-lost a", "disk-failed b:/old", "disk-failed b:/closed", "disk-missing b:/old",
		"disk-back b:/closed after 1m0s", "server-back moved after 1m0s", "disk-forgotten b:/old")
}

// A chunkserver that flaps for an hour costs few entries, delays no other event, and the log ends with its true state.
func TestFlapping(t *testing.T) {
	f := newFixture(t)
	const flaps = 1790
	for range flaps {
		f.record(wire.EventServerLost, "a")
		f.pass(time.Second)
		f.record(wire.EventServerBack, "a")
		f.pass(time.Second)
	}
	f.record(wire.EventServerLost, "a")
	last := f.host.Now()
	f.record(wire.EventServerLost, "b")
	if f.pass(gather); f.log()[len(f.log())-1].Subject != "b" {
		t.Errorf("another chunkserver has to wait: %v", f.log())
	}
	f.pass(interval)
	all := 0
	for _, e := range f.log() {
		all += 1 + int(e.Omitted)
	}
	if n := len(f.host.Logged); n > burst+int(time.Hour/interval)+2 || all != 2*flaps+2 {
		t.Errorf("%d entries account for %d events", n, all)
	}
	if e := f.log()[len(f.log())-1]; e.Kind != "server-lost" || e.Subject != "a" || e.Time != last.UnixNano() {
		t.Errorf("the last event is %+v", e)
	}
	if f.pass(burst * interval); len(f.limiter) > 0 {
		t.Errorf("%d buckets stay", len(f.limiter))
	}
}

// An event that reports a loss is logged at once, however often its subject has flapped. So is a kind that is added later.
func TestFlappingHidesNoLoss(t *testing.T) {
	for loss, flap := range map[wire.EventKind][2]wire.EventKind{
		wire.EventServerSSDLost: {wire.EventServerLost, wire.EventServerBack},
		wire.EventDiskSetBack:   {wire.EventDiskFailed, wire.EventDiskBack},
		"disk-of-a-new-kind":    {wire.EventDiskMissing, wire.EventDiskBack},
	} {
		f := newFixture(t)
		for i := range 2 * burst {
			f.record(flap[0], "a")
			if i == burst {
				f.record(loss, "a")
			}
			f.record(flap[1], "a")
		}
		f.pass(gather)
		if log := f.log(); len(log) != burst+1 || log[burst].Kind != string(loss) {
			t.Errorf("%s: the log has %+v", loss, log)
		}
	}
}

// What an operator has ordered is logged at once, however often, and behind what was held back.
func TestOrders(t *testing.T) {
	f := newFixture(t)
	for range burst {
		f.record(wire.EventServerLost, "a")
		f.record(wire.EventServerBack, "a")
	}
	for range 2 * burst {
		f.Record(wire.Event{Kind: wire.EventServerForgotten, Subject: "a", By: "anna"})
	}
	f.host.Run()
	if log := f.log(); len(log) != 3*burst+1 || log[burst].Omitted != burst-1 || log[burst+1].By != "anna" {
		t.Errorf("%+v", log)
	}
}

func TestLostRack(t *testing.T) {
	f := newFixture(t)
	for i := range 1000 {
		f.record(wire.EventServerLost, fmt.Sprint(i))
	}
	if f.pass(gather); len(f.host.Logged) != 4 || len(f.log()) != 1000 {
		t.Errorf("%d entries with %d events", len(f.host.Logged), len(f.log()))
	}
}

// Events wait, in bounded number, until all masters know them. From then on a master that is not heard holds up none.
func TestOlderMaster(t *testing.T) {
	f := newFixture(t)
	f.host.Lacks = wire.Events
	f.Record(wire.Event{Kind: wire.EventMaintenanceBegun, By: "anna"})
	for i := range maxQueue {
		f.record(wire.EventServerLost, fmt.Sprint(i))
	}
	if f.pass(time.Minute); len(f.host.Logged) > 0 || f.Waiting() != maxQueue {
		t.Fatalf("%d entries, %d events wait", len(f.host.Logged), f.Waiting())
	}
	f.host.Lacks = 0
	f.pass(gather)
	f.host.Lacks = wire.Events
	f.record(wire.EventMasterFailover, "node2")
	if f.pass(gather); f.log().Last() != maxQueue+1 || f.Waiting() != 0 {
		t.Errorf("%d events were logged, %d wait", f.log().Last(), f.Waiting())
	}
}

// A text that no master could decode must not get into the changelog.
func TestLongTexts(t *testing.T) {
	f, long := newFixture(t), strings.Repeat("é", state.MaxEventText)
	f.Record(wire.Event{Kind: wire.EventClassChanged, Subject: long, ID: long, Text: long, By: long})
	f.host.Run()
	if _, _, err := state.DecodeEntry(state.AppendEntry(nil, &state.Entry{Op: f.host.Logged[0]})); err != nil {
		t.Error(err)
	}
	if text := f.log()[0].Text; !utf8.ValidString(text) || !strings.HasSuffix(text, "é...") {
		t.Errorf("cut to %q", text)
	}
}

// Events keep the name of the host, also when its chunkserver is forgotten, and are found by it.
func TestHostNames(t *testing.T) {
	f := newFixture(t)
	f.host.names["192.0.2.7:9422"], f.host.names["[2001:db8::1]:9422"] = "store7.example.org", "store70"
	f.record(wire.EventDiskFailed, "192.0.2.7:9422:/srv/d1")
	f.Record(wire.Event{Kind: wire.EventServerLost, Subject: "192.0.2.7:9422", ID: "7"})
	f.record(wire.EventServerLost, "[2001:db8::1]:9422")
	clear(f.host.names)
	f.Record(wire.Event{Kind: wire.EventServerForgotten, Subject: "192.0.2.7:9422", ID: "7", By: "anna"})
	f.pass(gather)
	for subject, want := range map[string]string{
		"store7": "124", "Store7.example.org.": "124", "store7:9422": "124", "store7:9423": "", "store": "",
		"store7/srv/d1": "1", "store7:9422:/srv/d1": "1", "192.0.2.7/srv/d1/": "1", "store7/srv": "",
		"store70": "3", "2001:db8::1": "3",
	} {
		list, err := Select(f.log(), &wire.EventsArgs{Subject: subject})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range list.Events {
			if got += fmt.Sprint(e.Seq); e.Host == "" {
				t.Errorf("%+v has no host", e)
			}
		}
		if got != want {
			t.Errorf("%s: events %s, want %s", subject, got, want)
		}
	}
}

func TestSelect(t *testing.T) {
	log := state.EventLog{
		{Seq: 1, Time: 10, Kind: "server-lost", Subject: "a:1", ID: "07"},
		{Seq: 3, Time: 30, Kind: "disk-failed", Subject: "a:1:/d"},
		{Seq: 4, Time: 20, Kind: "server-back", Subject: "a:11"},
		{Seq: 5, Time: 40, Kind: "newer-kind"},
	}
	for args, want := range map[wire.EventsArgs]string{
		{}: "1345", {After: 3}: "45", {After: 5}: "", {Since: 30}: "35", {Count: 2}: "45", {Count: 9}: "1345",
		{Kind: "server"}: "14", {Kind: " Disk, SERVER-lost\r"}: "13", {Kind: "newer"}: "5", {Kind: "drain"}: "",
		{Subject: "a:1"}: "13", {Subject: "a"}: "134", {Subject: "07"}: "1", {Kind: "server", Count: 1}: "4",
	} {
		list, err := Select(log, &args)
		if err != nil {
			t.Fatalf("%+v: %v", args, err)
		}
		got := ""
		for _, e := range list.Events {
			got += fmt.Sprint(e.Seq)
		}
		if got != want || list.Last != 5 || args == (wire.EventsArgs{Count: 2}) && list.Earlier != 2 {
			t.Errorf("%+v: %+v, want %s", args, list, want)
		}
	}
	for _, args := range []wire.EventsArgs{{Kind: "lost"}, {Count: -1}} {
		if _, err := Select(log, &args); status.CodeOf(err) != status.Invalid {
			t.Errorf("%+v: %v", args, err)
		}
	}
}

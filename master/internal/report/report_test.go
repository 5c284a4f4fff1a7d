package report

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/suspects"
	"github.com/varvefs/varve/wire"
)

type utc struct{}

func (utc) Time(instant int64) string { return time.Unix(0, instant).UTC().Format(time.DateTime) }
func (utc) Duration(d int64) string   { return time.Duration(d).String() }

// healthy is the leader of three voters, two chunkservers and a mount, with ten chunks of goal 2.
func healthy() *Input {
	l := &Leader{
		Mounts:   []Mount{{ID: 5, IP: "192.0.2.9", MountStatus: wire.MountStatus{Host: "h", Mount: "/mnt", State: "connected"}}},
		Chunks:   wire.ChunkStatus{Total: 10, Matrix: [][]uint64{{0, 0, 0}, {0, 0, 0}, {0, 0, 10}}},
		RootGoal: 2, MinCopies: 1, Complete: true, SessionLease: 90 * second,
	}
	l.Root.Size, l.Root.Chunks, l.Root.GoalFiles[2] = 1000, 10, 10
	for i, addr := range []string{"a:9422", "b:9422"} {
		id := chunk.Server(i + 1)
		l.Peers = append(l.Peers, Peer{ID: id, Addr: addr, Connected: true})
		l.Servers = append(l.Servers, wire.ServerStatus{
			ID: id.String(), Addr: addr, State: "up", Total: 100, Used: 30, Free: 70,
			Disks: []wire.DiskStatus{{ID: "d1", Path: "/d", State: "ok"}},
		})
	}
	return &Input{Format: utc{}, Self: wire.MasterStatus{ID: 1, Role: "leader"}, Leader: l, Quorum: Quorum{
		Networked: true, Term: 4, Leader: 1, Members: []Member{{ID: 1}, {ID: 2}, {ID: 3}},
		Voters: []Voter{
			{VoterBeat: wire.VoterBeat{ID: 2, Name: "m2", Raft: "m2:9419", Applied: 7}, Heard: true, Due: 10},
			{VoterBeat: wire.VoterBeat{ID: 3, What: wire.VoterMetalogger}, Heard: true},
		},
	}}
}

// loseServer takes the first chunkserver away, and with it a copy of every chunk.
func loseServer(in *Input) {
	l := in.Leader
	l.Servers[0].State, l.Peers[0].Connected = "down", false
	l.Chunks.UnderGoal, l.Endangered, l.Chunks.Matrix[2] = 10, 10, []uint64{0, 10, 0}
	l.Moves = []wire.MoveStatus{
		{Reason: wire.MoveRepair, RepairStatus: wire.RepairStatus{Chunks: 10, Bytes: 1000, Left: -1}},
	}
}

func depose(in *Input) {
	in.Leader, in.Source, in.Quorum.Leader = nil, &wire.SourceStatus{}, 0
}

func TestHealthy(t *testing.T) {
	s := Status(healthy())
	if s.Safe != wire.LevelGood || s.Repair != nil || s.Problems == nil || s.Advice == nil || len(s.Advice) > 0 {
		t.Errorf("%+v", s)
	}
	if s.Space.Total != 200 || s.Space.Free != 140 || len(s.Mounts) != 1 {
		t.Errorf("space %+v, mounts %+v", s.Space, s.Mounts)
	}
	if want := []wire.ClassStatus{{Name: "2", Goal: 2, Files: 10, Chunks: 10, Can: true}}; !slices.Equal(s.Classes, want) {
		t.Errorf("classes %+v", s.Classes)
	}
	if m := s.Masters; len(m) != 3 || m[1].Role != "standby" || *m[1].Lag != 3 || m[2].Role != "metalogger" || m[2].Lag != nil {
		t.Errorf("masters %+v", m)
	}
}

// TestProblems: each fault gives these kinds of advice and no others, the worst first.
func TestProblems(t *testing.T) {
	silent := suspects.Path{From: suspects.Party{Session: 5}, Fault: wire.Fault{Server: 1, What: wire.FaultSilent}}
	for _, c := range []struct {
		kinds, text string
		fault       func(*Input, *Leader)
	}{
		{"no-server", "ever connected", func(_ *Input, l *Leader) { l.Servers, l.Peers = nil, nil }},
		{"under-goal few-servers server-down", "(a:9422) is not connected", func(in *Input, _ *Leader) { loseServer(in) }},
		{"few-servers", "fewer than 3 copies", func(_ *Input, l *Leader) { l.RootGoal, l.MinCopies = 3, 3 }},
		{"missing", "2 chunks have no complete copy", func(_ *Input, l *Leader) { l.Chunks.Missing = 2 }},
		{"maintenance", "until 1970-01-01 00:01:00.", func(_ *Input, l *Leader) {
			l.Servers[0].Maintenance, l.Servers[0].Until = true, 60*second
		}},
		{"disk-failed", "/d of chunkserver a:9422", func(_ *Input, l *Leader) { l.Servers[0].Disks[0].State = "failed" }},
		{"disk-awaits-log", "it waits for its log", func(_ *Input, l *Leader) {
			l.Servers[0].Disks[0] = wire.DiskStatus{Path: "/d", State: "failed", Error: "it waits for its log", AwaitsLog: true}
		}},
		{"disk-missing", "runs without it", func(_ *Input, l *Leader) { l.Servers[0].Disks[0].State = wire.DiskMissing }},
		{"server-unreachable", "at a:9422: refused", func(_ *Input, l *Leader) {
			l.Peers[0].Unreachable, l.OutOfReach = errors.New("refused"), []chunk.Server{1}
			l.Suspects.Blamed = []suspects.Blamed{{Party: suspects.Party{Server: 1}, Paths: []suspects.Path{silent}}}
			l.Suspects.Single = []suspects.Path{silent}
		}},
		{"server-descriptors", "its limit is 1024", func(_ *Input, l *Leader) {
			l.Peers[0].Unreachable, l.Suspects.Starved = errors.New("refused"), []wire.Fault{{Server: 1, Have: 1024}}
		}},
		{"path", "from mount h:/mnt (192.0.2.9) to a:9422 time out", func(_ *Input, l *Leader) {
			l.Suspects.Single = []suspects.Path{silent}
		}},
		{"clock", "mount /mnt, is 1m0s behind", func(_ *Input, l *Leader) {
			l.Mounts[0].ClockAhead, l.Peers[0].ClockAhead = -60*second+second/2, second/4
		}},
		{"mounts-away", "up to 1m30s", func(_ *Input, l *Leader) { l.Returning = 1 }},
		{"quota", "used up", func(in *Input, _ *Leader) { in.QuotaProblems = []string{"It is used up."} }},
		{"old-master", "older than the data: 2 chunkservers have seen", func(_ *Input, l *Leader) {
			l.Rollback, l.Chunks.Missing = Rollback{Behind: true, Servers: 2}, 3 // no word of filerepair
		}},
		{"diverged", "refused: a:9422", func(_ *Input, l *Leader) { l.Rollback.Diverged = []string{"a:9422"} }},
		{"voter-down", "2 (m2:9419) of the changelog", func(in *Input, _ *Leader) { in.Quorum.Voters[0].Age = 4 * second }},
		{"voter-down", "2 of 3 voters", func(in *Input, _ *Leader) { in.Quorum.Voters[0].Inactive = true }},
		{"voter-diverged", "has diverged", func(in *Input, _ *Leader) { in.Quorum.Voters[0].Diverged = true }},
		{"voter-foreign", "of its own", func(in *Input, _ *Leader) { in.Elected, in.Quorum.Voters[0].Foreign = true, true }},
		{"voter-disagrees", "who the voters are", func(in *Input, _ *Leader) { in.Quorum.Voters[0].Disagrees = true }},
		{"few-voters voter-new", "does not vote yet", func(in *Input, _ *Leader) { in.Quorum.Members[2].Learner = true }},
		{"", "", func(in *Input, _ *Leader) { // it was removed
			in.Quorum.Voters = append(in.Quorum.Voters, Voter{VoterBeat: wire.VoterBeat{ID: 9}})
		}},
		{"no-leader unknown", "Nothing is known here", func(in *Input, _ *Leader) { depose(in) }},
		{"starting unknown", "was elected", func(in *Input, _ *Leader) { depose(in); in.Elected = true }},
		{"leader-silent old-figures", "voter 2 (m2) does", func(in *Input, _ *Leader) {
			depose(in)
			in.Quorum.Leader, in.Source.Time = 2, 1
		}},
	} {
		in := healthy()
		c.fault(in, in.Leader)
		var kinds, texts []string
		for _, p := range Status(in).Advice {
			kinds, texts = append(kinds, p.Kind), append(texts, p.Text)
		}
		if strings.Join(kinds, " ") != c.kinds || !strings.Contains(strings.Join(texts, "\n"), c.text) {
			t.Errorf("want %s with %q, got %v: %q", c.kinds, c.text, kinds, texts)
		}
	}
}

func TestSafe(t *testing.T) {
	for want, change := range map[string]func(*Leader){
		wire.LevelUnknown: func(l *Leader) { l.Complete, l.Chunks.Missing = false, 1 },
		wire.LevelLost:    func(l *Leader) { l.Chunks.Missing, l.Endangered = 1, 1 },
		wire.LevelRisk:    func(l *Leader) { l.Endangered, l.Chunks.UnderGoal = 1, 1 },
		wire.LevelWarning: func(l *Leader) { l.Chunks.UnderGoal = 1 },
	} {
		in := healthy()
		change(in.Leader)
		if got := Status(in).Safe; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// Counts that lag behind the loss of a chunkserver can tell that data is not safe, but not that it is.
func TestSafeWhileOvercounted(t *testing.T) {
	for missing, want := range []string{wire.LevelUnknown, wire.LevelLost} {
		in := healthy()
		in.Leader.Overcounted, in.Leader.Chunks.Missing = true, uint64(missing)
		if got := Status(in).Safe; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestRepair(t *testing.T) {
	in := healthy()
	l := in.Leader
	loseServer(in)
	waits := func(want string) {
		t.Helper()
		if r := Status(in).Repair; r.Left != -1 || !strings.Contains(r.Waits, want) {
			t.Errorf("%+v, want it to wait for %q", r, want)
		}
	}
	waits("no more chunkservers")
	l.Servers, l.Delayed = append(l.Servers, wire.ServerStatus{State: "up"}), true
	waits("has just gone")
	l.Servers[1].Free, l.Delayed = 0, false
	waits("all disks are full")
	l.Servers[0].Maintenance = true
	waits(inMaintenance)
	if s := Status(in); len(s.Problems) != 0 || len(s.Advice) != 2 {
		t.Errorf("in maintenance: problems %q, advice %+v", s.Problems, s.Advice)
	}
	m := &l.Moves[0]
	m.Copying, m.ChunkRate, m.Rate, m.Left = 1, 2, 200, 5
	if r := Status(in).Repair; *r != (wire.RepairStatus{Chunks: 10, Bytes: 1000, Rate: 200, ChunkRate: 2, Left: 5}) {
		t.Errorf("while it copies: %+v", r)
	}
}

func TestStandbyShowsLastStatus(t *testing.T) {
	in := healthy()
	in.Last = Status(in)
	depose(in)
	if s := Status(in); len(s.Servers) != 2 || s.Chunks.Total != 10 || s.Space.Total != 200 || s.Safe != wire.LevelUnknown {
		t.Errorf("%+v", s)
	}
}

// TestWhenToForget: the advice is to forget a chunkserver only after an hour, or when another one has its address.
func TestWhenToForget(t *testing.T) {
	down := wire.ServerStatus{ID: "01", Addr: "a:9422", State: "down"}
	if p := serverDown(&down, nil); strings.Contains(p.Remedy+p.Command, "forget") {
		t.Errorf("a server that has just gone: %+v", p)
	}
	long := down
	long.Seen = 3601
	if p := serverDown(&long, []wire.ServerStatus{down}); p.Command != "varve server forget 01" {
		t.Errorf("after an hour: %+v", p)
	}
	p := serverDown(&down, []wire.ServerStatus{{Addr: down.Addr, State: "up"}})
	if !strings.Contains(p.Remedy, "not mounted") || p.Command == "" {
		t.Errorf("with another one at its address: %+v", p)
	}
}

// TestQuoted: a shell takes a quoted word for what it is.
func TestQuoted(t *testing.T) {
	for _, word := range []string{"", "plain-1.0:/x", "two words", "it's", `a"b$(id)\`, "line\nbreak", "*", "~", "ä;b&c", "M\xfc'ller"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+quoted(word)).Output()
		if err != nil || string(out) != word || !utf8.ValidString(quoted(word)) {
			t.Errorf("%q became %q (%v)", word, out, err)
		}
	}
}

func TestLateScrubberIsAProblem(t *testing.T) {
	var f findings
	f.server(&wire.ServerStatus{State: "up", Disks: []wire.DiskStatus{{State: "ok"}, {State: "ok", Path: "/b", ScrubBehind: 20 * 3600}}}, nil)
	if len(f.problems) != 1 || f.problems[0].Kind != "disk-scrub-late" || f.problems[0].Disk != "/b" {
		t.Errorf("problems %+v", f.problems)
	}
}

func TestCostlyCleaningIsAProblem(t *testing.T) {
	var f findings
	f.server(&wire.ServerStatus{State: "up", Disks: []wire.DiskStatus{{State: "ok", Amplification: 3},
		{State: "ok", Held: true, Amplification: 1.2}, {State: "ok", Path: "/c", Held: true, Amplification: 3}}}, nil)
	if len(f.problems) != 1 || f.problems[0].Kind != "disk-cleaning" || f.problems[0].Disk != "/c" {
		t.Errorf("problems %+v", f.problems)
	}
}

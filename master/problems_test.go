package master

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// advised finds the advice of a kind.
func advised(s *wire.Status, kind string) (wire.Problem, bool) {
	i := slices.IndexFunc(s.Advice, func(p wire.Problem) bool { return p.Kind == kind })
	if i < 0 {
		return wire.Problem{}, false
	}
	return s.Advice[i], true
}

// TestAdvice follows a cluster from good to lost and back: each problem has its level and its remedy.
func TestAdvice(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a := newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	eventually(t, "all is good", func() bool {
		s := m.Status()
		return s.Safe == wire.LevelGood && len(s.Advice) == 0 && s.Repair == nil
	})
	if c := m.Status().Classes; len(c) != 1 || c[0].Name != "2" || c[0].Files != 1 || c[0].Dirs != 0 || c[0].Chunks != 1 || !c[0].Can {
		t.Errorf("classes %+v", c)
	}

	servers[0].die()
	eventually(t, "one copy is left", func() bool { return m.Status().Safe == wire.LevelRisk })
	s := m.Status()
	down, _ := advised(s, "server-down")
	if down.Level != wire.LevelWarning || down.Remedy == "" || down.Server != s.Servers[0].ID || strings.Contains(down.Remedy+down.Command, "forget") {
		t.Errorf("a server that has just gone: %+v", down)
	}
	if d := s.Servers[0].Disks; len(d) != 1 || d[0].State != wire.DiskOffline {
		t.Errorf("its disks: %+v", d)
	}
	if under, _ := advised(s, "under-goal"); under.Level != wire.LevelRisk || s.Advice[0].Level != wire.LevelRisk {
		t.Errorf("one copy left: %+v", s.Advice)
	}
	if s.Repair == nil || s.Repair.Chunks != 1 || s.Repair.Left != -1 || s.Repair.Waits == "" {
		t.Errorf("repair %+v", s.Repair)
	}
	if len(s.Problems) != len(s.Advice) {
		t.Errorf("%d problems, %d with advice", len(s.Problems), len(s.Advice))
	}

	servers[1].die()
	eventually(t, "none is left", func() bool { return m.Status().Safe == wire.LevelLost })
	s = m.Status()
	if s.Advice[0].Kind != "missing" || s.Advice[0].Level != wire.LevelLost || !strings.Contains(strings.Join(s.Problems, "\n"), s.Advice[0].Text) {
		t.Errorf("nothing can be read: %+v", s.Advice)
	}
	servers[0].register(m)
	servers[1].register(m)
	eventually(t, "all is good again", func() bool { return m.Status().Safe == wire.LevelGood })
}

// TestQuotaProblemIsForPeople: it has the owner's name, and sizes with units.
func TestQuotaProblemIsForPeople(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.UserName = func(id uint32) string { return map[uint32]string{0: "anna"}[id] }
	m := startMaster(t, cfg)
	a := newMount(t, m).keepAlive()
	a.must(&wire.SetAttr{Ino: a.mkfile(inode.Root, "f").Ino, Valid: wire.SetSize, Size: 5 << 30}, &wire.AttrReply{})
	onLoop(m, func(l *loop) {
		op := &state.SetQuota{Of: state.QuotaOf{Kind: state.UserQuota}, Limits: state.HardLimit(inode.UsedLength)}
		op.Hard[inode.UsedLength] = 4 << 30
		l.log1(op, nil)
	})
	problem(t, m, "The quota of user anna is used up: length 5.0 GiB of 4.0 GiB.")
	if q := m.Status().Quotas.Worst[0]; q.Name != "anna" {
		t.Errorf("%+v", q)
	}
}

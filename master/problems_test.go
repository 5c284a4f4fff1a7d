package master

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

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

// TestQuoted: a shell takes a quoted word for what it is.
func TestQuoted(t *testing.T) {
	for _, word := range []string{"", "plain-1.0:/x", "two words", "it's", `a"b$(id)\`, "line\nbreak", "*", "~", "ä;b&c", "M\xfc'ller"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+quoted(word)).Output()
		if err != nil || string(out) != word || !utf8.ValidString(quoted(word)) {
			t.Errorf("%q became %q (%v)", word, out, err)
		}
	}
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
	if down.Level != wire.LevelWarning || down.Remedy == "" || down.Server != s.Servers[0].ID || down.Command != "varve server forget "+down.Server {
		t.Errorf("a server that is down: %+v", down)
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

package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// Nothing that destroys is advised while a harmless remedy is left, and the first line names the cause.
func TestAdviceOnMissingChunks(t *testing.T) {
	for name, x := range map[string]struct {
		cause    func(*Leader)
		first    string
		destroys bool
	}{
		"gone for good": {func(*Leader) {}, "no complete copy", true},
		"old master":    {func(l *Leader) { l.Rollback.Behind = true }, "older than the data", false},
		"recover again": {func(l *Leader) { l.Rollback.Behind = true }, "has to be repeated", false},
		"diverged":      {func(l *Leader) { l.Rollback.Diverged = []string{"c:9422"} }, "refused: c:9422", false},
		"searching":     {func(l *Leader) { l.Searching = true }, "searches the unknown chunks", false},
		"server away":   {func(l *Leader) { l.Servers[0].State = "down" }, "Away: chunkserver a:9422", false},
		"disk away": {func(l *Leader) {
			l.Servers[0].Disks = []wire.DiskStatus{{Path: "/d1", State: "failed"}}
		}, "Away: disk /d1 of a:9422", false},
	} {
		in := healthy()
		in.Leader.Chunks.Missing = 3
		x.cause(in.Leader)
		var lines []string
		for _, p := range Status(in).Advice {
			lines = append(lines, p.Text+" "+p.Remedy)
		}
		if all := strings.Join(lines, "\n"); !strings.Contains(lines[0], x.first) || strings.Contains(all, "filerepair") != x.destroys {
			t.Errorf("%s:\n%s", name, all)
		}
	}
}

func TestPassesByItselfOnlyIfItDoes(t *testing.T) {
	in := healthy()
	in.Leader.Chunks.UnderGoal, in.Leader.Recovering, in.Leader.Servers[0].State = 3, 1, "down"
	in.Quorum.Members[2].Learner = true
	for _, p := range Status(in).Advice {
		if p.Remedy == "" || strings.Contains(p.Remedy, "by itself") && p.Kind != "server-down" {
			t.Errorf("%+v", p)
		}
	}
}

func TestFilesThatWaitAreNamed(t *testing.T) {
	in := healthy()
	in.Leader.Recovering, in.Leader.Stalled, in.Leader.StalledPaths = 4, 3, []string{"/a", "/b"}
	in.Leader.Servers[0].State = "down"
	var found string
	for _, p := range Status(in).Advice {
		if p.Kind == "files-wait" {
			found = p.Text + " " + p.Remedy
		}
	}
	for _, want := range []string{"/a, /b, 1 more", "chunkserver a:9422", "server forget"} {
		if !strings.Contains(found, want) {
			t.Errorf("%q lacks %q", found, want)
		}
	}
}

package perf

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/perf/locks"
)

// declares reports whether a package has a function, a method such as (*T).f, or a type with methods such as (*T).
func declares(dir, name string) bool {
	pattern := `func (` + name + `\(|\(\w+ ` + name + `\) )`
	if strings.HasPrefix(name, "(*") {
		receiver, method, _ := strings.Cut(name[2:], ")")
		pattern = `func \(\w+ \*` + receiver + `\) `
		if method != "" {
			pattern += method[1:] + `\(`
		}
	}
	declared := regexp.MustCompile(pattern)
	files, _ := filepath.Glob(filepath.Join("..", dir, "*.go"))
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && declared.Match(text)
	})
}

// TestStagesExist: a function that was renamed would look like a stage that costs nothing.
func TestStagesExist(t *testing.T) {
	for _, s := range serialStages {
		for _, name := range slices.Concat(s.functions, s.large) {
			if dir, function, _ := strings.Cut(name, "."); !declares(dir, function) {
				t.Errorf("%s: there is no %s", s.name, name)
			}
		}
	}
	for _, l := range knownLocks {
		for name := range strings.FieldsSeq(l.takers) {
			if !strings.Contains(l.pkg, ".") && !declares(l.pkg, name) {
				t.Errorf("knownLocks, %s: %s has no %s", l.name, l.pkg, name)
			}
		}
	}
	spares, err := os.ReadFile("../fuse/internal/transport/spares.go")
	if !regexp.MustCompile(fmt.Sprintf(`loopsMost += %d\n`, loopsMost)).Match(spares) {
		t.Error("package transport has another loopsMost", err)
	}
}

// TestLockStages: the sites of a lock add up, and an unknown one counts for its whole daemon.
func TestLockStages(t *testing.T) {
	row := rate("", "IOPS", 1000, time.Minute)
	row.addLocks(inMount, []locks.Site{
		{Function: module + "client.(*node).enter", Count: 2000, Timed: 200, Hold: 500},
		{Function: module + "client.KnownAttr.func1", Count: 1000, Timed: 100, Hold: 1000},
		{Function: module + "client.(*table).get", Count: 3000},
		{Function: module + "client.KnownAttrs", Line: "new.go:7", Count: 1000, Timed: 90, Hold: 250},
	})
	row.addLocks(inChunkserver, []locks.Site{{Function: module + "buffer.(*freeList).get", Count: 1000, Hold: 4000}})
	row.addBounds()
	const unknown = "mount: unknown lock at client.KnownAttrs, new.go:7"
	want := []Stage{
		{"mount: node.mu", 300, 2, 500e3, perFile, 3},
		{unknown, 90, 0.25, 4e6, perMount, 1},
		{"mount: table.mu", 0, 0, 0, perMount, 3},
		{"chunkserver: freeList.mu", 0, 4, 250e3, perChunkserver, 1},
	}
	if !slices.Equal(row.Stages, want) || row.MountLocks != 4 ||
		row.OneFile != (Bound{500e3, "mount: node.mu"}) || row.OneMount != (Bound{4e6, unknown}) {
		t.Errorf("%+v", row)
	}
}

// TestWithoutLocks: a daemon of the ordinary program has no page of locks, which is no error.
func TestWithoutLocks(t *testing.T) {
	daemon := httptest.NewServer(http.NotFoundHandler())
	defer daemon.Close()
	if sites, err := takeLocks(t.Context(), daemon.Listener.Addr().String()); sites != nil || err != nil {
		t.Error(sites, err)
	}
}

// TestLoopBounds: many callers have all loops, and one stream has one.
func TestLoopBounds(t *testing.T) {
	all := Bound{1600, "a, times 16"}
	for unit, file := range map[string]Bound{"IOPS": all, "MB/s": {100, "a"}} {
		row := Row{Unit: unit, Stages: []Stage{{Name: "a", OneFor: perLoop, Ceiling: 100}, {OneFor: perDisk, Ceiling: 1}}}
		if row.addBounds(); row.OneFile != file || row.OneMount != all {
			t.Errorf("%+v", row)
		}
	}
}

// TestCeiling: a stack counts once for a stage, and only for its own daemon.
func TestCeiling(t *testing.T) {
	p := profile{{[]string{"main.main"}, 70, 700 * time.Millisecond}, {nil, 50, 500 * time.Millisecond}}
	for _, f := range connWriting {
		p[1].functions = append(p[1].functions, module+f)
	}
	for unit, cost := range map[string]float64{"IOPS": 250, "MB/s": 0.25} {
		row := rate("", unit, 2000, time.Minute)
		row.addStages([]profile{inMount: p, inChunkserver: nil}, false)
		got := slices.DeleteFunc(row.Stages, func(s Stage) bool { return s == Stage{Name: s.Name, OneFor: s.OneFor} })
		if !slices.Equal(got, []Stage{{"mount: writing a connection", 50, cost, 4000, perConnection, 0}}) {
			t.Errorf("%s: %+v", unit, got)
		}
	}
}

func TestReadProfile(t *testing.T) {
	for range 50 {
		var b bytes.Buffer
		if err := pprof.StartCPUProfile(&b); err != nil {
			t.Skip(err)
		}
		for begin := cpuTime(); cpuTime()-begin < 100*time.Millisecond; {
			noise(make([]byte, 4096))
		}
		pprof.StopCPUProfile()
		p, err := readProfile(&b)
		samples, d := p.within([]string{"perf.noise"})
		if err != nil || d != time.Duration(samples)*10*time.Millisecond {
			t.Fatalf("%d samples in %v, %v", samples, d, err)
		}
		if samples > 0 {
			return
		}
	}
	t.Error("no profile has the function that ran")
}

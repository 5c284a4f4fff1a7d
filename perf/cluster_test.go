package perf

import (
	"bytes"
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

// onHosts runs n hosts in this process. Locks would not keep those apart.
func onHosts(t *testing.T, n int, change func(i int, o *ClusterOptions) context.Context) (reports []*Report, errs []error) {
	dir := t.TempDir()
	reports, errs = make([]*Report, n), make([]error, n)
	var hosts sync.WaitGroup
	for i := range n {
		o := ClusterOptions{
			ClusterLoad: ClusterLoad{
				Hosts: n, Parts: ClusterParts[:5], Duration: 20 * time.Millisecond, Size: 2 << 20, Files: 10, Rounds: 1,
			},
			Dir: dir, Name: string(rune('a' + i)), Wait: latency.Bound(10 * time.Second), Progress: func(string) {},
		}
		ctx := change(i, &o)
		hosts.Go(func() { reports[i], errs[i] = Cluster(ctx, o) })
	}
	hosts.Wait()
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%s is left behind", left[0].Name())
	}
	return reports, errs
}

func wantErrors(t *testing.T, errs []error, text string) {
	t.Helper()
	for i, err := range errs {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("host %d: %v, want ...%s...", i, err, text)
		}
	}
}

func TestCluster(t *testing.T) {
	reports, errs := onHosts(t, 3, func(int, *ClusterOptions) context.Context { return t.Context() })
	var tables [3]bytes.Buffer
	for i, r := range reports {
		if errs[i] != nil || len(r.Rows) != 18 || r.ClusterMarkdown(&tables[i]) != nil {
			t.Fatalf("host %d: %v, %+v", i, errs[i], r)
		}
		for _, row := range r.Rows {
			if row.Value <= 0 || row.Slowest == nil || !strings.Contains("abc", row.Slowest.Host) {
				t.Errorf("%+v", row)
			}
		}
		if tables[i].String() != tables[0].String() {
			t.Errorf("hosts disagree:\n%s\n%s", &tables[0], &tables[i])
		}
	}
}

func TestClusterRowsForDisks(t *testing.T) {
	for _, hosts := range []int{1, 2, 4} {
		reports, errs := onHosts(t, hosts, func(_ int, o *ClusterOptions) context.Context {
			o.Parts = []string{"syncs", "popular"}
			return t.Context()
		})
		if errs[0] != nil || len(reports[0].Rows) != 10 {
			t.Fatalf("%d hosts: %v, %+v", hosts, errs, reports[0])
		}
		writer := reports[0].Rows[2].Slowest.Host
		for _, row := range reports[0].Rows {
			if row.Value <= 0 || hosts > 1 && strings.HasSuffix(row.Name, "next reader") && row.Slowest.Host == writer {
				t.Errorf("%d hosts: %+v", hosts, row)
			}
		}
	}
}

func TestLockstep(t *testing.T) {
	reports, errs := onHosts(t, 1, func(_ int, o *ClusterOptions) context.Context {
		o.Parts, o.Mounts = []string{}, []string{o.Dir, o.Dir}
		return t.Context()
	})
	if r := reports[0]; errs[0] != nil || len(r.Rows) != 2 || r.Rows[0].Value <= 0 || r.Rows[1].Value <= 0 {
		t.Errorf("%+v, %v", r, errs[0])
	}
	_, errs = onHosts(t, 1, func(_ int, o *ClusterOptions) context.Context {
		o.Parts, o.Mounts = []string{}, []string{t.TempDir()}
		return t.Context()
	})
	wantErrors(t, errs, "is not another mount of")

	apart := lockstep{dirs: []string{t.TempDir(), t.TempDir()}, noise: noise(make([]byte, noiseBytes))}
	apart.Size, apart.Progress = hardBlock, func(string) {}
	_, err := apart.collective(t.Context())
	wantErrors(t, []error{err}, "WRONG DATA in block 0")
}

func TestClusterEndsEverywhereWhenOneHostDoes(t *testing.T) {
	_, errs := onHosts(t, 3, func(i int, o *ClusterOptions) context.Context {
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		o.Progress = func(s string) {
			if i == 1 && strings.Contains(s, "segments") {
				cancel()
			}
		}
		return ctx
	})
	wantErrors(t, errs[1:2], "interrupted")
	wantErrors(t, []error{errs[0], errs[2]}, "b: interrupted")
}

func TestClusterRefusesHostsThatDiffer(t *testing.T) {
	_, errs := onHosts(t, 2, func(i int, o *ClusterOptions) context.Context { o.Files += i; return t.Context() })
	wantErrors(t, errs, "different options")
	_, errs = onHosts(t, 2, func(i int, o *ClusterOptions) context.Context { o.Hosts = 3 + i; return t.Context() })
	wantErrors(t, errs, "different options")
	_, errs = onHosts(t, 1, func(_ int, o *ClusterOptions) context.Context { o.Hosts, o.Wait = 2, 1; return t.Context() })
	wantErrors(t, errs, "only a came")
	_, errs = onHosts(t, 1, func(_ int, o *ClusterOptions) context.Context {
		o.Hosts, o.Run, o.Rank = 2, "-x", 1
		return t.Context()
	})
	wantErrors(t, errs, "is not the directory that the first host has")
}

func TestSumOfShares(t *testing.T) {
	row := sumShares([]share{
		{Host: "a", Calls: 100, Took: time.Second, P99: 5, Max: 9},
		{Host: "b", Calls: 100, Took: 2 * time.Second, P99: 7, Max: 8},
		{Host: "c", Took: time.Hour},
	}, 2)
	if row.Value != 200 || *row.Slowest != (Slowest{"b", 100}) || row.P99 != 7 || row.Max != 9 {
		t.Errorf("%+v, slowest %+v", row, row.Slowest)
	}
}

func TestCheckOfTheLog(t *testing.T) {
	w := &clusterWork{team: &team{names: []string{"a", "b"}}}
	w.Hosts = 2
	a0, a1, b0 := logLine(0, 0), logLine(0, 1), logLine(1, 0)
	for name, log := range map[string][][]byte{
		"whole": {a0, b0, a1}, "lost": {a0, a1}, "twice": {a0, b0, b0, a1}, "swapped": {a1, a0, b0}, "cut": {a0, a1, b0[:50]},
		"zeros": {a0, make([]byte, logRecord), a1},
	} {
		err := w.checkLog(bytes.NewReader(bytes.Join(log, nil)), []share{{Calls: 2}, {Calls: 1}})
		if (err == nil) != (name == "whole") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLaunchNamesTheHostThatFails(t *testing.T) {
	script := `case $0 in a) echo "a is host 1 of 2" >&2; cat;; *) echo "no route to host" >&2; exit 255;; esac`
	l := Launch{Hosts: []string{"a", "b"}, Shell: []string{"sh", "-c", script}, Command: []string{"varve"}, Progress: func(string) {}}
	_, err := LaunchCluster(t.Context(), l)
	wantErrors(t, []error{err}, "b: no route to host")
	l.Shell = []string{"true"}
	_, err = LaunchCluster(t.Context(), l)
	wantErrors(t, []error{err}, "a: the command has ended without a report")
}

func TestLaunchWaitsForNoAnswer(t *testing.T) {
	// The leader of a session has no terminal at which it could ask.
	script := `set -- $(cat /proc/$$/stat); [ $6 = $$ ] && printf 'Host key verification failed.\r\n' >&2; exit 255`
	l := Launch{Hosts: []string{"a"}, Shell: []string{"sh", "-c", script}, Command: []string{"varve"}, Progress: func(string) {}}
	_, err := LaunchCluster(t.Context(), l)
	wantErrors(t, []error{err}, "a: its host key is unknown")
	l.Shell, l.Wait = []string{"sh", "-c", "sleep 3600; true"}, time.Millisecond
	_, err = LaunchCluster(t.Context(), l)
	wantErrors(t, []error{err}, "a: it has not joined")
}

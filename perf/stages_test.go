package perf

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestStagesExist: a function that was renamed would look like a stage that costs nothing.
func TestStagesExist(t *testing.T) {
	for _, s := range serialStages {
		for _, name := range slices.Concat(s.functions, s.large) {
			dir, function, _ := strings.Cut(name, ".")
			function = strings.NewReplacer("(*", `\(\w+ \*`, ").", `\) `).Replace(function)
			declared := regexp.MustCompile("func " + function + `\(`)
			files, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
			if err != nil || !slices.ContainsFunc(files, func(file string) bool {
				text, err := os.ReadFile(file)
				return err == nil && declared.Match(text)
			}) {
				t.Errorf("%s: there is no %s", s.name, name)
			}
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
		row.addStages([]profile{inMount: p, inChunkserver: nil})
		got := slices.DeleteFunc(row.Stages, func(s Stage) bool { return s == Stage{Name: s.Name} })
		if !slices.Equal(got, []Stage{{"mount: writing a connection", 50, cost, 4000}}) {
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

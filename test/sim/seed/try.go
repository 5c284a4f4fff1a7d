package seed

import (
	"bytes"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// number reads a number from the environment.
func number(name string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// traced is how many lines of a failed run are shown; VARVE_SIM_TRACE shows all.
const traced = 150

// Any is for a Try with seeds that nobody has chosen.
func Any() uint64 { return uint64(time.Now().UnixNano()) }

// Try is a test of the seeds VARVE_SIM_FROM to VARVE_SIM_TO, without them of some from
// first on, as many as there is time for. The first that fails is run again for
// its trace.
func Try(t *testing.T, first uint64, run func(seed uint64, trace io.Writer) error) {
	TryFor(t, first, 12, run)
}

// TryFor is Try that has time for so many seconds.
func TryFor(t *testing.T, first, seconds uint64, run func(seed uint64, trace io.Writer) error) {
	from := number("VARVE_SIM_FROM", first)
	to := number("VARVE_SIM_TO", from+199)
	if testing.Short() {
		to = min(to, from+49)
	}
	limit := time.Duration(number("VARVE_SIM_SECONDS", seconds)) * time.Second
	begun, ran := time.Now(), 0
	for seed := from; seed <= to; seed++ {
		if ran > 0 && os.Getenv("VARVE_SIM_TO") == "" && time.Since(begun) > limit {
			break // the machine is slow
		}
		ran++
		err := run(seed, nil)
		if err == nil {
			continue
		}
		var b bytes.Buffer
		_ = run(seed, &b)
		lines := strings.Split(b.String(), "\n")
		if n := len(lines); n > traced && os.Getenv("VARVE_SIM_TRACE") == "" {
			lines = lines[n-traced:]
		}
		t.Fatalf("%v\n\nreplay with: VARVE_SIM_FROM=%d VARVE_SIM_TO=%d VARVE_SIM_TRACE=1 go test -run '%s$' -v, in this package\n\nthe end of what happened:\n%s",
			err, seed, seed, t.Name(), strings.Join(lines, "\n"))
	}
	t.Logf("%d seeds from %d in %v", ran, from, time.Since(begun).Round(time.Millisecond))
}

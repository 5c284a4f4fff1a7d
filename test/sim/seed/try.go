package seed

import (
	"bytes"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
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

// Try is a test of the seeds VARVE_SIM_FROM to VARVE_SIM_TO, and without them of those of seeds.Of. The first that
// fails is run again for its trace.
func Try(t *testing.T, n int, run func(seed uint64, trace io.Writer) error) {
	try := func(seed uint64) {
		err := run(seed, nil)
		if err == nil {
			return
		}
		var b bytes.Buffer
		_ = run(seed, &b)
		lines := strings.Split(b.String(), "\n")
		if n := len(lines); n > traced && os.Getenv("VARVE_SIM_TRACE") == "" {
			lines = lines[n-traced:]
		}
		t.Fatalf("%v\n\nreplay with: VARVE_SEED=%d VARVE_SIM_TRACE=1 go test -run '%s$' -v, in this package\n\nthe end of what happened:\n%s",
			err, seed, t.Name(), strings.Join(lines, "\n"))
	}
	if to := number("VARVE_SIM_TO", 0); to != 0 {
		for seed := number("VARVE_SIM_FROM", 1); seed <= to; seed++ {
			try(seed)
		}
		return
	}
	for seed := range seeds.Of(t, n) {
		try(seed)
	}
}

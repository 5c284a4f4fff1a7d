// Package latency keeps bounds on wall-clock time out of 'make test', whose verdict may not depend on the load of the
// machine. 'make soak' sets VARVE_LATENCY=1, which enforces them. Only tests call it; it has no state.
package latency

import (
	"os"
	"time"
)

// Hang is how much longer than on an idle machine something may take before a test calls it stuck.
const Hang = time.Minute

// Enforced reports whether the machine is taken to be idle, so that tests judge how long things take.
func Enforced() bool { return os.Getenv("VARVE_LATENCY") == "1" }

// Bound is d where latency is enforced. Elsewhere it is long enough to catch only a hang.
func Bound(d time.Duration) time.Duration {
	if Enforced() {
		return d
	}
	return d + Hang
}

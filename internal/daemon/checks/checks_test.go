package checks

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestFailuresComeAndGo(t *testing.T) {
	for _, c := range all {
		synctest.Test(t, func(t *testing.T) {
			var s Set
			expect := func(when string, want bool) {
				t.Helper()
				var text strings.Builder
				Metrics(s.Failures)(&text)
				if got := strings.Contains(text.String(), fmt.Sprintf("%q} 1", c.kind)); got != want {
					t.Errorf("%s %s: failing is %v", c.kind, when, got)
				}
			}
			fail := func(n int, pause time.Duration) {
				for range n {
					s.Report(c.kind, errors.New("the cause"))
					time.Sleep(pause)
				}
			}
			fail(100, time.Millisecond)
			time.Sleep(2 * time.Minute)
			expect("after a burst", !c.tolerant)
			s.Report(c.kind, nil)
			expect("after a success", false)
			fail(10, time.Hour)
			fail(1, 0)
			expect("after rare failures", !c.tolerant)
			fail(5, 15*time.Second)
			expect("after a minute of failures", true)
			if text, remedy := s.Failures()[0].Explain(); text != c.text+": the cause" || remedy == "" {
				t.Errorf("%s: %q, %q", c.kind, text, remedy)
			}
			time.Sleep(time.Hour)
			expect("when attempts have ceased", !c.tolerant)
		})
	}
}

func TestThresholds(t *testing.T) {
	const GiB = 1 << 30
	if err := errors.Join(spaceShort("d", 3*GiB, 1000*GiB, 0), spaceShort("d", GiB/10, GiB, 0)); err != nil {
		t.Error(err)
	}
	for used, want := range map[uint64][2]bool{75: {false, false}, 80: {false, true}, 81: {true, true}} {
		if u := (Use{Used: used, Limit: 100}); want != [2]bool{u.Short(false), u.Short(true)} {
			t.Errorf("%d %% of the memory: want %v", used, want)
		}
	}
	if spaceShort("d", 9*GiB, 100*GiB, 8*GiB) == nil {
		t.Error("a shortage is not seen")
	}
}

// A master's tree lies outside the Go heap.
func TestMemoryOutsideTheHeapCounts(t *testing.T) {
	const size = 64 << 20
	b, err := unix.Mmap(-1, 0, size, unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_POPULATE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(b)
	if used := new(Set).Process(nil); used < size {
		t.Errorf("the process has %d bytes", used)
	}
}

func TestEachFaultOfAnSSDHasItsRemedy(t *testing.T) {
	remedies := map[string]SSDState{}
	for _, state := range SSDStates {
		if _, remedy := (Failure{Kind: SSD, SSD: state}).Explain(); state.Faulty() {
			if other, taken := remedies[remedy]; taken || strings.Contains(remedy, "restart") {
				t.Errorf("%s has the remedy of %q: %s", state, other, remedy)
			}
			remedies[remedy] = state
		}
	}
	if _, remedy := (Failure{Kind: SSD}).Explain(); !strings.Contains(remedy, "restart") {
		t.Errorf("a chunkserver of 0.6.0 gets the remedy %q", remedy)
	}
}

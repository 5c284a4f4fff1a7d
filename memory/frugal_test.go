package memory

import "testing"

func TestFrugalPercent(t *testing.T) {
	for live, want := range map[int64]int{0: 100, 256 << 20: 100, 320 << 20: 80, 512 << 20: 50, 8 << 30: 30} {
		if got := frugalPercent(live); got != want {
			t.Errorf("%d %% for %d MiB, want %d", got, live>>20, want)
		}
	}
}

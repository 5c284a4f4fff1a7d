package timeslice

import "testing"

// slice plays one in which the holder writes so many bytes and pauses, and reports whether it has waited for that.
func (b *Burst) slice(written int64) (waited bool) {
	if b.Complete(written) {
		b.EndedEarly(false)
		return false
	}
	b.Ended(written, true)
	return true
}

func TestBurstsWaitRarely(t *testing.T) {
	var b Burst
	waits := 0
	for i := range int64(1000) {
		if b.slice(100 + 100*(i%4/3)) {
			waits++
		}
	}
	if waits < burstStreak+3 || waits > 10 {
		t.Errorf("%d of 1000 slices have waited for a pause", waits)
	}
	if b.Complete(50) || !b.Expects(50) || b.Complete(300) {
		t.Error("a slice ends within a burst, or its holder has written much more")
	}
}

func TestIrregularHoldersKeepTheirSlices(t *testing.T) {
	var b Burst
	for i := range int64(100) {
		if !b.slice(100 + 900*(i/2%2)) {
			t.Fatalf("slice %d has ended early", i)
		}
	}
}

func TestBurstsEndWithThePauses(t *testing.T) {
	var b Burst
	for b.slice(100) {
	}
	if b.EndedEarly(true); !b.Complete(100) {
		t.Error("one early return has ended the prediction")
	}
	if b.EndedEarly(true); b.Complete(100) {
		t.Error("two have not")
	}
	b.Ended(1000, false)
	if first, second := b.slice(100), b.slice(100); !first || !second {
		t.Error("a busy slice has not started the count anew")
	}
}

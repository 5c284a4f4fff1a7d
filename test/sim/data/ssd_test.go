package data

import "testing"

// playSSDLoss plays a loss with a few seeds, which choose the victim and how far its hard disk has come. It returns their
// sum.
func playSSDLoss(t *testing.T, l ssdLoss) (sum Stats) {
	t.Helper()
	for n := range uint64(6) {
		stats, err := playSite(n, nil, func(s *site) func() {
			s.drawSSDs()
			s.plan.masters, s.plan.servers, s.plan.notes = 1, 4, true
			return func() {
				s.setUpSSDs()
				s.loseSSDs(l)
				s.checkAftermath()
			}
		})
		if err != nil {
			t.Fatalf("seed %d of %+v: %v", n, l, err)
		}
		sum.add(&stats)
	}
	return sum
}

// eachWriter plays a loss for each fate of the writer, with a new file and an old one. It requires that the file is named as
// missing in some runs, or in none.
func eachWriter(t *testing.T, l ssdLoss, named bool) {
	t.Helper()
	for l.writer = range writerStates {
		for _, l.fresh = range []bool{false, true} {
			if s := playSSDLoss(t, l).SSDs; s.Named > 0 != named || s.Missing+s.Outdated+s.Late == 0 {
				t.Errorf("%+v: %+v", l, s)
			}
		}
	}
}

func TestSSDIsMissing(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdMissing}, false)
}

func TestAllSSDsAreLateAfterAPowerCut(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdLate, all: true, blackout: true}, false)
}

func TestSSDOfTheOnlyCopyIsLate(t *testing.T) {
	eachWriter(t, ssdLoss{class: oneCopy, fate: ssdLate, all: true}, false)
}

func TestOneSSDIsMissingAfterAPowerCut(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdMissing, blackout: true}, false)
}

func TestSSDIsOutdatedByAMoment(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdOutdated}, false)
}

func TestSSDIsMissingAndTheOtherCopyAway(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdMissing, othersAway: true}, false)
}

func TestSSDOfTheOnlyCopyIsMissing(t *testing.T) {
	eachWriter(t, ssdLoss{class: oneCopy, fate: ssdMissing}, true)
}

func TestAllSSDsAreMissingAfterAFailover(t *testing.T) {
	eachWriter(t, ssdLoss{class: twoCopies, fate: ssdMissing, all: true, failover: true}, true)
}

// The copy that was away has the version from before the lease, and the new leader does not know the set.
func TestSSDOfTheOnlyWrittenCopyIsMissing(t *testing.T) {
	l := ssdLoss{class: twoCopies, fate: ssdMissing, degraded: true, writer: writerDies, blackout: true}
	if s := playSSDLoss(t, l).SSDs; s.Named == 0 {
		t.Errorf("%+v", s)
	}
}

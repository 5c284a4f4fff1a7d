package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/master/state"
)

func TestFreeing(t *testing.T) {
	const plain, other, labelled = 1, 2, 20
	var f Freeing
	free := func(class uint8, bytes uint64) {
		f.applied(&state.Effects{FreedData: []state.ClassBytes{{Class: class, Bytes: bytes}}})
	}
	shows := func(what string, class uint8, reported, want uint64) {
		t.Helper()
		if got := reported + f.Pending(class, class == labelled, reported); got != want {
			t.Errorf("%s: %d bytes are free, want %d", what, got, want)
		}
	}
	now := time.Unix(1, 0)
	f.tick(now)
	for _, class := range []uint8{plain, other, labelled} {
		shows("at first", class, 1000, 1000)
	}
	free(plain, 100)
	shows("before any report", plain, 1000, 1100)
	shows("after the first report", plain, 1040, 1100)
	shows("after a write", plain, 1030, 1090)
	shows("after all reports", plain, 1100, 1100)
	shows("another class on the same disks", other, 1000, 1100)
	shows("a class with labels", labelled, 1000, 1000)

	free(labelled, 70)
	f.tick(now.Add(freeingFor))
	shows("while the report may still come", labelled, 1000, 1070)
	f.tick(now.Add(2 * freeingFor))
	shows("when it has not come", labelled, 1000, 1000)
}

package journal

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/status"
)

// A log with more members could not be opened again.
func TestTooManyVoters(t *testing.T) {
	_, voters := trio(t)
	lead := leaderOf(t, voters, nil)
	add := func(id uint64) error {
		done := make(chan error, 1)
		k := Member{ID: id, Addr: fmt.Sprintf("host%d:9419", id), Learner: true, Founder: id}
		lead.Change(k, false, func(err error) { done <- err })
		return <-done
	}
	for id := uint64(4); id <= maxVoters; id++ {
		if err := add(id); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it is a member", func() bool { m := lead.Members(); return m.Has(id, id) })
	}
	if err := add(maxVoters + 1); status.CodeOf(err) != status.Invalid {
		t.Errorf("one voter too many: %v", err)
	}
}

package state

import (
	"context"
	"slices"
	"testing"
)

// TestOwnerWaitsForItsForerunner: the unlock of a closed file would free the lock of a new one with the same owner.
func TestOwnerWaitsForItsForerunner(t *testing.T) {
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	o, who := &LockOwners{Store: open(t, nil)}, Owner{ID: 7, Flock: true}
	o.Own(noWait, who, 1)
	_, freed := o.Leftovers(1)
	if o.Own(noWait, who, 2) {
		t.Error("it locks while its old locks are being freed")
	}
	if !o.Own(noWait, Owner{ID: 8}, 3) {
		t.Error("another owner has to wait")
	}
	go freed()
	if !o.Own(t.Context(), who, 2) || !o.Owns(who) {
		t.Error("it cannot lock afterwards")
	}
}

func TestOwners(t *testing.T) {
	o := &LockOwners{Store: open(t, nil)}
	process, file := Owner{ID: 1}, Owner{ID: 2, Flock: true}
	o.Own(t.Context(), process, 7)
	if !o.Owns(process) || o.Owns(file) {
		t.Fatal("owners get mixed up")
	}
	o.Own(t.Context(), file, 7)
	o.Own(t.Context(), process, 8) // the process locks again through another handle
	since := o.Frees()
	left, freed := o.Leftovers(7)
	if !slices.Equal(left, []Owner{file}) {
		t.Fatalf("handle 7 leaves %v", left)
	}
	refused := Owner{ID: 3, Flock: true}
	o.Own(t.Context(), refused, 9)
	waited := make(chan bool)
	go func() { waited <- o.AwaitFree(t.Context(), refused, since) }()
	freed()
	if !<-waited || !o.AwaitFree(t.Context(), refused, since) {
		t.Error("nobody tells that locks have been freed")
	}
	if !o.Disown(process) || o.Disown(process) {
		t.Error("a process is forgotten once")
	}
	if o.AwaitFree(t.Context(), refused, o.Frees()) {
		t.Error("locks are freed that nobody has here")
	}
}

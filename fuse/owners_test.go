package fuse

import (
	"context"
	"testing"
)

// TestOwnerWaitsForItsForerunner: the unlock of a closed file would free the lock of a new one with the same owner.
func TestOwnerWaitsForItsForerunner(t *testing.T) {
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	o, who := new(openInode), owner{id: 7, flock: true}
	o.own(noWait, who, 1)
	_, freed := o.leftovers(1)
	if o.own(noWait, who, 2) {
		t.Error("it locks while its old locks are being freed")
	}
	if !o.own(noWait, owner{id: 8}, 3) {
		t.Error("another owner has to wait")
	}
	go freed()
	if !o.own(t.Context(), who, 2) || !o.owns(who) {
		t.Error("it cannot lock afterwards")
	}
}

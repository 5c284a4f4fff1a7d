package client

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

// A renamed name stands for the moved file. The replaced one is what a lookup finds if the rename was lost.
func TestNamesGiven(t *testing.T) {
	got := namesGiven([]wire.Message{
		&wire.Make{Parent: 1, Name: "tmp", Ino: 10},
		&wire.Rename{Parent: 1, Name: "tmp", NewParent: 2, NewName: "config", Ino: 5},
		&wire.Rename{Parent: 1, Name: "older", NewParent: 1, NewName: "other", Ino: 6},
		&wire.Link{Parent: 1, Name: "gone", Ino: 10},
		&wire.Remove{Parent: 1, Name: "gone"},
	})
	want := []givenName{{wire.LostName{Dir: 2, Name: "config"}, 10}, {wire.LostName{Dir: 1, Name: "other"}, 0}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

package admin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestRepairWaitsAndAddsUp(t *testing.T) {
	const repair = `{"ino":0,"partial":true}`
	script := [][2]string{
		{`{"ino":0,"scrub":true,"partial":true}`, `{"scrubbed":true,"next":3}`},
		{`{"ino":0,"scrub":true,"from":3,"partial":true}`, `{"scrubbed":true}`},
		{repair, ""},
		{repair, `{"unchanged":4,"erased":1,"zeroed_bytes":4096,"waits":"chunk 2 is being converted"}`},
		{repair, ""},
		{repair, `{"unchanged":4,"repaired":1}`},
	}
	file := &Target{put: func(_ context.Context, _ string, args []byte) ([]byte, error) {
		want, answer := script[0][0], script[0][1]
		if script = script[1:]; string(args) != want {
			t.Errorf("it asks %s, want %s", args, want)
		}
		if answer == "" {
			return nil, status.Again
		}
		return []byte(answer), nil
	}}
	if r, err := file.Repair(t.Context()); err != nil || *r != (wire.RepairReply{Unchanged: 3, Erased: 1, Repaired: 1, ZeroedBytes: 4096}) {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestLostChunksOfOldMaster(t *testing.T) {
	_, err := lostChunks(t.Context(), func(_ context.Context, what string, _ []byte) ([]byte, error) {
		return nil, status.Errorf(status.Unsupported, "question %q", what)
	}, wire.LostChunksArgs{})
	if !errors.Is(err, status.Unsupported) || !strings.Contains(err.Error(), "upgrade all masters") {
		t.Error(err)
	}
}

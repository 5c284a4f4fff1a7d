package operator

import (
	"context"
	"strings"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestWaitForDrain: the waiting outlasts a failover, and ends well only when the master says so.
func TestWaitForDrain(t *testing.T) {
	running := wire.DrainStatus{Server: "01", Addr: "a:9422", Disk: "02", Path: "/d", State: wire.DrainRunning}
	blocked, removable, other := running, running, running
	blocked.Blocked, blocked.Waits = true, "no room"
	removable.State = wire.DrainRemovable
	other.Disk, other.State = "03", wire.DrainRemovable
	for _, k := range []struct {
		answers    [][]wire.DrainStatus // nil: an error; after the last one the user interrupts
		notes, err string
	}{
		{
			[][]wire.DrainStatus{{running}, nil, nil, {other, blocked}, {blocked}, {other, removable}},
			"no leading master answers; the drain goes on when one does\nthe drain cannot go on: no room\n", "",
		},
		{[][]wire.DrainStatus{{other}}, "", "was cancelled"},
		{[][]wire.DrainStatus{{running}}, "", "goes on, so do not remove it yet; 'varve disk drain --wait 02'"},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		var notes strings.Builder
		w := drainWaiter{notes: &notes, list: func(context.Context) (list []wire.DrainStatus, err error) {
			if len(k.answers) == 0 {
				interrupt()
				return nil, ctx.Err()
			}
			if list, k.answers = k.answers[0], k.answers[1:]; list == nil {
				err = status.NotLeader
			}
			return list, err
		}}
		d, err := w.wait(ctx, &running)
		interrupt()
		good := k.err == "" && err == nil && *d == removable || k.err != "" && err != nil && strings.Contains(err.Error(), k.err)
		if !good || notes.String() != k.notes {
			t.Errorf("%+v, %v, notes %q; want %q, %q", d, err, &notes, k.err, k.notes)
		}
	}
}

func TestDiskFilesOfOddNames(t *testing.T) {
	var out, sum strings.Builder
	err := printDiskFiles(&out, &sum, func(yield func([]wire.DiskChunk, error) bool) {
		_ = yield(nil, nil) && yield([]wire.DiskChunk{
			{ID: "1", Paths: []string{"/a\x1b[2J\n", "/b"}, Others: 1}, {ID: "2", Ino: 7}, {ID: "2", Ino: 8, More: 9},
		}, nil)
	}, false)
	if text := out.String(); err != nil || strings.Count(text, "\n") != 4 || strings.Contains(text, "\x1b") ||
		!strings.Contains(text, "and 9 more files") ||
		!strings.Contains(text, "inode 7") || sum.String() != "2 chunks; 1 of them have no other valid copy\n" {
		t.Errorf("%v\n%s%s", err, &out, &sum)
	}
}

package mirrors

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/wire"
)

// lackingHold, and then a number, is on the last snapshot of a chain of streams that lacks so many files. No later
// difference has those by itself, so without it a forgotten --again would show only at a restore.
const lackingHold = "stream-lacks-"

// lacking returns such holds of a snapshot, which may be nil, and their highest number.
func lacking(s *wire.SnapInfo) (holds []wire.SnapHold, files int) {
	if s == nil {
		return nil, 0
	}
	for _, h := range s.Holds {
		number, found := strings.CutPrefix(h.Name, lackingHold)
		if n, err := strconv.Atoi(number); found && err == nil && h.Admin {
			holds, files = append(holds, h), max(files, n)
		}
	}
	return holds, files
}

// noteLacking passes that hold on after a complete stream, and fails for as long as the chain lacks files.
func (c *call) noteLacking(job *send.Job, lost int) error {
	old, before := lacking(job.Base)
	forgotten := max(0, before-len(slices.Compact(slices.Sorted(slices.Values(job.Again)))))
	hold := wire.SnapHold{Name: lackingHold + strconv.Itoa(forgotten+lost)}
	var changes []wire.SnapHoldArgs
	if forgotten+lost > 0 {
		changes = append(changes, wire.SnapHoldArgs{ID: job.Snap.ID, Hold: hold})
	}
	for _, h := range old {
		if job.Base.ID != job.Snap.ID {
			changes = append(changes, wire.SnapHoldArgs{ID: job.Base.ID, Hold: h, Release: true})
		}
	}
	for i := 0; c.Tool != nil && i < len(changes); i++ { // the credential of a mirror cannot name its holds
		if err := c.Hold(c.ctx, c.dir.Ino, changes[i]); err != nil {
			c.warn("the hold %q was not changed: %v", changes[i].Hold.Name, c.explain(err))
			break
		}
	}
	switch {
	case forgotten > 0:
		return fmt.Errorf("the stream is complete, but files that earlier streams lack were not given as --again: %d; 'varve inspect "+
			"stream --list' shows them there as lost. Give them to the next 'varve send'; if they are gone, release the hold %q "+
			"of snapshot %q", forgotten, hold.Name, job.Snap.Name)
	case lost > 0:
		return fmt.Errorf("the stream is complete, but lacks files: %d; see 'varve missing', and give them to the next "+
			"'varve send' with --again", lost)
	}
	return nil
}

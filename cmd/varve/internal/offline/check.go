package offline

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/segment"
)

// CheckStore is 'varve chunkd --check DIR'.
func CheckStore(out io.Writer, dir string, asJSON bool) error {
	var at, segments atomic.Uint32
	end := output.Progress("checking "+dir, func() (done, whole uint64) { return uint64(at.Load()), uint64(segments.Load()) })
	rep, err := segment.Check(dir, func(n, of uint32) { at.Store(n); segments.Store(of) })
	end()
	if err != nil {
		return err
	}
	if asJSON {
		if err := json.NewEncoder(out).Encode(rep); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(out, "%s: disk %s of chunkserver %s, cluster %q\n", output.Printable(rep.Dir), rep.Disk, rep.Server, rep.Cluster)
		fmt.Fprintf(out, "%d chunks, %s of %s used, %d segments, checked in %.1f s\n", rep.Chunks, units.Bytes(rep.Live), units.Bytes(rep.Capacity), rep.Segments, rep.Took)
		if rep.NeedsWAL {
			fmt.Fprintln(out, "not stopped cleanly: its last writes may be on the SSD only; start the chunkserver with that SSD before you move the disk")
		}
		for _, id := range rep.Damaged {
			fmt.Fprintf(out, "damaged: chunk %s\n", id)
		}
		for _, p := range rep.Problems {
			fmt.Fprintf(out, "damaged: %s\n", output.Escape(p))
		}
	}
	if rep.Damages > 0 && rep.Damages == rep.IndexDamages {
		return fmt.Errorf("%s: all data is sound, but its index is not; the chunkserver mends that by itself", dir)
	}
	if rep.Damages > 0 {
		return fmt.Errorf("%s: %d damages found; start the chunkserver, it reports them and the master has the chunks copied anew", dir, rep.Damages)
	}
	return nil
}

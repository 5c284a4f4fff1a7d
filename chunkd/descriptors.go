package chunkd

import (
	"log/slog"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// starvedFor is how long a want of descriptors is reported after it was last seen: near the limit it comes and goes.
const starvedFor = 3 * time.Second

// descriptors notices that the process cannot open files.
type descriptors struct {
	failed time.Time // zero: all is well
}

// check tries to open a file, and returns what is to be reported to the master.
func (d *descriptors) check(now time.Time, self chunk.Server, log *slog.Logger) []wire.Fault {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // only for the message
	switch err := checks.NoDescriptors(); {
	case err != nil:
		if d.failed.IsZero() {
			log.Error("out of file descriptors: no connections are accepted and no files created; raise the limit of open files", "limit", limit.Cur, "err", err)
		}
		d.failed = now
	case d.failed.IsZero():
		return nil
	case now.Sub(d.failed) > starvedFor:
		log.Info("there are file descriptors again", "limit", limit.Cur)
		d.failed = time.Time{}
		return nil
	}
	return []wire.Fault{{Server: self, What: wire.FaultDescriptors, Have: uint32(min(limit.Cur, math.MaxUint32))}}
}

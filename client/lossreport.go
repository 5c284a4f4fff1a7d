package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// lossReportDelay gathers the files of one failure into one report.
const lossReportDelay = time.Second

// lossReport has the files with lost writes that the master's log of events does not name yet. mu is a leaf.
type lossReport struct {
	mu    sync.Mutex
	files []inode.Ino
}

// reportLoss has the master record that a file has lost writes.
func (c *Client) reportLoss(ino inode.Ino) {
	r := &c.lossReport
	r.mu.Lock()
	r.files = append(r.files, ino)
	first := len(r.files) == 1
	r.mu.Unlock()
	if first {
		c.spawn(func() {
			if c.sleep(c.ctx, lossReportDelay) {
				c.sendLossReport(c.ctx)
			}
		})
	}
}

// sendLossReport sends what reportLoss has gathered. An earlier master refuses it; the mount's log has the files, too.
func (c *Client) sendLossReport(ctx context.Context) {
	r := &c.lossReport
	r.mu.Lock()
	files := r.files
	r.files = nil
	r.mu.Unlock()
	for part := range slices.Chunk(files, wire.MaxLostWrites) {
		args, _ := json.Marshal(wire.LostWritesArgs{Inos: part}) // numbers
		if c.ses.Do(ctx, &wire.Admin{What: wire.AskLostWrites, Args: args}, &wire.AdminReply{}, nil) != nil {
			return
		}
	}
}

package client

import (
	"context"
	"path"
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
	names []givenName // that wait for the session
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
		c.tellLosses(ctx, wire.LostWritesArgs{Inos: part})
	}
}

func (c *Client) tellLosses(ctx context.Context, lost wire.LostWritesArgs) {
	args, _ := json.Marshal(lost) // numbers and names
	_ = c.ses.Do(ctx, &wire.Admin{What: wire.AskLostWrites, Args: args}, &wire.AdminReply{}, nil)
}

// loseChanges notes changes of an earlier mount that will not be made, unless that mount had made them.
func (c *Client) loseChanges(changes []wire.Message) {
	r := &c.lossReport
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = append(r.names, namesGiven(changes)...)
}

// reportLostNames names the files of loseChanges in the log, and to the master. It waits for the session.
func (c *Client) reportLostNames() {
	r := &c.lossReport
	r.mu.Lock()
	given := r.names
	r.names = nil
	r.mu.Unlock()
	dirs := map[inode.Ino]string{}
	var names []wire.LostName
	for _, lost := range given {
		if now, err := c.Lookup(c.ctx, lost.Dir, lost.Name); err == nil && now.Attr.Ino == lost.ino {
			continue
		}
		names = append(names, lost.LostName)
		if _, known := dirs[lost.Dir]; !known {
			n := c.table.get(lost.Dir)
			dirs[lost.Dir], _ = n.path(c.ctx) // it may be lost itself
			n.unpin()
		}
		c.log.Error("a file that an earlier mount had made or renamed may be lost",
			"path", path.Join(dirs[lost.Dir], lost.Name), "directory", uint64(lost.Dir))
	}
	for part := range slices.Chunk(names, wire.MaxLostWrites) {
		c.tellLosses(c.ctx, wire.LostWritesArgs{Names: part})
	}
}

package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/backlog"
	"github.com/varvefs/varve/status"
)

// Another mount that opens a file, and a snapshot, wait for what is dirty here. So beside the limit of its memory the
// write buffer has a bound by the rate of the line, at which large writes wait.

const (
	// smallWrites is how much a file may have in the buffer whatever the line is doing.
	smallWrites = 64 << 10
	// codedBytes is how much of a file that the mount codes does not count: a stripe leaves when its chunk is full.
	codedBytes = chunk.Size + 4*blockSize
	// A line that is not known to be slow may be down, which the whole buffer bridges: after a writer has waited so
	// many ticks with nothing in flight, or so many without an answer. The latter hold for an idle slow line, too.
	idleTicks   = int(time.Second / tick)
	silentTicks = int(15 * time.Second / tick)
)

// pacing is the part of the budget that follows the line. It is guarded by budget.mu.
type pacing struct {
	gauge    backlog.Gauge
	coded    int64 // of used, what does not count
	admitted int64 // bytes of writes that have passed, and may not be in the buffer yet
	window   int64 // the bound under a limit of the credential; 0: it has none
	down     bool  // until the next answer
	answers  uint64
}

// uncounted is what the file has of pacing.coded. budget.mu is held.
func (m *fileMemory) uncounted() int64 {
	if !m.coded {
		return 0
	}
	return min(m.used, codedBytes)
}

// setCoded notes whether the mount may code the file's chunks. The node's mu is held.
func (m *fileMemory) setCoded(coded bool) {
	if coded == m.coded {
		return
	}
	b := m.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.coded -= m.uncounted()
	m.coded = coded
	b.coded += m.uncounted()
	b.admit()
}

// overBound says whether more is dirty than the line carries in a few seconds. mu is held.
func (b *budget) overBound() bool {
	dirty := b.used + b.admitted - b.retained - min(b.coded, b.codedMost())
	return !b.down && (dirty >= b.gauge.Bound() || b.window > 0 && dirty >= b.window)
}

// backedUp is overBound for a caller without mu.
func (b *budget) backedUp() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.overBound()
}

// carries says whether the line has room for a write. While answers are prompt it is some disks that are behind, and
// files on the others keep their share. mu is held.
func (b *budget) carries(m *fileMemory, size int64) bool {
	return !b.overBound() || m.coded && m.used < codedBytes && b.coded < b.codedMost() ||
		b.window == 0 && (m.used+size <= smallWrites || b.gauge.Prompt() && m.used < b.gauge.Bound()/(b.streams+1))
}

// pace returns when the line has room for a write, which paced must follow. The caller holds no lock and no use of a
// capability. hurry, unless nil, is asked at each tick of the wait, without a lock, and ends the wait if it says so.
func (m *fileMemory) pace(ctx context.Context, size int64, hurry func() bool) error {
	b := m.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.carries(m, size) {
		if err := m.awaitLine(ctx, size, hurry); err != nil {
			return err
		}
	}
	b.admitted += size
	return nil
}

// awaitLine is pace for a write that has to wait. budget.mu is held before and after.
func (m *fileMemory) awaitLine(ctx context.Context, size int64, hurry func() bool) (err error) {
	b := m.budget
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for idle, silent, answers := 0, 0, b.answers; err == nil && !b.carries(m, size); {
		if b.gauge.Idle() {
			b.press() // what is dirty waits for its age, or for a sync
		}
		free, ticks := b.freed(), 0
		b.mu.Unlock()
		Waits(ctx)
		select {
		case <-free:
		case <-ticker.C:
			ticks = 1
		case <-ctx.Done():
			err = caller.Error(ctx)
		case <-b.over:
			err = status.Errorf(status.Closed, "the client is closed")
		}
		hurried := ticks > 0 && hurry != nil && hurry()
		if b.mu.Lock(); hurried {
			return nil
		}
		if silent += ticks; b.gauge.Idle() {
			idle += ticks
		}
		if answers != b.answers {
			idle, silent, answers = 0, 0, b.answers
		}
		b.down = b.down || idle >= silentTicks || !b.gauge.Slow() && (idle >= idleTicks || silent >= silentTicks)
	}
	return err
}

// paced ends a write that pace has admitted.
func (m *fileMemory) paced(size int64) {
	b := m.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.admitted -= size; !b.overBound() {
		b.admit()
	}
}

// sent notes that a write leaves for a chunkserver. answered must follow.
func (b *budget) sent(now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gauge.Sent(now)
}

// answered notes the answer to a write that had left at sent. Its bytes count as they do in the buffer.
func (b *budget) answered(now, sent int64, bytes int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.gauge.Failed()
		return
	}
	b.gauge.Accepted(now, sent, max(int64(bytes), smallestBuffer)+bufferCost)
	b.down = false
	b.answers++
	b.admit()
}

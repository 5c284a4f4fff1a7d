package client

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client/internal/backlog"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/latency"
)

// fillLine makes the client's line look slow and full for the rest of the test, so that large writes wait.
func fillLine(t *testing.T, c *Client) {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gauge = backlog.Gauge{}
	b.gauge.Sent(0)
	b.gauge.Sent(0)
	b.gauge.Accepted(1e9, 0, 1)
	b.admitted += 1 << 40
	t.Cleanup(func() { b.answered(0, 0, 0, syscall.EIO); (&fileMemory{budget: b}).paced(1 << 40) })
}

// fakeSyscall never ends. whole: it has only one part.
type fakeSyscall struct{ whole bool }

func (s fakeSyscall) Whole() bool { return s.whole }

func (fakeSyscall) Watch() (<-chan struct{}, func() bool) { return nil, func() bool { return false } }

// pacedAppend has a client whose append to a new file waits for the line, and another client.
func pacedAppend(t *testing.T, call Syscall) (f *File, looker *Client) {
	c := startCluster(t, 2, false)
	writer, done := c.connect(func(cfg *Config) { cfg.Intents = "" }), make(chan error, 1)
	f = create(t, writer, "upload")
	t.Cleanup(func() { noError(t, <-done); _ = f.Close() })
	fillLine(t, writer)
	go func() {
		_, err := f.WriteAt(bg, make([]byte, blockSize), 0, WriteFlags{PartOf: call})
		writer.EndAppend(f.Ino())
		done <- err
	}()
	eventually(t, "the write waits", func() bool { return f.memory.waiting.Load() > 0 })
	return f, c.connect(nil)
}

func TestListingPassesAWriteThatWaitsForTheLine(t *testing.T) {
	f, looker := pacedAppend(t, fakeSyscall{})
	a, listed := listAttrs(t, looker, looker.Root())["upload"]
	if !listed || a.Size != 0 || f.memory.waiting.Load() == 0 || !holds(f.n, inode.W) {
		t.Errorf("listed: %v, with %d bytes; or the writer has lost W, or has gone on", listed, a.Size)
	}
}

// sizeUnderR returns the size of a file after its writer has answered a revocation.
func sizeUnderR(t *testing.T, c *Client, ino inode.Ino) uint64 {
	n := c.table.get(ino)
	defer n.unpin()
	noError(t, n.enter(bg, inode.R))
	defer n.mu.Unlock()
	n.leave(inode.R)
	return n.attr.Size
}

// toldWhole is a call with one part, which notes that it was asked.
type toldWhole struct {
	fakeSyscall
	asked chan struct{}
}

func (s toldWhole) Whole() bool {
	select {
	case s.asked <- struct{}{}:
	default:
	}
	return true
}

func TestRevocationPassesACallThatWaitsForTheLine(t *testing.T) {
	call := toldWhole{asked: make(chan struct{}, 1)}
	f, looker := pacedAppend(t, call)
	if size := sizeUnderR(t, looker, f.Ino()); size != 0 || len(call.asked) == 0 || f.memory.waiting.Load() == 0 {
		t.Errorf("%d bytes; the write has gone on, or the revocation has waited until its limit", size)
	}
}

func TestRevocationHurriesTheRestOfAnAppend(t *testing.T) {
	f, looker := pacedAppend(t, fakeSyscall{})
	if size := sizeUnderR(t, looker, f.Ino()); size != blockSize {
		t.Errorf("the revocation has come between the parts of an append: %d bytes", size)
	}
}

func TestStatPassesACloseThatWaitsForTheLine(t *testing.T) {
	_, looker, f := besideWriter(t)
	n, closed := f.n, make(chan error, 1)
	var w *writeback.Chunk
	eventually(t, "the chunk is held back", func() bool {
		write(t, f, []byte("first\n"), 0)
		n.mu.Lock()
		defer n.mu.Unlock()
		if w = n.data.Chunk(0); w == nil || !n.data.Free(0) {
			return false
		}
		w.Occupy()
		return true
	})
	write(t, f, []byte("second\n"), 6)
	go func() { closed <- f.Flush(bg) }()
	eventually(t, "close(2) waits", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return !n.unflushed()
	})
	ctx, cancel := context.WithTimeout(bg, latency.Bound(10*time.Second))
	defer cancel()
	if got, err := looker.GetAttr(ctx, f.Ino()); err != nil || got.Attr.Size != 13 || len(closed) > 0 {
		t.Errorf("%d bytes, %v; close(2) has returned: %v", got.Attr.Size, err, len(closed) > 0)
	}
	n.mu.Lock()
	w.Leave()
	n.mu.Unlock()
	noError(t, <-closed)
}

package client

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// The master answers by the modes of the directories above an inode, too.
func TestToolWaitsForAsyncOperations(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	top := alone(t, c, "top")
	inner := mkdir(t, c, top, "inner")
	// A round decides if the change is open before the question, and the question has not given up on it.
	mode, decided := uint32(0), 0
	eventually(t, "20 questions have followed an async operation", func() bool {
		mode = (mode + 1) % 0o100
		_, err := c.SetAttr(bg, top, wire.SetAttr{Valid: wire.SetMode, Mode: 0o700 + mode})
		noError(t, err)
		_, before := c.async.progress()
		asked := c.now()
		_, err = c.Ask(bg, inner, wire.AskPaths, fmt.Appendf(nil, `{"ino":%d}`, inner))
		noError(t, err)
		if _, open := c.async.progress(); open > 0 && c.now()-asked < int64(tellPatience) {
			t.Fatalf("the question has overtaken %d operations", open)
		} else if before > 0 && open == 0 {
			decided++
		}
		return decided == 20
	})
}

// 'varve trash restore' right after rm must find the file, however long a failover between the two takes.
func TestTrashQuestionStaysBehindRemovalInAnOutage(t *testing.T) {
	t.Parallel()
	cl := newLeased(t, 1, false, nil, time.Hour)
	c := cl.connect(nil)
	ctx, stop := context.WithTimeout(bg, latency.Hang)
	defer stop()
	_, err := c.SetAttr(ctx, inode.Root, wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	noError(t, err)
	top := alone(t, c, "top")
	_, err = c.Make(ctx, wire.Make{Parent: top, Name: "gone", What: inode.FIFO, Mode: 0o600})
	noError(t, err, c.async.drain(ctx))
	cl.StopMaster()
	noError(t, c.Remove(ctx, top, "gone", false))
	answer := make(chan string, 1)
	go func() {
		list, err := c.Ask(ctx, inode.Root, wire.AskTrashList, fmt.Appendf(nil, `{"ino":%d}`, inode.Root))
		answer <- fmt.Sprint(string(list), err)
	}()
	time.Sleep(tellPatience + time.Second)
	if waiting := c.ses.Waiting(); waiting > 1 {
		t.Errorf("%d requests wait for the next leader, and not the removal alone", waiting)
	}
	cl.StartMaster()
	if got := <-answer; !strings.Contains(got, "gone") {
		t.Errorf("the trash has %s", got)
	}
}

// A tool, or a write that needs the room of a removed file, must not reach the next leader together with the change.
func TestOutageUsesUpNoPatience(t *testing.T) {
	t.Parallel()
	cl := newLeased(t, 1, false, nil, time.Hour)
	c := cl.connect(nil)
	ctx, stop := context.WithTimeout(bg, latency.Hang)
	defer stop()
	top := alone(t, c, "top")
	noError(t, c.async.drain(ctx))
	cl.StopMaster()
	defer holdChange(c, top)()
	told := make(chan error, 1)
	go func() { told <- c.tellAsync(ctx) }()
	time.Sleep(tellPatience + time.Second)
	back := c.now()
	cl.StartMaster()
	noError(t, <-told) // the change may wait for a mount that waits for the caller
	if waited := time.Duration(c.now() - back); waited < tellPatience {
		t.Errorf("the next leader had %v for the change", waited)
	}
}

func TestLaterChangesDoNotCountForAnOpenOne(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	ctx, stop := context.WithTimeout(bg, latency.Hang)
	defer stop()
	top := alone(t, c, "top")
	noError(t, c.async.drain(ctx))
	defer holdChange(c, top)()
	began, told := c.now(), make(chan error, 1)
	go func() { told <- c.tellAsync(ctx) }()
	before, _ := c.async.progress()
	for i := 0; len(told) == 0; i++ {
		mkdir(t, c, top, fmt.Sprint(i))
		time.Sleep(20 * time.Millisecond)
	}
	noError(t, <-told)
	noError(t, ctx.Err())
	after, open := c.async.progress()
	if waited := time.Duration(c.now() - began); waited < tellPatience || after+open == before+1 {
		t.Errorf("it has waited for %v, while %d later changes ended", waited, after-before)
	}
}

// A new leader that waits for a missing mount holds changes back, and answers questions.
func TestToolStaysBehindChangeInGracePeriod(t *testing.T) {
	t.Parallel()
	cl := newLeased(t, 1, false, nil, time.Hour)
	p := startProxy(t, cl.ClientAddr)
	c := cl.connect(nil)
	ctx, stop := context.WithTimeout(bg, latency.Hang)
	defer stop()
	top := alone(t, c, "top")
	middle := mkdir(t, c, top, "old")
	inner := mkdir(t, c, middle, "inner")
	noError(t, c.async.drain(ctx))
	cl.connect(func(c *Config) { c.Masters = []string{p.ln.Addr().String()} }) // so new that it may hold anything
	p.part(true)
	defer p.heal()
	cl.StopMaster()
	noError(t, c.Rename(ctx, top, "old", top, "new", 0))
	opens := c.ses.Opens()
	cl.StartMaster()
	answer := make(chan string, 1)
	go func() {
		paths, err := c.Ask(ctx, inner, wire.AskPaths, fmt.Appendf(nil, `{"ino":%d}`, inner))
		answer <- fmt.Sprint(string(paths), err)
	}()
	eventually(t, "the mount has reached the new leader", func() bool { return c.ses.Opens() > opens })
	time.Sleep(2*tellPatience + time.Second)
	if _, open := c.async.progress(); open == 0 {
		t.Error("the rename has not waited for the missing mount")
	}
	p.heal()
	if got := <-answer; !strings.Contains(got, "new/inner") {
		t.Errorf("the paths are %s", got)
	}
}

// holdChange puts a change in flight that no master gets. Nothing else may be in line.
func holdChange(c *Client, dir inode.Ino) (answer func()) {
	a := &nameproto.Change{Install: func(fileproto.Call, error) {}}
	a.Req = &wire.SetAttr{Ino: dir}
	c.async.mu.Lock()
	defer c.async.mu.Unlock()
	c.async.queue.Add(a)
	c.async.queue.Next()
	c.async.queue.Next() // it has left
	return func() { c.async.finish(a, nil, nil) }
}

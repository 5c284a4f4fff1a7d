package client

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/latency"
	"github.com/varvefs/varve/wire"
)

// The master answers by the modes of the directories above an inode, too.
func TestToolWaitsForAsyncOperations(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	top := alone(t, c, "top")
	inner := mkdir(t, c, top, "inner")
	for mode := range uint32(20) {
		_, err := c.SetAttr(bg, top, wire.SetAttr{Valid: wire.SetMode, Mode: 0o700 + mode})
		noError(t, err)
		asked := c.now()
		_, err = c.Ask(bg, inner, wire.AskPaths, fmt.Appendf(nil, `{"ino":%d}`, inner))
		noError(t, err)
		if _, open := c.early.progress(); open > 0 && c.now()-asked < int64(tellPatience) {
			t.Fatalf("the question has overtaken %d operations", open)
		}
	}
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
	noError(t, err, c.early.drain(ctx))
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

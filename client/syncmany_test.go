package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestSyncAll(t *testing.T) {
	a := startCluster(t, 2, false).lazy()
	d := alone(t, a, "d")
	ctx, stop := context.WithCancel(bg)
	var writer sync.WaitGroup
	defer func() { stop(); writer.Wait() }()
	log := fresh(t, a, d, "log")
	writer.Go(func() {
		for i := 0; a.sleep(ctx, 100*time.Microsecond); i++ {
			_, _ = log.WriteAt(ctx, []byte("line\n"), 0, WriteFlags{Append: true})
			_, _ = a.Make(ctx, wire.Make{Parent: d, Name: fmt.Sprint("pipe", i), What: inode.FIFO})
		}
	})
	for i := range 3 {
		name := fmt.Sprint(i)
		_, err := fresh(t, a, d, "tmp"+name).SetAttr(bg, wire.SetAttr{Valid: wire.SetMode, Mode: 0o444})
		logged, _ := log.KnownSize()
		succeed(t, err, a.Rename(bg, d, "tmp"+name, d, name, 0), a.SyncAll(bg, new(SyncCursor)))
		if got := atMaster(t, a, d, name).Attr; got.Size != uint64(len(freshBytes)) || got.Mode != 0o444 {
			t.Errorf("the master has %+v", got)
		}
		if got := atMaster(t, a, d, "log").Attr.Size; got < uint64(logged) {
			t.Errorf("the master has %d bytes of the log's %d", got, logged)
		}
	}
}

func TestSyncAllReportsLosses(t *testing.T) {
	a := startCluster(t, 1, false).lazy()
	var first, second SyncCursor
	f := fresh(t, a, a.Root(), "f")
	f.Fail(status.IO)
	for _, cursor := range []*SyncCursor{&first, &second} {
		if err := a.SyncAll(bg, cursor); !errors.Is(err, ErrWritesLost) {
			t.Errorf("after a loss: %v", err)
		}
		succeed(t, a.SyncAll(bg, cursor))
	}
	for range 2 {
		if f.FlushDurable(bg) == nil || f.Sync(bg, false) == nil {
			t.Error("the error of fsync was used up")
		}
		succeed(t, a.SyncAll(bg, &first))
		f.Fail(status.IO)
	}
}

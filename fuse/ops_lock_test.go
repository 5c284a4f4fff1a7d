package fuse

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/varvefs/varve/fuse/internal/cache"
)

// A signal or a reload ends the context of a SETLKW, as which flock(LOCK_UN) comes. The lock is given up all the same,
// so the mapped pages must have been written.
func TestInterruptedUnlockWaitsForMappedPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fileSystem{inodes: cache.NewInvalidator().Inodes}
		write := f.inodes.Open(2).BeginWrite(cache.Span{End: cache.PageSize}, true)
		ctx, interrupt := context.WithCancel(t.Context())
		interrupt()
		returned := make(chan struct{})
		go func() {
			f.writeOwnStores(ctx, &handle{open: f.inodes.Get(2)}, 0)
			close(returned)
		}()
		synctest.Wait()
		select {
		case <-returned:
			t.Error("the lock is given up while a WRITE of mapped pages is in work")
		default:
		}
		write.CarriedOut()
		<-returned
	})
}

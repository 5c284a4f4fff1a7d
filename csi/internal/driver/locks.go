package driver

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/varvefs/varve/csi/internal/volume"
)

// locks has a lock for each volume and snapshot.
type locks struct {
	held sync.Map // ID -> a channel that is closed at the release
}

// with runs f under the locks of those names that are not empty.
func (l *locks) with(ctx context.Context, f func() error, names ...string) error {
	var ids []string
	for _, name := range names {
		if name != "" {
			ids = append(ids, volume.ID(name))
		}
	}
	slices.Sort(ids)
	released := make(chan struct{})
	defer close(released)
	for _, id := range slices.Compact(ids) {
		for other, busy := l.held.LoadOrStore(id, released); busy; other, busy = l.held.LoadOrStore(id, released) {
			select {
			case <-other.(chan struct{}):
			case <-ctx.Done():
				return grpcstatus.Errorf(codes.Aborted, "an earlier call for %s is still at work", id)
			}
		}
		defer l.held.Delete(id)
	}
	return f()
}

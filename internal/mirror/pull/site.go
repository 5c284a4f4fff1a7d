// Package pull keeps the mirrors of a cluster up to date: it plugs a sender at the source into a receiver here.
// 'varve mirror' calls it.
//
//	plan.go     what a round sends, and what the source keeps
//	round.go    one round
//	source.go   the snapshots at the source
//	service.go  rounds and verifications of all mirrors, when they are due
//	heal.go     fetching the chunks that a site has lost
//	verify.go
//
// Each round finds out from the two masters what is to be done, so the process may be killed at any time. There is no
// lock.
package pull

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/wire"
)

// Site is the cluster that has the mirrors.
type Site struct {
	Client *client.Client // with the cluster key
	// Tool connects as a tool, which alone may release the administrator's holds.
	Tool func(context.Context) (*admin.Client, error)
	// Remote is for the clients of sources, without keys and masters.
	Remote client.Config
}

// Cleanup returns a context for the last steps of work that may have been interrupted.
func Cleanup(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
}

// Disconnect closes a client. Nothing depends on what it has not written.
func Disconnect(c *client.Client) {
	ctx, cancel := Cleanup(context.Background())
	defer cancel()
	_ = c.Close(ctx)
}

// Hold sets or releases a hold of the administrator.
func (s *Site) Hold(ctx context.Context, dir inode.Ino, args wire.SnapHoldArgs) error {
	tool, err := s.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	args.Hold.Admin = true
	return tool.Target(dir).HoldSnap(ctx, args)
}

// keepTime is how long the hold of a command outlasts a process that is killed.
const keepTime = 3 * time.Hour

// Keep holds a snapshot until release is called. The name of the hold is prefix and a random number. A Site without a
// Tool holds it as its credential may.
func (s *Site) Keep(ctx context.Context, dir inode.Ino, snap *wire.SnapInfo, prefix string) (release func(), err error) {
	name := fmt.Sprintf("%s%08x", prefix, rand.Uint32())
	set := func(ctx context.Context, release bool) error {
		args := wire.SnapHoldArgs{ID: snap.ID, Hold: wire.SnapHold{Name: name, Until: s.Client.Now().Add(keepTime).UnixNano()}, Release: release}
		if s.Tool != nil {
			return s.Hold(ctx, dir, args)
		}
		_, err := mirror.Ask[wire.SnapRoot](ctx, mirror.Dir{Client: s.Client, Ino: dir}, wire.AskSnapHold, &args)
		return err
	}
	if err := set(ctx, false); err != nil {
		return nil, err
	}
	stop := repeat(ctx, keepTime/4, func(ctx context.Context) { _ = set(ctx, false) }) // there are two more tries
	return func() {
		stop()
		ctx, cancel := Cleanup(ctx)
		defer cancel()
		_ = set(ctx, true) // else it expires
	}, nil
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// repeat calls f after each interval, until stop has returned.
func repeat(ctx context.Context, interval time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for sleep(ctx, interval) {
			f(ctx)
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }

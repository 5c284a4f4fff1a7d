package main

import (
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/conf"
)

// The pauses of a chunkserver without a disk double from the first to the longest.
const (
	firstDiskPause   = time.Second
	longestDiskPause = time.Minute
)

// awaitDisks calls run, and with chunkd.await-disks again for as long as no disk can be used: after a pause or a
// reload, with the settings read anew. A service manager would restart the process every second instead. The unit is
// active meanwhile, so that the boot goes on and the operator can reload it.
func awaitDisks(
	ctx context.Context, load func() (*conf.File, error), reloads <-chan daemon.Reload, run func(*conf.File) error,
) error {
	f, err := load()
	if err = refuseUnlessDiskless(err); err == nil {
		err = run(f)
	}
	for pause := firstDiskPause; lacksDisks(err) && f.Chunkd.AwaitDisks; pause = min(2*pause, longestDiskPause) {
		log := daemon.Logger(f.Cluster.Log)
		log.Error("the chunkserver waits for a disk; if it is retired: systemctl disable --now varve-chunkd",
			"err", err, "next try in", pause)
		daemon.ShowWaiting("waits for a disk: " + err.Error())
		answer := daemon.Reload(func(error) {})
		select {
		case <-ctx.Done():
			return nil
		case answer = <-reloads:
		case <-time.After(pause):
		}
		next, bad := load()
		if bad == nil {
			bad = keepsDisks(f, next)
		}
		if bad == nil {
			_, bad = setUpChunkd(next)
		}
		if lacksDisks(bad) {
			answer(bad)
			continue
		}
		if finishReload(answer, bad, log); bad == nil {
			f, err = next, run(next)
		}
	}
	return err
}

func lacksDisks(err error) bool {
	return errors.Is(err, chunkd.ErrNoDisk) || errors.Is(err, conf.ErrNoDirs)
}

// refuseUnlessDiskless is daemon.Refuse for a chunkserver, which can wait for a disk to be named.
func refuseUnlessDiskless(err error) error {
	if lacksDisks(err) {
		return err
	}
	return daemon.Refuse(err)
}

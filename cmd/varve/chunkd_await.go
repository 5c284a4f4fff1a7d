package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
)

// The pauses of a chunkserver without a disk double from the first to the longest.
const (
	firstDiskPause   = time.Second
	longestDiskPause = time.Minute
)

// awaitDisks calls run, and with chunkd.await-disks again for as long as no disk can be used: after a pause or a
// hangup, with the settings read anew. A service manager would restart the process every second instead.
func awaitDisks(
	ctx context.Context, load func() (*conf.File, error), hangups <-chan os.Signal, run func(*conf.File) error,
) error {
	f, err := load()
	if err == nil {
		err = run(f)
	}
	for pause := firstDiskPause; lacksDisks(err) && f.Chunkd.AwaitDisks; pause = min(2*pause, longestDiskPause) {
		log := output.Logger(f.Cluster.Log)
		log.Error("the chunkserver waits for a disk; if it is retired: systemctl disable --now varve-chunkd",
			"err", err, "next try in", pause)
		select {
		case <-ctx.Done():
			return nil
		case <-hangups:
		case <-time.After(pause):
		}
		next, bad := load()
		if bad == nil {
			bad = keepsDisks(f, next)
		}
		if bad == nil {
			f, err = next, run(next)
		} else if !lacksDisks(bad) {
			log.Error("reload failed, all stays as it was", "err", bad)
		}
	}
	return err
}

func lacksDisks(err error) bool {
	return errors.Is(err, chunkd.ErrNoDisk) || errors.Is(err, conf.ErrNoDirs)
}

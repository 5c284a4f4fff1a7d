package systems

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Start starts a master and three chunkservers, each with a disk in dir/disks, and returns when all disks serve. The
// caller's launch starts a daemon, and its readyDisks calls that of s in the cluster's network.
func Start(ctx context.Context, s System, dir string, launch func(*exec.Cmd) error, readyDisks func() (int, error)) error {
	const chunkservers = 3
	master, err := s.Master()
	if err == nil {
		err = launch(master)
	}
	if err == nil { // a chunkserver of MooseFS that finds no master tries again only seconds later
		err = AwaitDisks(ctx, time.Minute, 0, readyDisks)
	}
	for n := 0; n < chunkservers && err == nil; n++ {
		disk := fmt.Sprint(dir, "/disks/", n)
		server, failed := s.Chunkserver(n, []string{disk})
		if err = errors.Join(failed, os.MkdirAll(disk, 0o755)); err == nil {
			err = launch(server)
		}
	}
	if err != nil {
		return err
	}
	return AwaitDisks(ctx, time.Minute, chunkservers, readyDisks)
}

// AwaitDisks waits until exactly so many disks serve.
func AwaitDisks(ctx context.Context, patience time.Duration, want int, readyDisks func() (int, error)) error {
	return Await(ctx, patience, fmt.Sprintf("%d disks serve", want), func() (bool, error) {
		n, err := readyDisks()
		if err == nil && n != want {
			err = fmt.Errorf("%d do", n)
		}
		return true, err
	})
}

// Await asks until the answer is yes, without an error.
func Await(ctx context.Context, patience time.Duration, what string, holds func() (bool, error)) error {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		ok, err := holds()
		if ok && err == nil {
			return nil
		}
		if time.Since(began) > patience {
			return errors.Join(fmt.Errorf("waited %v until %s", patience, what), err)
		}
	}
	return ctx.Err()
}

// Evict drops the chunks of a cluster that Start has made in dir from the page cache. Programs stay in it.
func Evict(dir string) error {
	unix.Sync()
	return filepath.WalkDir(dir+"/disks", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // the chunkserver has just removed it
			return nil
		} else if err != nil {
			return err
		}
		return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// These rows measure data that several hosts read. A new mount stands for another host; the servers keep their memory.

const (
	herdHosts  = 8
	herdPause  = 250 * time.Millisecond // between their starts
	samples    = 4000
	sampleSize = 100_000
	loaders    = 4
)

func (b *bench) remount() error {
	if err := unix.Unmount(b.mnt, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", b.mnt, err)
	}
	return b.mount(b.mnt)
}

// parallel runs n calls at once.
func parallel(n int, do func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (b *bench) herdDir(i int) string { return fmt.Sprintf("%s/herd%d", b.Dir, i) }

func (b *bench) mountHerd() error {
	return parallel(herdHosts, func(i int) error { return errors.Join(os.Mkdir(b.herdDir(i), 0o755), b.mount(b.herdDir(i))) })
}

func (b *bench) unmountHerd() error {
	return parallel(herdHosts, func(i int) error { return unix.Unmount(b.herdDir(i), 0) })
}

func (b *bench) readHerd() (megabytes float64, err error) {
	return float64(b.streamBytes(herdHosts*oneLength)) / 1e6, parallel(herdHosts, func(i int) error {
		time.Sleep(time.Duration(i) * b.stretched(herdPause))
		return discard("sh", "-c", `cat "$0" >/dev/null`, b.herdDir(i)+"/one")
	})
}

// eachSample has the loaders go through the samples in a new order.
func (b *bench) eachSample(do func(path string) error) error {
	order := rand.Perm(samples)
	return parallel(loaders, func(i int) (err error) {
		for ; i < samples && err == nil; i += loaders {
			err = do(fmt.Sprintf("%s/samples/%d", b.mnt, order[i]))
		}
		return err
	})
}

func (b *bench) epoch() (files float64, err error) {
	return samples, b.eachSample(func(path string) error { _, err := os.ReadFile(path); return err })
}

// twoEpochs writes the samples, and has two hosts read them.
func (b *bench) twoEpochs() error {
	sample := bytes.Repeat([]byte{1}, sampleSize)
	write := func(path string) error { return os.WriteFile(path, sample, 0o644) }
	err := errors.Join(os.Mkdir(b.mnt+"/samples", 0o755), b.eachSample(write), b.remountCold())
	for i := 0; i < 2 && err == nil; i++ {
		if _, err = b.epoch(); err == nil {
			err = b.remount()
		}
	}
	return err
}

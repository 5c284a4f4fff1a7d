package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/buffer"
)

// These rows measure how long one mount waits for disks that another keeps busy. Times are those of disks at full speed.

const (
	eightFiles   = "--name=eight --numjobs=8 --direct=1 "
	eightWriters = "--name=more --numjobs=8 --size=1g --bs=1m --rw=write --create_on_open=1"
	leadTime     = 3 * time.Second  // in which the first mount fills the queues
	readTime     = 10 * time.Second // of the second
	readPause    = 10 * time.Millisecond
)

// beside starts a job of fio that lasts a little longer than smallReads.
func beside(args string) func(*bench) error {
	return func(b *bench) error {
		b.writers = make(chan error, 1)
		timed := fmt.Sprintf("%s --time_based --runtime=%.0f", args, (leadTime+b.stretched(readTime)).Seconds()+1)
		go func() { _, err := b.fio(timed); b.writers <- err }()
		time.Sleep(leadTime)
		return nil
	}
}

func (b *bench) stretched(d time.Duration) time.Duration {
	return time.Duration(b.Options.Slow * float64(d))
}

// smallReads reads 4 KiB after 4 KiB through a second mount, anywhere in the eight files, and notes how long each takes.
func smallReads(b *bench) (_ float64, err error) {
	dir := filepath.Join(b.Dir, "second")
	if err := b.mount(dir); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Unmount(dir, 0)) }()
	var files [8]*os.File
	for i := range files {
		if files[i], err = os.OpenFile(fmt.Sprintf("%s/eight.%d.0", dir, i), os.O_RDONLY|unix.O_DIRECT, 0); err != nil {
			return 0, err
		}
		defer files[i].Close()
	}
	page := buffer.Get(4096)
	defer buffer.Put(page)
	b.waits = nil
	for end := time.Now().Add(b.stretched(readTime)); time.Now().Before(end); time.Sleep(b.stretched(rand.N(2 * readPause))) {
		began := time.Now()
		if _, err := files[rand.N(len(files))].ReadAt(page, rand.N(b.streamBytes(eightLength))&^4095); err != nil {
			return 0, err
		}
		b.waits = append(b.waits, time.Since(began))
	}
	slices.Sort(b.waits)
	return 0, nil
}

// secondStream writes through a second mount for half of readTime, syncs, and returns the megabytes.
func secondStream(b *bench) (megabytes float64, err error) {
	dir := filepath.Join(b.Dir, "second")
	if err := b.mount(dir); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Unmount(dir, 0)) }()
	f, err := os.Create(dir + "/stream")
	if err != nil {
		return 0, err
	}
	block := bytes.Repeat([]byte{1}, 1<<20)
	for end := time.Now().Add(b.stretched(readTime / 2)); err == nil && time.Now().Before(end); {
		_, err = f.Write(block)
		megabytes += float64(len(block)) / 1e6
	}
	return megabytes, errors.Join(err, f.Sync(), f.Close())
}

// wait is a quantile of the last smallReads, in milliseconds.
func (b *bench) wait(quantile float64) float64 {
	return b.waits[int(quantile*float64(len(b.waits)))].Seconds() * 1000 / b.Options.Slow
}

package ssd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
)

const (
	probeName   = "ssd-probe"
	probeWrites = 9 // the SSD passes if most of these writes are fast
)

// probe checks that the SSD completes synced writes quickly, and reads their bytes back correctly.
func (c *connection) probe() error {
	if err := c.remove(probeName); err != nil {
		return err
	}
	f, err := createUncleared(c.disk, probeName, probeWrites*engine.Align)
	if healthOf(err).State == checks.SSDFull { // perhaps with old logs, which their disks will replace
		return nil
	} else if err != nil {
		return err
	}
	if err := errors.Join(probeFile(f), f.Close()); err != nil {
		_ = c.remove(probeName) // err says more
		return err
	}
	return c.remove(probeName)
}

func probeFile(f engine.File) error {
	want, got := engine.Alloc(int(f.Size())), engine.Alloc(int(f.Size()))
	defer engine.Free(want)
	defer engine.Free(got)
	_, _ = rand.Read(want) // it never fails
	slow := 0
	for off := 0; off < len(want); off += engine.Align {
		began := time.Now()
		if err := engine.Do(f, engine.WriteSync, want[off:][:engine.Align], int64(off)); err != nil {
			return err
		}
		if took := time.Since(began); took >= wal.SlowWrite {
			if slow++; slow > probeWrites/2 {
				return fmt.Errorf("%w: a synced write takes %v", wal.ErrSlow, took.Round(wal.SlowWrite))
			}
		}
	}
	if err := f.ReadAt(got, 0); err != nil {
		return err
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%w: a probe reads back differently", ssdcache.ErrDamaged)
	}
	return nil
}

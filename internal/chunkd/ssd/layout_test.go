package ssd_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/chunkd/ssd/ssdtest"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/daemon/checks"
)

func TestSizes(t *testing.T) {
	for _, c := range []struct {
		capacity, size, index int64
		disks                 int
		logs, cache           int64
	}{
		{capacity: 1000 * mib, disks: 1, logs: 32 * mib, cache: 640 * mib},
		{capacity: 10 * gib, size: 8 * gib, disks: 1, logs: 32 * mib, cache: 8*gib - 160*mib},
		{capacity: 10 * gib, size: 8 * gib, disks: 12, logs: 384 * mib, cache: 8*gib - 512*mib},
		{capacity: 10 * gib, size: 8 * gib, disks: 36, logs: 36 * 28 * mib, cache: 7 * gib},
		{capacity: 10 * gib, index: gib/ssdcache.BytesPerMemory + 1, disks: 1, logs: 32 * mib, cache: gib},
		{capacity: 200 * mib, size: 800 * mib, disks: 1, logs: 32 * mib, cache: 120 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			path := ssdtest.At(ssdtest.NewDrive(c.capacity, false))
			path.Remember()
			s := start(t, ssd.Config{Location: path, Size: c.size, Index: c.index}, c.disks, engine.HDD)
			if s.makeLogs(); s.Logs.Stats().Size != c.logs || s.Cache.Stats().Size != uint64(c.cache) {
				t.Errorf("%+v: the logs have %+v, the cache %+v", c, s.Logs.Stats(), s.Cache.Stats())
			}
		})
	}
}

// TestDefaultSizeIsStable starts again and again, after crashes and clean stops.
func TestDefaultSizeIsStable(t *testing.T) {
	for _, capacity := range []int64{300 * mib, 1100 * mib, 20 * gib} {
		for _, whole := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				drive, sizes := ssdtest.NewDrive(capacity, whole), map[uint64]bool{}
				for _, clean := range []bool{false, false, true, true, false, true} {
					s := start(t, ssd.Config{Location: ssdtest.At(drive)}, 36, engine.HDD)
					sizes[s.Cache.Stats().Size] = true
					for _, l := range s.makeLogs() {
						l.Forget()
						must(t, l.Close(!clean))
					}
					must(t, s.Close(time.Hour))
				}
				if len(sizes) != 1 || sizes[0] || whole && drive.Zeroed() > 0 {
					t.Errorf("%d bytes, whole: %v: the cache had the sizes %v; %d bytes were zeroed", capacity, whole, sizes, drive.Zeroed())
				}
			})
		}
	}
}

// TestCacheFitsBetweenLogs has logs of other disks all over a device.
func TestCacheFitsBetweenLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(1002*mib, true)
		disk, err := drive.Open()
		must(t, err)
		for i := range 40 {
			f, err := disk.(engine.Contiguous).CreateUncleared(fmt.Sprint("wal-f", i), 25*mib)
			must(t, err)
			must(t, f.Close())
		}
		for i := range 40 {
			if i != 3 && i != 5 && i != 30 {
				must(t, disk.Remove(fmt.Sprint("wal-f", i)))
			}
		}
		must(t, disk.Close())
		s := start(t, ssd.Config{Location: ssdtest.At(drive), Size: 1000 * mib}, 12, engine.HDD)
		s.makeLogs()
		files, err := drive.Files()
		if s.is(checks.SSDOK, time.Minute); err != nil || len(files) != 3+12+1 || s.Cache.Stats().Size < 550*mib {
			t.Errorf("the cache has %+v, and the device %v, %v", s.Cache.Stats(), files, err)
		}
	})
}

// TestCacheMakesRoomForMoreLogs: a reload adds more disks than there is room for.
func TestCacheMakesRoomForMoreLogs(t *testing.T) {
	for _, whole := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, ssd.Config{Location: ssdtest.At(ssdtest.NewDrive(4002*mib, whole)), Size: 4000 * mib}, 1, engine.HDD)
			for i := range 19 {
				s.dirs = append(s.dirs, fmt.Sprint("/new", i))
			}
			s.Reload(s.dirs)
			for i := range s.dirs {
				_, _ = s.Logs.Create(uint64(i), 1, nil) // until one finds no room
			}
			s.is(checks.SSDFull, 0)
			s.is(checks.SSDOK, time.Second)
			if s.makeLogs(); s.Cache.Stats().Size < 3000*mib {
				t.Errorf("the cache has %+v", s.Cache.Stats())
			}
		})
	}
}

// fill makes a file on a drive.
func fill(t *testing.T, drive *ssdtest.Drive, name string, size int64) {
	f, err := drive.Medium.Create(name, size)
	must(t, err)
	must(t, f.Close())
}

func TestCacheLeavesRoomBesideForeignLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(400*mib, false)
		fill(t, drive, "wal-foreign", 60*mib)
		s := start(t, ssd.Config{Location: ssdtest.At(drive), Size: 400 * mib}, 4, engine.HDD)
		if s.makeLogs(); s.Cache.Stats().Size < 230*mib {
			t.Errorf("the cache has %+v", s.Cache.Stats())
		}
	})
}

// TestLogsDoNotWaitForRoom: the cache's file has the planned size, and logs of other disks have the rest.
func TestLogsDoNotWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(400*mib, false)
		fill(t, drive, "read-cache", 300*mib)
		fill(t, drive, "wal-foreign", 100*mib)
		s := start(t, ssd.Config{Location: ssdtest.At(drive), Size: 400 * mib}, 4, engine.HDD)
		s.makeLogs()
		s.is(checks.SSDOK, time.Minute)
	})
}

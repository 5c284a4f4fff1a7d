package abi

import (
	"math"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/wire"
)

func TestTimes(t *testing.T) {
	for _, ns := range []int64{0, 1, -1, 1e9, -1e9, -1e9 - 1, 1767225600e9 + 999999999} {
		sec, nsec := splitTime(ns)
		if nsec >= 1e9 || JoinTime(sec, nsec) != ns {
			t.Errorf("%d becomes %d and %d and back %d", ns, int64(sec), nsec, JoinTime(sec, nsec))
		}
	}
	if got := JoinTime(math.MaxInt64, 5); got <= 0 {
		t.Errorf("the far future becomes %d", got)
	}
	minusMost := int64(math.MinInt64)
	if got := JoinTime(uint64(minusMost), 5); got >= 0 {
		t.Errorf("the far past becomes %d", got)
	}
}

func TestDeviceNumbers(t *testing.T) {
	// As new_encode_dev makes them: minor 8+12 bits around a major of 12 bits.
	for _, d := range []struct{ dev, major, minor uint32 }{{0x0103, 1, 3}, {0x0801, 8, 1}, {0xabc00f12, 0xf, 0xabc12}} {
		if major, minor := decodeDev(d.dev); major != d.major || minor != d.minor {
			t.Errorf("%#x is %#x:%#x, want %#x:%#x", d.dev, major, minor, d.major, d.minor)
		}
	}
}

func TestRefuse(t *testing.T) {
	out := make([]byte, 64)
	if n := Refuse(out, 9, gofuse.EIO); n != 16 || out[0] != 16 || int8(out[4]) != -5 || out[8] != 9 {
		t.Errorf("an error is answered as %v", out[:n])
	}
}

func TestStatfs(t *testing.T) {
	for _, total := range []uint64{0, 1 << 30, 1 << 43, 100 << 50, math.MaxUint64} {
		r := wire.StatDirReply{}
		r.Total, r.Free, r.Avail, r.Inodes, r.FreeInodes = total, total/2, total/4, 2e9, math.MaxUint64
		var wide, narrow gofuse.StatfsOut
		if FillStatfs(&wide, &r, false); wide.Frsize != 4096 || wide.Blocks != total/4096 || wide.Ffree != 1<<32 {
			t.Errorf("%d bytes: %+v", total, wide)
		}
		FillStatfs(&narrow, &r, true)
		fits := narrow.Blocks|narrow.Bfree|narrow.Bavail|narrow.Files|narrow.Ffree|uint64(narrow.Frsize) <= math.MaxInt32
		exact := narrow.Blocks*uint64(narrow.Frsize) == total && narrow.Bavail*uint64(narrow.Frsize) == r.Avail
		if !fits || narrow.Files-narrow.Ffree != r.Inodes || !exact && total < 1<<61 {
			t.Errorf("%d bytes in 32 bits: %+v", total, narrow)
		}
	}
}

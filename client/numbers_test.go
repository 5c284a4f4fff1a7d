package client

import (
	"strconv"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/wire"
)

// TestNumbersLeaveRoom: reserved inode numbers count as files in the masters' memory. Where that is small, a mount whose
// programs are slower than the master must not gather most of it.
func TestNumbersLeaveRoom(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	cl := &cluster{servers.Start(t, servers.Options{
		Servers: 1, Goal: 1, Limit: 1 << 30, Backend: "posix", LocalMaster: true, LocalServers: true, Light: true, MemoryLimit: limit,
	}), t}
	cl.awaitRegistered()
	c := cl.connect(nil)
	d, held := mkdir(t, c, c.Root(), "d"), 0
	list(t, c, d)
	for i := range 30 {
		if _, err := c.Make(bg, wire.Make{Parent: d, Name: strconv.Itoa(i), What: inode.FIFO, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the master has answered", func() bool {
			c.async.mu.Lock()
			defer c.async.mu.Unlock()
			held = len(c.async.numbers.left)
			return !c.async.numbers.asking
		})
	}
	if room := int(limit / state.FileNeed); held == 0 || held > room/4 {
		t.Errorf("the mount holds %d numbers, in the room for %d files", held, room)
	}
}

// TestLotsFollowUse: lots of inode numbers grow while they are used up quickly, and are small again after a pause.
func TestLotsFollowUse(t *testing.T) {
	var v numbers
	now := int64(0)
	for i, step := range []struct {
		after int64
		want  int
	}{{0, lotLeast}, {1, 2 * lotLeast}, {lotLasts, 4 * lotLeast}, {1, lotMost}, {1, lotMost}, {lotLasts + 1, lotLeast}} {
		now += step.after
		if got := v.nextLot(now); got != step.want {
			t.Errorf("lot %d has %d numbers, want %d", i, got, step.want)
		}
	}
}

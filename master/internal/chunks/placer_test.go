package chunks

import (
	"testing"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestNoSpaceWhileRoomComesBack: beside a full chunkserver a writer waits for one that may have room, but not for ever.
func TestNoSpaceWhileRoomComesBack(t *testing.T) {
	c := newCluster(t, 2)
	want := func(when string, code status.Code) {
		t.Helper()
		wantCode(t, when, c.Placer.First(new(Placed), session, class.Of(2), &SmallFiles{}), code)
	}
	restart := func(s *fakeServer, d wire.Disk) {
		s.die()
		d.ID, d.Path = s.reg.Disks[0].ID, s.reg.Disks[0].Path
		s.reg.Disks = []wire.Disk{d}
		s.join()
	}
	full, other := wire.Disk{Total: 1 << 40}, c.server(2)
	restart(c.server(1), full)
	other.die()
	want("the other has just left", status.NoServers)
	c.leadAnew()
	want("the leader has just begun", status.NoServers)
	c.pass(serverWait)
	want("the other has been away for long", status.NoSpace)
	restart(other, wire.Disk{Failed: true, Opening: true})
	want("its disk is being opened", status.NoServers)
	restart(other, full)
	want("it is full, too", status.NoSpace)
	other.die()
	want("it has left full", status.NoSpace)
}

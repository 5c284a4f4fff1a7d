package chunkd

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

const noAnswer = -1

// dialLeader connects to a leader that has each charge wait so long, or with noAnswer does not answer. charges
// lists their bytes.
func dialLeader(t *testing.T, wait time.Duration) (conn *link.Conn, charges func() []uint64) {
	var mu sync.Mutex
	var list []uint64
	leader, err := link.Listen("127.0.0.1:0", link.Config{Key: testKey, Role: wire.RoleMaster, Log: testLog},
		link.Only(link.HandlerFunc(func(_ *link.Conn, r *link.Request) {
			defer r.Free()
			var c wire.Charge
			if err := r.Decode(&c); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			list = append(list, c.Bytes)
			if wait != noAnswer {
				r.Reply(&wire.ChargeReply{Wait: int64(wait), Servers: 1}, nil, nil)
			}
		}), wire.RoleChunkd))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = leader.Close() })
	cfg := link.Config{Key: testKey, Role: wire.RoleChunkd, Want: wire.RoleMaster, Log: testLog}
	if conn, err = link.Dial(bg, "tcp", leader.Addr().String(), cfg, nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn, func() []uint64 {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(list)
	}
}

// A stream that goes on to another server leaves no debt behind, however small.
func TestIdleServerPaysWhatItOwes(t *testing.T) {
	conn, charges := dialLeader(t, 0)
	a, served := new(account), make(chan struct{})
	a.reset(conn, 1, 1e9)
	a.holds(flow{}, 1000, heldRequest{resume: func() { close(served) }})
	<-served
	a.owe(flow{}, 500)
	eventually(t, "both requests are paid", func() bool { return slices.Equal(charges(), []uint64{1000, 500}) })
}

// A charge is made again for another leader. The same one gets an empty charge, by which it knows the new connection.
func TestLeaderIsChargedOnce(t *testing.T) {
	t.Run("answered", func(t *testing.T) { checkChargedOnce(t, time.Hour) })
	t.Run("answer lost", func(t *testing.T) { checkChargedOnce(t, noAnswer) })
}

func checkChargedOnce(t *testing.T, wait time.Duration) {
	conn, charges := dialLeader(t, wait)
	a := new(account)
	a.reset(conn, 1, 1)
	a.owe(flow{}, 1000)
	eventually(t, "the leader has the charge", func() bool { return len(charges()) > 0 })
	for _, step := range []struct{ epoch, bytes uint64 }{{1, 0}, {2, 1000}} {
		conn, charges := dialLeader(t, time.Hour)
		a.reset(conn, step.epoch, 1)
		eventually(t, "the new connection has a charge", func() bool { return len(charges()) > 0 })
		if got := charges(); !slices.Equal(got, []uint64{step.bytes}) {
			t.Errorf("the leader of epoch %d is charged %v, want %d", step.epoch, got, step.bytes)
		}
	}
}

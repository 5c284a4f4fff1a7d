package chunkd

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// takeCharges starts a leader that has each charge wait so long.
func takeCharges(t *testing.T, wait time.Duration) (paid *atomic.Uint64, dial func() *link.Conn) {
	paid = new(atomic.Uint64)
	leader, err := link.Listen("127.0.0.1:0", link.Config{Key: testKey, Role: wire.RoleMaster, Log: testLog},
		link.Only(link.HandlerFunc(func(_ *link.Conn, r *link.Request) {
			defer r.Free()
			var c wire.Charge
			if err := r.Decode(&c); err != nil {
				t.Error(err)
			}
			paid.Add(c.Bytes)
			r.Reply(&wire.ChargeReply{Wait: int64(wait), Servers: 1}, nil, nil)
		}), wire.RoleChunkd))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { leader.Close() })
	return paid, func() *link.Conn {
		cfg := link.Config{Key: testKey, Role: wire.RoleChunkd, Want: wire.RoleMaster, Log: testLog}
		conn, err := link.Dial(bg, "tcp", leader.Addr().String(), cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
}

// A stream that goes on to another server leaves no debt behind, however small.
func TestIdleServerPaysWhatItOwes(t *testing.T) {
	paid, dial := takeCharges(t, 0)
	a, served := new(account), make(chan struct{})
	a.reset(dial(), 1, 1e9)
	a.holds(flow{}, 1000, heldRequest{resume: func() { close(served) }})
	<-served
	a.owe(flow{}, 500)
	eventually(t, "both requests are paid", func() bool { return paid.Load() == 1500 })
}

// A charge is made again for another leader, and not for another connection.
func TestLeaderIsChargedOnce(t *testing.T) {
	paid, dial := takeCharges(t, time.Hour)
	a := new(account)
	booked := func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.booked
	}
	a.reset(dial(), 1, 1e9)
	a.owe(flow{}, 1000)
	for i, step := range []struct{ epoch, paid uint64 }{{1, 1000}, {2, 2000}} {
		eventually(t, "the leader has answered", booked)
		a.reset(dial(), step.epoch, 1e9)
		if eventually(t, "the leader has answered", booked); paid.Load() != step.paid {
			t.Fatalf("after connection %d, %d bytes are paid, want %d", i+2, paid.Load(), step.paid)
		}
	}
}

package chunkd

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// limitRig is a tenant that has written chunk 1.
type limitRig struct {
	*user
	master *testMaster
	grant  grant
}

// TestLimits tries the limits of docs/reference/limits.md while another tenant reads, and prints its longest wait.
func TestLimits(t *testing.T) {
	if os.Getenv("VARVE_LIMITS") == "" {
		t.Skip("'make limits' runs it")
	}
	table := "| row | tried | longest read |\n|---|---|---|\n"
	for _, row := range []struct {
		name, what string
		try        func(*limitRig)
	}{
		{"token", "a token counts for 30 s after its end", tryToken},
		{"leases", "131,072 ended leases", tryEndedLeases},
		{"strangers", "256 connections without a token, for 10 s", tryStrangers},
		{"probes", "64 probes in a second", tryProbes},
		{"space", "73 MiB reserved for a chunk", trySpace},
	} {
		t.Run(row.name, func(t *testing.T) {
			m, key := newMaster(t), auth.NewKey()
			s := startInformed(t, m)
			x := &limitRig{visit(t, s, key, 0), m, lease(key, 1, s)}
			x.write(wire.Write{Chunk: 1, Create: true, Token: x.grant.sign()}, data(100, 1))
			longest := x.besideReader(row.try)
			if table += fmt.Sprintf("| %s | %s | %d ms |\n", row.name, row.what, longest.Milliseconds()); longest >= time.Second {
				t.Errorf("the other tenant has waited for %v", longest)
			}
		})
	}
	fmt.Print(table)
}

func (x *limitRig) besideReader(try func(*limitRig)) (longest time.Duration) {
	key := auth.NewKey()
	other, token := visit(x.t, x.s, key, 0), lease(key, 2, x.s).with(func(g *grant) { g.Serial = 1 }).sign()
	other.write(wire.Write{Chunk: 2, Create: true, Token: token}, data(4096, 2))
	var stop atomic.Bool
	var group sync.WaitGroup
	defer group.Wait()
	defer stop.Store(true)
	group.Go(func() {
		for last := false; !last; time.Sleep(time.Millisecond) {
			last = stop.Load() || x.t.Failed()
			begun := time.Now()
			other.expect("the other tenant", &wire.Read{Chunk: 2, Min: 1, Version: 1, Len: 4096, Token: token}, status.OK)
			longest = max(longest, time.Since(begun))
		}
	})
	try(x)
	stop.Store(true)
	group.Wait()
	return longest
}

func (x *limitRig) reads(what string, want status.Code) {
	x.t.Helper()
	x.expect(what, tokenRequests[wire.KindRead].with(x.grant.sign()), want)
}

func tryToken(x *limitRig) {
	x.grant.Expiry = time.Now().Unix() - 28
	x.reads("within the slack", status.OK)
	x.grant.Expiry -= 4
	x.reads("beyond it", status.BadToken)
}

func tryEndedLeases(x *limitRig) {
	next := chunk.ID(3)
	for _, n := range []int{65_536, 65_536, 1} {
		x.reads("while all are remembered", status.OK)
		order := &wire.VoidTokens{Epoch: 7}
		for ; len(order.Leases) < n; next++ {
			order.Leases = append(order.Leases, wire.VoidLease{Chunk: next})
		}
		if err := x.master.order(x.s, order, nil); err != nil {
			x.t.Fatal(err)
		}
	}
	x.reads("as old as a forgotten lease", status.BadToken)
	x.grant.Serial++
	x.reads("renewed", status.OK)
}

func tryStrangers(x *limitRig) {
	all, begun := make([]*user, 256+1), time.Now()
	for i := range all {
		all[i] = visit(x.t, x.s, auth.NewKey(), 0)
		all[i].expect("a stranger", &wire.Probe{}, status.BadToken)
	}
	eventually(x.t, "the oldest has made room", func() bool { return all[0].c.Err() != nil })
	time.Sleep(9*time.Second - time.Since(begun))
	all[1].expect("after 9 s", &wire.Probe{}, status.BadToken)
	eventually(x.t, "the last is closed", func() bool { return all[256].c.Err() != nil })
}

func tryProbes(x *limitRig) {
	for range 2 {
		for range 64 {
			x.expect("within the limit", &wire.Probe{}, status.OK)
		}
		x.expect("beyond it", &wire.Probe{}, status.Busy)
		time.Sleep(time.Second)
	}
}

func trySpace(x *limitRig) {
	x.expect("all space", &wire.ReserveSpace{Chunk: 1, Token: x.grant.sign(), Bytes: 1 << 40}, status.OK)
	x.s.reserved.mu.Lock()
	defer x.s.reserved.mu.Unlock()
	if r := x.s.reserved.chunks[1]; r == nil || r.bytes < 72<<20 || r.bytes > 73<<20 {
		x.t.Errorf("reserved: %+v", r)
	}
}

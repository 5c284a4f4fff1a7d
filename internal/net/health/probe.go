package health

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	fullSize  = 16 << 10  // bytes that fill a packet on any link, also with jumbo frames
	bulkSize  = 256 << 10 // bytes that are timed, each way
	dialLimit = 2 * time.Second
	lossAfter = time.Second     // a probe of fullSize that takes longer may be lost
	bulkLimit = 2 * time.Second // a timed probe is given up after this
)

// padding is the data of all probes. Nothing writes to it.
var padding = make([]byte, bulkSize)

func dial(ctx context.Context, cfg link.Config, to wire.Replica) (*link.Conn, error) {
	cfg.HandshakeTimeout, cfg.IdleTimeout, cfg.HeadRoom = dialLimit, 0, 0
	if to.Server != 0 {
		return link.DialServer(ctx, to, cfg)
	}
	cfg.Want, cfg.Peer = wire.RoleMaster, ""
	return link.Dial(ctx, "tcp", to.Addr, cfg, nil)
}

// hangUp closes a connection, and drops what is stuck in it.
func hangUp(c *link.Conn) { c.Abort(status.Errorf(status.Closed, "the probe is over")) }

// Echo returns the data for the reply to a probe. The caller must not modify it.
func Echo(m *wire.Probe) ([]byte, error) {
	if m.Echo > bulkSize {
		return nil, status.Errorf(status.BadMessage, "a probe wants %d bytes back, the limit is %d", m.Echo, bulkSize)
	}
	return padding[:m.Echo], nil
}

// answer is what came of a wire.Probe.
type answer struct {
	wire.ProbeReply
	err error
}

// ask sends a probe with size bytes of data.
func ask(c *link.Conn, m *wire.Probe, size int) <-chan answer {
	done := make(chan answer, 1)
	c.Start(m, padding[:size], func(r *link.Reply) {
		var a answer
		a.err = r.Decode(&a.ProbeReply)
		r.Free()
		done <- a
	})
	return done
}

// await waits for an answer; false: it has not come in time.
func await(ctx context.Context, done <-chan answer, limit time.Duration) (answer, bool) {
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case a := <-done:
		return a, true
	case <-t.C:
	case <-ctx.Done():
	}
	return answer{}, false
}

// CheckPath finds out whether packets of full size reach a server and come back. It returns 0 and nil if they do,
// and 0 and status.Busy if either host is too busy to tell.
func CheckPath(ctx context.Context, cfg link.Config, to wire.Replica) (wire.FaultKind, error) {
	c, err := dial(ctx, cfg, to)
	if err != nil {
		return unreached(err)
	}
	defer hangUp(c)
	for _, way := range []struct {
		fault   wire.FaultKind
		out, in int
		text    string
	}{{wire.FaultLargeOut, fullSize, 0, "to"}, {wire.FaultLargeIn, 0, fullSize, "from"}} {
		done := ask(c, &wire.Probe{Echo: uint32(way.in)}, way.out)
		if _, ok := await(ctx, done, lossAfter); ok {
			continue // also with an error: older versions refuse a probe when they have got all of it
		}
		// One of the hosts may just be busy. That is ruled out if a handshake and an empty probe, which have only small
		// packets and are more work, overtake the large probe by far. A busy server may still make handshakes.
		began := time.Now()
		other, err := dial(ctx, cfg, to)
		if err != nil {
			return unreached(err)
		}
		_, answers := await(ctx, ask(other, &wire.Probe{}, 0), dialLimit)
		if hangUp(other); !answers {
			return 0, status.Busy
		}
		took := time.Since(began)
		if _, ok := await(ctx, done, lossAfter/2+slowFactor*took); !ok {
			_, addr := c.Peer()
			return way.fault, status.Errorf(status.Timeout, "large packets %s %s are lost, while small ones are answered in %v; "+
				"compare the MTU of both hosts and of the switches between them", way.text, addr, took.Round(10*time.Microsecond))
		}
		if c.Err() != nil { // the connection was given up before that wait was over
			return 0, status.Busy
		}
	}
	return 0, nil
}

func unreached(err error) (wire.FaultKind, error) {
	if status.CodeOf(err) == status.Timeout {
		return wire.FaultSilent, err
	}
	return wire.FaultRefused, err
}

// target is a chunkserver to probe, with the chunks whose disks are probed, too.
type target struct {
	wire.Replica
	chunks []chunk.ID
}

// measure times a probe; false: the chunkserver cannot be asked.
func measure(ctx context.Context, cfg link.Config, to target, size int) (sample, bool) {
	c, err := dial(ctx, cfg, to.Replica)
	if err != nil {
		return sample{}, false
	}
	defer hangUp(c)
	began := time.Now()
	a, ok := await(ctx, ask(c, &wire.Probe{Echo: uint32(size), Chunks: to.chunks}, size), bulkLimit)
	s := sample{server: to.Server, link: time.Since(began) - time.Duration(a.Held), answered: ok, traffic: a.Traffic, disks: a.Disks}
	return s, a.err == nil && ctx.Err() == nil
}

// measureAll times the same probe at several chunkservers at once.
func measureAll(ctx context.Context, cfg link.Config, targets []target) (samples []sample) {
	var mu sync.Mutex
	each(targets, func(to target) {
		if s, ok := measure(ctx, cfg, to, bulkSize); ok {
			mu.Lock()
			defer mu.Unlock()
			samples = append(samples, s)
		}
	})
	return samples
}

// each calls f for all of a list at once, and waits.
func each[T any](list []T, f func(T)) {
	var wg sync.WaitGroup
	for _, v := range list {
		wg.Go(func() { f(v) })
	}
	wg.Wait()
}

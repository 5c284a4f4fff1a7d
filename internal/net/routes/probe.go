package routes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	probeLimit = 2 * time.Second // for one address: TCP repeats a lost SYN after a second
	probeWidth = 4               // routes on a fallback address that are probed at once
)

// Run moves routes back to a preferred address until ctx is over. With a cluster network it also probes the routes that
// use it, and so notices a failure before a write does. A round probes only a few, whatever the size of the cluster, but
// the next one follows at once if a route has changed.
func (t *Table) Run(ctx context.Context, every time.Duration) {
	for ctx.Err() == nil {
		var changed atomic.Bool
		var probes sync.WaitGroup
		for _, r := range t.due(every) {
			probes.Go(func() {
				if t.probe(ctx, r) {
					changed.Store(true)
				}
			})
		}
		if probes.Wait(); !changed.Load() {
			select {
			case <-ctx.Done():
			case <-time.After(every):
			}
		}
	}
}

// due returns the routes to probe in this round: those that were checked longest ago, and at least rest ago.
func (t *Table) due(rest time.Duration) []*route {
	t.mu.Lock()
	defer t.mu.Unlock()
	var diverted, direct []*route
	for _, r := range t.routes {
		r.conns = slices.DeleteFunc(r.conns, leg.ended)
		preferred, _ := t.rank(r)
		astray := func(l leg) bool { return !slices.Contains(preferred, l.addr) }
		switch {
		case r.stale && len(r.conns) == 0:
			r.at, r.fault = "", nil
		case r.at == "" || time.Since(r.checked) < rest:
		case r.fault != nil || !slices.Contains(preferred, r.at) || slices.ContainsFunc(r.conns, astray):
			diverted = append(diverted, r)
		case len(t.cfg.Prefer) > 0:
			direct = append(direct, r)
		}
	}
	oldest := func(list []*route, n int) []*route {
		slices.SortFunc(list, func(a, b *route) int { return a.checked.Compare(b.checked) })
		return list[:min(n, len(list))]
	}
	return append(oldest(diverted, probeWidth), oldest(direct, 1)...)
}

// probe finds the best address that works, and reports whether the route has gone to or from a preferred one.
func (t *Table) probe(ctx context.Context, r *route) (changed bool) {
	cfg := t.cfg.Link()
	cfg.HandshakeTimeout = probeLimit
	preferred, fallback := t.lookup(ctx, r, false)
	l, fault := t.anyOf(ctx, r, preferred, cfg)
	if fault != nil {
		l, _ = t.anyOf(ctx, r, fallback, cfg)
	}
	if l.conn == nil {
		t.unreached(r)
		return false
	}
	l.close()
	var left []leg
	t.mu.Lock()
	changed = slices.Contains(preferred, r.at) != (fault == nil)
	r.at, r.checked, r.fault = l.addr, time.Now(), fault
	r.conns = slices.DeleteFunc(r.conns, func(l leg) bool {
		leaves := fault == nil && !slices.Contains(preferred, l.addr)
		if leaves {
			left = append(left, l)
		}
		return leaves
	})
	t.mu.Unlock()
	if changed {
		cfg.Log.Info("a chunkserver is reached at another address", "server", r.to.Server, "addr", l.addr, "err", fault)
	}
	for _, l := range left {
		t.cfg.Leave(l.conn)
	}
	return changed
}

// unreached records that no address of a route works, which is not the fault of one network. A chunkserver that is down
// is not probed until it has been dialed again.
func (t *Table) unreached(r *route) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.checked, r.fault = time.Now(), nil; r.absent && len(r.conns) == 0 {
		r.at = ""
	}
}

// Fault names a chunkserver that has an address in the cluster network, but is reached only outside it; nil: none is.
func (t *Table) Fault() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var first *route
	for _, r := range t.routes {
		if r.fault == nil || first != nil && first.to.Addr < r.to.Addr {
			continue
		}
		preferred, _ := t.rank(r)
		if in, _ := t.cfg.Prefer.Split(preferred); len(in) > 0 {
			first = r
		}
	}
	if first == nil {
		return nil
	}
	return fmt.Errorf("%w; it uses %s instead", first.fault, first.at)
}

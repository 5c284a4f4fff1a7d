package web

import (
	"net/netip"
	"sync"
	"time"
)

const (
	failuresMost = 10 // from one source in a period
	failuresFor  = time.Minute
	sourcesMost  = 4096 // that are counted one by one in a period; the others count as one
)

// failures bounds the wrong tokens that are looked at, the memory for counting them, and their lines in the log.
type failures struct {
	mu       sync.Mutex
	until    time.Time // the end of the period
	bySource map[netip.Prefix]int
}

// verdict is what becomes of an attempt.
type verdict struct {
	wait   time.Duration // above 0: it is refused, right or wrong, for so long
	report bool          // it is the first wrong one of the period
}

// sourceOf is the address of a peer, or with IPv6 its network: a host may use every address of that.
func sourceOf(remote string) netip.Prefix {
	peer, _ := netip.ParseAddrPort(remote) // all that are no addresses are one source
	addr := peer.Addr().Unmap()
	source, _ := addr.Prefix(min(addr.BitLen(), 64))
	return source
}

// judge counts an attempt.
func (f *failures) judge(source netip.Prefix, right bool, now time.Time) verdict {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !now.Before(f.until) {
		f.bySource = nil
	}
	if _, known := f.bySource[source]; !known && len(f.bySource) >= sourcesMost {
		source = netip.Prefix{}
	}
	switch {
	case f.bySource[source] >= failuresMost:
		return verdict{wait: f.until.Sub(now)}
	case right:
		return verdict{}
	case f.bySource == nil:
		f.until, f.bySource = now.Add(failuresFor), map[netip.Prefix]int{source: 1}
		return verdict{report: true}
	}
	f.bySource[source]++
	return verdict{}
}

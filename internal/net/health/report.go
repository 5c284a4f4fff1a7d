package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ReportEvery is how often faults are reported again while they last.
const ReportEvery = 2 * time.Second

// fewFaults is how many faults fit into a small packet, with room for what the kernel sends along.
const fewFaults = 13

// Reporter tells one master what a Monitor knows.
type Reporter struct {
	Monitor *Monitor
	// Call asks the master, and fails rather than wait for another one.
	Call func(ctx context.Context, req, reply wire.Message) error

	mu   sync.Mutex
	told bool // the last report to the master was not empty
}

// Report sends the current faults, unless there are none and the last report had none. It is no error if the master
// does not lead, or does not support reports.
func (r *Reporter) Report(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.told && !r.Monitor.troubled.Load() {
		return nil
	}
	m := &wire.Faults{List: r.Monitor.faults()}
	var reply wire.FaultsReply
	switch err := r.Call(ctx, m, &reply); status.CodeOf(err) {
	case status.OK:
		r.told = len(m.List) > 0
		r.Monitor.heard(&reply)
	case status.Unsupported, status.NotLeader:
		r.told = false
	default:
		return err
	}
	return nil
}

func (m *Monitor) faults() []wire.Fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := func(s *schedule) uint32 { return uint32(time.Since(s.checked).Milliseconds()) }
	list, narrow := slices.Clone(m.own), false
	for to, p := range m.paths {
		if p.fault != 0 {
			at := wire.AddrSum(to.Addr)
			list = append(list, wire.Fault{Server: to.Server, What: p.fault, Age: age(&p.schedule), At: at})
			narrow = narrow || p.narrow()
		}
	}
	for _, l := range m.lags {
		f := wire.Fault{
			Server: l.server, What: wire.FaultSlow, Age: age(&l.schedule), Have: uint32(l.took.Microseconds()), Usual: uint32(l.usual.Microseconds()),
		}
		if l.disk != 0 {
			f.What = wire.FaultSlowDisk
		}
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b wire.Fault) int { return cmp.Or(cmp.Compare(b.What, a.What), cmp.Compare(a.Server, b.Server)) })
	if narrow { // this host's own link may lose large packets, so keep the report small
		list = list[:min(len(list), fewFaults)]
	}
	return list
}

// heard stores the master's reply to a report. A chunkserver that is down, or has left the address, does not count as
// unhealthy, and is no longer probed.
func (m *Monitor) heard(reply *wire.FaultsReply) {
	m.mu.Lock()
	defer m.unlock()
	m.master = *reply
	maps.DeleteFunc(m.paths, func(to wire.Replica, p *path) bool { return p.missed && slices.Contains(reply.Down, to.Server) })
}

package report

import (
	"fmt"

	"github.com/varvefs/varve/wire"
)

// hostsUp counts the hosts on which a chunkserver is connected.
func (l *Leader) hostsUp() int {
	up := map[string]bool{}
	for i := range l.Servers {
		if s := &l.Servers[i]; s.State == "up" {
			up[s.Host] = true
		}
	}
	return len(up)
}

// oneHost reports chunks that have several copies and would yet be lost with one host.
func (f *findings) oneHost() {
	l := f.Leader
	n := l.Chunks.OnOneHost
	if n == 0 || !l.Complete {
		return
	}
	p := wire.Problem{
		Kind: "one-host", Level: wire.LevelRisk,
		Text: fmt.Sprintf("%d chunks have all their copies on one host, and would be lost with it.", n),
	}
	switch {
	case l.stripes().Misplaced > 0:
		p.Text = fmt.Sprintf("%d chunks have all their copies or too many of their parts on one host, and would be "+
			"lost with it.", n)
		p.Remedy = "They are moved as far as other hosts with room are there: start those that are away, or add some."
	case l.hostsUp() < 2:
		p.Remedy = "Start the chunkservers of the other hosts: copies are then moved there."
	case l.OpenHosts < 2:
		p.Remedy = "Other hosts have no room for them. Add a disk there or another host, or remove files: copies are " +
			"then moved."
	default:
		p.Remedy = "Copies are being moved to other hosts, after those that are missing have been made."
	}
	p.Remedy += " Switch off no host until that is done."
	f.add(p)
}

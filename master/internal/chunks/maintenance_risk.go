package chunks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
)

// outage is the chunkservers in maintenance, by their failure domains.
type outage struct {
	hosts, running, racks map[string]bool // running: those of the hosts that are not away yet
	byServer              bool            // the cluster has one host, so each chunkserver counts as one
}

func (m *Manager) plannedOutage() outage {
	siteOf, all := m.Replicas.locator.siteOf, m.Servers.expected()
	o := outage{hosts: map[string]bool{}, running: map[string]bool{}, racks: map[string]bool{}}
	o.byServer = !slices.ContainsFunc(all, func(s state.ServerInfo) bool {
		return siteOf(s.ID).host != siteOf(all[0].ID).host
	})
	for _, s := range m.term.host.State().Maintained() {
		if m.Servers.Drained(s.ID) {
			continue
		}
		host := siteOf(s.ID).host
		if o.byServer {
			host = s.ID.String()
		}
		if o.hosts[host], o.racks[siteOf(s.ID).rack.name] = true, true; m.Servers.byID[s.ID].connected() {
			o.running[host] = true
		}
	}
	return o
}

// MaintenanceRisk warns of the classes whose files may be unreadable while all chunkservers in maintenance are away; "":
// there are none.
func (m *Manager) MaintenanceRisk() string {
	o, n, classes := m.plannedOutage(), m.Census.Counts(), state.ClassesOf(m.term.host.State())
	// The rule decides unless something is amiss now.
	amiss := !o.byServer && n.UnderGoal+n.OnOneHost+n.Misplaced.Host+n.Stripes.Misplaced > 0
	use := classes.Below(inode.Root)
	var names []string
	for _, c := range classes.All() {
		most := min(c.Policy(class.Keep).Copies(), c.Policy(class.Archive).Copies()) - 1
		now := m.ClassCensus.Survives(c.Number)
		switch {
		case use[c.Number].Chunks == 0, now != nil && now.Rack && len(o.racks) == 1:
		case len(o.hosts) > most:
			names = append(names, fmt.Sprintf("%q survives the loss of %d", c.Name, most))
		case amiss && now != nil && len(o.running) > now.Hosts:
			names = append(names, fmt.Sprintf("%q survives the loss of %d more now", c.Name, now.Hosts))
		}
	}
	if len(names) == 0 {
		return ""
	}
	kind := "hosts"
	if o.byServer {
		kind = "chunkservers"
	}
	return fmt.Sprintf("%s in maintenance: %d, but class %s; files may be unreadable while all of them are away",
		kind, len(o.hosts), strings.Join(names, ", and class "))
}

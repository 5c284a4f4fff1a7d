package chunks

import (
	"cmp"
	"net"
	"net/netip"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// locator works out the host, the rack and the labels of each chunkserver of the changelog, and tells placement.
//
// A chunkserver's host is what it says (chunkd.host). One that says nothing, as those of the releases, is on the host
// that another with the same IP address has named, so that the setting can be introduced one chunkserver at a time.
// Failing that its address is the name.
//
// A rack is that of a whole host. A command overrides the settings of its chunkservers, and those override the map.
type locator struct {
	*term
	servers  *Servers
	replicas *Replicas
	mounts   mountSites

	rules  topology.Map // of the changelog
	text   string       // that they were read from
	coming topology.Map // the last that this leader has logged: it need not be read again

	// As of the last update:
	own   netip.Addr        // Servers.ownHost
	named map[string]string // hosts, by the address of a chunkserver that has named one
	racks map[string]choice // by host; all hosts are there
	sites map[chunk.Server]*site
}

// claim is what a chunkserver says of where it is.
type claim struct {
	at      string     // its address, by addressOf
	from    netip.Addr // of its connection, if at is a name
	named   string     // chunkd.host, by hostName
	machine string     // what its machine calls itself, likewise
	rack    string     // chunkd.rack
	labels  string     // chunkd.labels, as it was typed
}

// site is where a chunkserver is.
type site struct {
	claim      claim
	host       string // its failure domain
	name       string // of the host, for people; "": it has none that is its own
	rack       choice
	labels     class.Labels
	labelsFrom source
}

// source is where a rack or labels come from. A greater one overrides a lesser.
type source uint8

const (
	fromNowhere source = iota
	fromMap
	fromSetting
	fromCommand
)

func (s source) String() string {
	return [...]string{"", wire.FromMap, wire.FromSetting, wire.FromCommand}[s]
}

// choice is a rack with its source.
type choice struct {
	name string
	from source
}

// or picks one of two racks for a host. Between equal sources the first name counts, so that all masters agree.
func (c choice) or(other choice) choice {
	if other.name != "" && cmp.Or(cmp.Compare(other.from, c.from), cmp.Compare(c.name, other.name)) > 0 {
		return other
	}
	return c
}

// loopback stands for all loopback addresses while the master does not know another address of its host.
const loopback = "127.0.0.1"

// hostName is the one form of all the ways to write a host: in lower case, with single spaces between words and none
// around them, without the dot that may end a domain name, and an IP address as package netip writes it.
func hostName(text string) string {
	name := strings.ToLower(strings.Join(strings.Fields(text), " "))
	if ip, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return ip.Unmap().WithZone("").String()
	}
	return strings.TrimSuffix(name, ".")
}

// addressOf is the address without its port, or loopback for any that can only mean the master's own host.
func addressOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	name := hostName(addr)
	if ip, _ := netip.ParseAddr(name); name == "" || name == "localhost" || ip.IsLoopback() || ip.IsUnspecified() {
		return loopback
	}
	return name
}

// note takes in what a chunkserver's registration says of where it is.
func (l *locator) note(s *server) {
	local, remote := s.conn.Ends()
	s.claim = claim{at: addressOf(s.addr), named: hostName(s.reg.Host), labels: s.reg.Labels}
	s.claim.rack, _ = topology.ParseRack(s.reg.Rack) // the chunkserver has checked it
	if name := hostName(s.reg.Name); !strings.HasPrefix(name+".", "localhost.") {
		s.claim.machine = name
	}
	if addressOf(s.reg.Addr) == loopback && (remote.IsLoopback() || remote == local) {
		s.claim.at = loopback // whichever address the master gives out for it, now or later
	}
	if !isIP(s.claim.at) {
		s.claim.from = remote
	}
}

// admit is update after a registration. It looks at no other chunkserver if this one says what was known of it: after
// a start of the master all register at once.
func (l *locator) admit(s *server) {
	if at := l.sites[s.id]; at != nil && at.claim == s.claim && l.servers.ownHost() == l.own {
		l.place(s, at)
	} else {
		l.update()
	}
}

// place gives a chunkserver its site, and tells placement.
func (l *locator) place(s *server, at *site) {
	s.site = at
	plan := l.replicas.plan
	plan.SetHost(s.id, at.host)
	plan.Layout().SetRack(s.id, at.rack.name)
	plan.Layout().SetLabels(s.id, at.labels)
}

// tick follows a change of the address by which others reach the master's host.
func (l *locator) tick() {
	if l.servers.ownHost() != l.own {
		l.update()
	}
	l.mounts.expire(l.host.Now())
}

// update finds the sites of all chunkservers: what one has said may concern others.
func (l *locator) update() {
	known, records := l.host.State().Servers(), state.TopologyOf(l.host.State())
	l.readMap(records)
	l.own, l.named, l.racks = l.servers.ownHost(), map[string]string{}, make(map[string]choice, len(l.racks))
	l.sites = make(map[chunk.Server]*site, len(known))
	for i := range known {
		c := l.claimOf(&known[i], records)
		l.sites[known[i].ID] = &site{claim: c}
		if at := l.resolve(c.at); c.named != "" && (l.named[at] == "" || c.named < l.named[at]) {
			l.named[at] = c.named
		}
	}
	for id, at := range l.sites {
		at.host = cmp.Or(at.claim.named, l.hostAt(at.claim.at))
		given := records.Text(state.TopologyKey{Server: id, Kind: state.RackByCommand})
		l.racks[at.host] = l.racks[at.host].or(choice{given, fromCommand}).or(choice{at.claim.rack, fromSetting}).
			or(choice{l.mapped(at.claim.at, at.claim.from), fromMap})
		at.label(records.Text(state.TopologyKey{Server: id, Kind: state.LabelsByCommand}))
	}
	l.nameHosts()
	hosts := make(map[chunk.Server]string, len(known))
	for i := range known {
		id := known[i].ID
		at := l.sites[id]
		at.rack, hosts[id] = l.racks[at.host], at.host
		if s := l.servers.byID[id]; s != nil {
			l.place(s, at)
		}
	}
	l.replicas.plan.Layout().SetKnown(hosts)
	clear(l.mounts.byConn)
}

// readMap keeps the rules in step with the changelog.
func (l *locator) readMap(records state.Topology) {
	text := records.Text(state.TopologyKey{Kind: state.TopologyMap})
	if text == l.text {
		return
	}
	if l.text, l.rules = text, l.coming; text == l.coming.String() {
		return
	}
	var err error
	if l.rules, err = topology.Parse("map", text); err != nil {
		l.log.Error("the changelog has a map of racks that this version cannot read; load it again", "err", err)
	}
}

// claimOf is what a chunkserver has told this leader, or else an earlier one.
func (l *locator) claimOf(known *state.ServerInfo, records state.Topology) claim {
	if s := l.servers.byID[known.ID]; s != nil {
		return s.claim
	}
	text := func(k state.TopologyKind) string { return records.Text(state.TopologyKey{Server: known.ID, Kind: k}) }
	return claim{
		at: addressOf(known.Addr), labels: known.Labels,
		named: text(state.HostSetting), machine: text(state.MachineName), rack: text(state.RackSetting),
	}
}

// label gives a site the labels of a command's record or, without one, those of its settings.
func (at *site) label(given string) {
	if given != "" {
		at.labels, at.labelsFrom = class.LabelsOf(given), fromCommand
	} else if at.labels = class.LabelsOf(at.claim.labels); !at.labels.Empty() {
		at.labelsFrom = fromSetting
	}
}

// describe fills in where a chunkserver is.
func (at *site) describe(out *wire.ServerStatus) {
	out.Host, out.Name = at.host, at.name
	out.Rack, out.RackFrom, out.RackSetting = at.rack.name, at.rack.from.String(), at.claim.rack
	out.Labels, out.LabelsFrom, out.LabelsSetting = at.labels.String(), at.labelsFrom.String(), at.claim.labels
}

// nameHosts gives a host that is known by its IP address the name of its machine, unless another host has that too:
// machines that were installed from one image often have the same.
func (l *locator) nameHosts() {
	first := map[string]string{} // by host, for chunkservers that do not say what their machine is called
	for _, at := range l.sites {
		if at.name = at.host; isIP(at.host) {
			at.name = at.claim.machine
		}
		if at.name != "" && (first[at.host] == "" || at.name < first[at.host]) {
			first[at.host] = at.name
		}
	}
	hosts, shared := map[string]string{}, map[string]bool{} // by name
	for _, at := range l.sites {
		at.name = cmp.Or(at.name, first[at.host])
		if other, ok := hosts[at.name]; ok && other != at.host {
			shared[at.name] = true
		}
		hosts[at.name] = at.host
	}
	for _, at := range l.sites {
		if shared[at.name] && at.name != at.host {
			at.name = ""
		}
	}
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// siteOf is the site of a chunkserver; nil: the changelog does not have it.
func (l *locator) siteOf(id chunk.Server) *site {
	if l.sites[id] == nil { // it was logged, and has not been admitted
		l.update()
	}
	return l.sites[id]
}

// resolve replaces loopback by the address of the master's host, if that is known.
func (l *locator) resolve(at string) string {
	if at == loopback && l.own.IsValid() {
		return hostName(l.own.String())
	}
	return at
}

// hostAt is the host of a chunkserver that has not named one, by a result of addressOf.
func (l *locator) hostAt(at string) string {
	at = l.resolve(at)
	if name := l.named[at]; name != "" {
		return name
	}
	return at
}

// mapped is the rack that the map has for a result of addressOf or, if that is a name, for the address from.
func (l *locator) mapped(at string, from netip.Addr) string {
	if ip, err := netip.ParseAddr(l.resolve(at)); err == nil {
		from = ip
	}
	rule, _ := l.rules.Lookup(from)
	return rule.Rack
}

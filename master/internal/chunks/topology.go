package chunks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The texts of records that say "none". One without a text would be removed.
const (
	noLabels = ","
	noRules  = "\n"
)

// Topology keeps in the changelog what the locator works from: the map of racks, the racks and labels that commands
// have given, and what chunkservers say of themselves, so that the next leader knows it of those that are away.
type Topology struct {
	*term
	servers  *Servers
	locator  *locator
	disks    *Disks
	file     topologyFile
	unlogged map[chunk.Server]bool // the changelog may lack what they have said
	loading  int                   // maps that are being logged
}

func newTopology(t *term, servers *Servers, locator *locator, disks *Disks) *Topology {
	return &Topology{term: t, servers: servers, locator: locator, disks: disks, unlogged: map[chunk.Server]bool{}}
}

func (t *Topology) records() state.Topology { return state.TopologyOf(t.host.State()) }

// loggable reports whether every master can follow a changelog with records.
func (t *Topology) loggable() bool { return t.records().Len() > 0 || t.host.MastersHave(wire.Topology) }

// note takes in a chunkserver's registration. The caller has the locator updated.
func (t *Topology) note(s *server) {
	t.locator.note(s)
	t.unlogged[s.id] = true
}

// relabel takes in the rack and the labels of a heartbeat.
func (t *Topology) relabel(s *server, m *wire.Beat) {
	if !m.Relabel || m.Rack == s.reg.Rack && m.Labels == s.reg.Labels {
		return
	}
	t.log.Info("chunkserver has other settings", "server", s.id, "addr", s.addr, "rack", m.Rack, "labels", m.Labels)
	if t.leads && m.Labels != s.reg.Labels {
		t.host.Log(&state.ServerSeen{ID: s.id, Addr: s.addr, Labels: m.Labels}, nil)
	}
	s.reg.Rack, s.reg.Labels = m.Rack, m.Labels
	if t.note(s); t.leads {
		t.locator.update()
	}
}

func (t *Topology) tick() {
	t.locator.tick()
	t.logClaims()
	t.pollFile()
}

// logClaims logs what chunkservers have said, where the changelog has something else.
func (t *Topology) logClaims() {
	if len(t.unlogged) == 0 || !t.loggable() {
		return
	}
	op, logged := &state.SetTopology{}, t.records()
	for _, id := range slices.Sorted(maps.Keys(t.unlogged)) {
		s := t.servers.byID[id]
		if s == nil {
			continue
		}
		for _, r := range []state.TopologyRecord{
			record(id, state.HostSetting, s.claim.named),
			record(id, state.MachineName, s.claim.machine),
			record(id, state.RackSetting, s.claim.rack),
		} {
			if logged.Text(r.TopologyKey) != r.Text {
				op.Records = append(op.Records, r)
			}
		}
	}
	if clear(t.unlogged); len(op.Records) == 0 {
		return
	}
	t.host.Log(op, func(state.Result, error) {
		for _, r := range op.Records { // it may have failed, or they may have said something else meanwhile
			t.unlogged[r.Server] = true
		}
	})
}

func record(id chunk.Server, kind state.TopologyKind, text string) state.TopologyRecord {
	return state.TopologyRecord{TopologyKey: state.TopologyKey{Server: id, Kind: kind}, Text: text}
}

// commit logs records, has the locator follow, and says which hosts are in another rack for it.
func (t *Topology) commit(records []state.TopologyRecord, done func(*wire.PlaceReply, error)) {
	if !t.loggable() {
		done(nil, errOldMaster)
		return
	}
	t.host.Log(&state.SetTopology{Records: records}, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			done(nil, err)
			return
		}
		before := t.locator.racks
		t.locator.update()
		moved := map[string]wire.RackChange{}
		for _, at := range t.locator.sites {
			if old := before[at.host].name; old != at.rack.name {
				moved[at.host] = wire.RackChange{Host: cmp.Or(at.name, at.host), Old: old, New: at.rack.name}
			}
		}
		reply := &wire.PlaceReply{Hosts: slices.AppendSeq([]wire.RackChange{}, maps.Values(moved))}
		slices.SortFunc(reply.Hosts, func(a, b wire.RackChange) int { return cmp.Compare(a.Host, b.Host) })
		done(reply, nil)
	})
}

// SetRack gives the host of a chunkserver a rack, or takes that back.
func (t *Topology) SetRack(args *wire.PlaceArgs, by string, done func(*wire.PlaceReply, error)) {
	s, err := t.servers.named(args.Server)
	if err != nil {
		done(nil, err)
		return
	}
	rack, err := topology.ParseRack(args.Value)
	switch {
	case err != nil:
		done(nil, status.Errorf(status.Invalid, "%v", err))
		return
	case args.Reset != (rack == "") || args.Disk != "":
		done(nil, status.Errorf(status.Invalid, "a host is given either a rack or a reset"))
		return
	}
	var records []state.TopologyRecord
	host := t.locator.siteOf(s.ID).host
	for _, id := range slices.Sorted(maps.Keys(t.locator.sites)) {
		if t.locator.sites[id].host == host {
			records = append(records, record(id, state.RackByCommand, rack))
		}
	}
	t.commit(records, func(reply *wire.PlaceReply, err error) {
		if err == nil {
			now := t.locator.racks[host]
			reply.Value, reply.From = now.name, now.from.String()
			t.announce(t.addrOf(s), "rack of its host: "+cmp.Or(now.name, "none"), by)
		}
		done(reply, err)
	})
}

// SetLabels gives a chunkserver or one of its disks labels, or takes them back.
func (t *Topology) SetLabels(args *wire.PlaceArgs, by string, done func(*wire.PlaceReply, error)) {
	s, err := t.servers.named(args.Server)
	if err != nil {
		done(nil, err)
		return
	}
	labels, err := class.ParseLabels(args.Value)
	r := record(s.ID, state.LabelsByCommand, cmp.Or(labels.String(), noLabels))
	switch {
	case err != nil:
		err = status.Errorf(status.Invalid, "%v", err)
	case len(r.Text) > maxLabelsText:
		err = status.Errorf(status.Invalid, "labels have at most %d bytes in all", maxLabelsText)
	case args.Reset && !labels.Empty():
		err = status.Errorf(status.Invalid, "either labels or a reset")
	case args.Reset:
		r.Text = ""
	}
	subject := t.addrOf(s)
	if err == nil && args.Disk != "" {
		var d inventory.Disk
		d, err = t.labelledDisk(s, args.Disk, labels)
		r.Disk, subject = d.ID, subject+":"+d.Path
	}
	if err != nil {
		done(nil, err)
		return
	}
	t.commit([]state.TopologyRecord{r}, func(reply *wire.PlaceReply, err error) {
		if at := t.locator.siteOf(s.ID); err == nil && at != nil {
			now, from := at.labels.String(), at.labelsFrom
			if r.Disk != 0 {
				now, from = t.diskRelabelled(s.ID, r.Disk)
			}
			reply.Value, reply.From = now, from.String()
			t.announce(subject, "labels: "+cmp.Or(reply.Value, "none"), by)
		}
		done(reply, err)
	})
}

// maxLabelsText bounds the labels that a command gives.
const maxLabelsText = 1024

// Map is the map of racks that is in force.
func (t *Topology) Map() *wire.TopologyMap { return &wire.TopologyMap{Text: t.locator.rules.String()} }

// Load replaces the map of racks. The text is read on another goroutine: a large one takes too long for the loop.
func (t *Topology) Load(args *wire.TopologyMap, by string, done func(*wire.PlaceReply, error)) {
	go func() {
		rules, err := topology.Parse("map", args.Text)
		t.host.Post(func() {
			if !t.ended {
				t.parsed(rules, err, by, done)
			}
		})
	}()
}

// parsed goes on with Load.
func (t *Topology) parsed(rules topology.Map, err error, by string, done func(*wire.PlaceReply, error)) {
	if err != nil {
		done(nil, status.Errorf(status.Invalid, "%v", err))
		return
	}
	t.load(rules, by, done)
}

func (t *Topology) load(rules topology.Map, by string, done func(*wire.PlaceReply, error)) {
	t.loading++
	t.locator.coming = rules
	records := []state.TopologyRecord{record(0, state.TopologyMap, cmp.Or(rules.String(), noRules))}
	t.commit(records, func(reply *wire.PlaceReply, err error) {
		if t.loading--; err == nil {
			t.announce("", fmt.Sprintf("map of racks: %d rules; hosts in another rack: %d", rules.Len(),
				len(reply.Hosts)), by)
		}
		done(reply, err)
	})
}

// addrOf is the address that the status has for a chunkserver. The changelog may have a loopback address.
func (t *Topology) addrOf(s state.ServerInfo) string {
	if registered := t.servers.byID[s.ID]; registered != nil {
		return registered.addr
	}
	return s.Addr
}

// HostName is the name of the host of the chunkserver at an address; "": there is none.
func (t *Topology) HostName(addr string) string {
	var name string
	for _, s := range t.host.State().Servers() {
		at := t.locator.sites[s.ID]
		if at == nil || t.addrOf(s) != addr {
			continue
		}
		if name = at.name; t.servers.byID[s.ID].connected() {
			break // others have had the address before
		}
	}
	return name
}

// announce writes a change into the log, and records it as an event.
func (t *Topology) announce(subject, text, by string) {
	t.log.Info("the topology is changed", "of", subject, "to", text, "by", by)
	t.host.Record(wire.Event{Kind: wire.EventLabelsChanged, Subject: subject, Text: text, By: by})
}

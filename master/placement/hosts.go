package placement

import "github.com/varvefs/varve/chunk"

// SetHost says on which host a server is that ServerUp has entered. Until then it shares its host with no other.
func (p *Placement) SetHost(id chunk.Server, host string) {
	if i, ok := p.lookup(id); ok && p.hosts.assign(i, host) {
		p.layout.briefs[i].host = p.hosts.of[i].id
		p.layout.relocated(p.servers[i])
		p.layout.changed()
	}
}

// OnOneHost counts the chunks that should have and do have several valid copies, but all on one host.
func (p *Placement) OnOneHost() uint64 { return p.oneHost }

// OpenHosts counts the hosts to which copies can be moved.
func (p *Placement) OpenHosts() int { return p.hosts.open }

// Exposed reports whether OnOneHost counts a chunk, and another host could take a copy.
func (p *Placement) Exposed(id chunk.ID) bool {
	ref, ok := p.table.find(id)
	if !ok {
		return false
	}
	var room sites
	s := p.table.at(ref)
	return s.flags&slotOneHost != 0 && p.hosts.openBeside(p.layout.policyIn(s).held(s, &room))
}

// onlyBeside reports whether the replacement of a copy that is away could only go to the host of the last valid one.
// That does not make up for a host, and is deleted when the host is back: it is not worth a hurry.
func (ds *domains) onlyBeside(last, away copyRef) bool {
	host := ds.of[last.server()]
	return ds.up == 1 && host.up > 1 && ds.of[away.server()] != host
}

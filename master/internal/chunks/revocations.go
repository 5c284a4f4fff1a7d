package chunks

import (
	"slices"
	"time"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	// revokeLimit is how long a chunkserver has to take a list.
	revokeLimit = 5 * time.Second
	// listRetired is how long a retired key is listed: far longer than its tokens live, also by a clock that is off.
	listRetired = 12 * boundToken
)

// Revocations tells chunkservers which tokens of credentials are void, and which keys have limits. A cluster without
// credentials sends nothing.
type Revocations struct {
	*term
	servers *Servers
	orders  *orders
	tokens  *Tokens
	last    *wire.Revocations // as all connected chunkservers have got it; nil: there is nothing to tell
}

// Update is called on the leader when the table of credentials may have changed.
func (r *Revocations) Update() {
	m := r.current()
	if m == nil || r.last != nil && slices.Equal(m.List, r.last.List) && slices.Equal(m.Limited, r.last.Limited) {
		return
	}
	r.last = m
	for _, s := range r.servers.sorted() {
		r.inform(s)
	}
}

// current makes the list from the state; nil: that has never had a credential.
func (r *Revocations) current() *wire.Revocations {
	table := state.CredentialsOf(r.host.State())
	if len(table.All())+len(table.Retired()) == 0 {
		return nil
	}
	m := &wire.Revocations{Epoch: r.host.Epoch()}
	for _, k := range table.All() {
		for _, key := range k.Keys() {
			if k.Rule.Generation > 0 {
				m.List = append(m.List, wire.Revocation{Key: key, Floor: k.Rule.Generation})
			}
			if k.Rates.Read > 0 || k.Rates.Write > 0 {
				m.Limited = append(m.Limited, wire.LimitedKey{Key: key, Rates: k.Rates})
			}
		}
	}
	since := r.host.TrustedTime() - int64(listRetired)
	for _, k := range slices.Backward(table.Retired()) {
		if k.Time >= since && len(m.List) < wire.MaxRevocations {
			m.List = append(m.List, wire.Revocation{Key: k.Key, Floor: wire.AllGenerations})
		}
	}
	return m
}

// inform sends a chunkserver the list. One that does not take it is dropped, and gets it when it registers again.
func (r *Revocations) inform(s *server) {
	conn := s.conn
	if r.last == nil || r.rollback.Behind() || !s.connected() || !conn.Features().Has(wire.Credentials) {
		return
	}
	r.tokens.greet(s) // first: a chunkserver that has restarted serves credentials once it has a list
	r.orders.send(s.id, revokeLimit, r.last, nil, func(err error) {
		if err != nil && conn.Err() == nil {
			r.log.Warn("chunkserver does not take the list of revoked credentials; it has to register again",
				"server", s.id, "addr", s.addr, "err", err)
			conn.Close()
		}
	})
}

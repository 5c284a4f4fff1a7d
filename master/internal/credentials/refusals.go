package credentials

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxRefusals bounds the refusals that are remembered: anybody who reaches a master can cause them.
const maxRefusals = 32

// refusals are the latest ones, the last first.
type refusals []wire.Refusal

// Refuse notes that a mount is refused because of what why says of its credential, and returns the error for it.
// name is "" for a key that no credential has had.
func (m *Manager) Refuse(name string, addr netip.Addr, code status.Code, why string) error {
	m.note(name, addr, why, "the credential "+why)
	if name == "" {
		return status.Errorf(code, "the credential %s", why)
	}
	return status.Errorf(code, "the credential %s %s", name, why)
}

// note adds a refusal to the list, and to the events with a whole sentence.
func (m *Manager) note(name string, addr netip.Addr, why, sentence string) {
	r := wire.Refusal{Name: name, IP: addr.String(), Reason: why, Count: 1, Time: m.now()}
	m.refusals = m.refusals.with(r)
	// All unknown keys have one subject, since the log of events has a limit for each.
	m.host.Record(wire.Event{
		Kind: wire.EventClientRefused, Subject: cmp.Or(name, "(unknown)"), Text: "a mount at " + r.IP + ": " + sentence,
	})
}

func (list refusals) with(r wire.Refusal) refusals {
	same := func(o wire.Refusal) bool { return o.Name == r.Name && o.IP == r.IP && o.Reason == r.Reason }
	if i := slices.IndexFunc(list, same); i >= 0 {
		r.Count += list[i].Count
		list = slices.Delete(list, i, i+1)
	}
	return slices.Insert(list[:min(len(list), maxRefusals-1)], 0, r)
}

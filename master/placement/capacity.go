package placement

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// Part is a server, or one of its disks.
type Part struct {
	Server chunk.Server
	Disk   uint64 // its identity; 0: the whole server
}

// supply is free space at a site.
type supply struct {
	site
	free  uint64
	group *diskGroup
}

// supplies lists the disks that take copies, by their groups, as if some parts were gone.
func (pol *policy) supplies(without []Part) []supply { return pol.suppliesOf(isUp, without) }

func isUp(srv *server) bool { return srv.up }

func (pol *policy) suppliesOf(counts func(*server) bool, without []Part) (all []supply) {
	for _, srv := range pol.l.p.servers {
		if !counts(srv) || slices.Contains(without, Part{Server: srv.info.ID}) {
			continue
		}
		for _, g := range srv.loc.groups {
			free, gone := g.free, 0
			for _, d := range g.disks {
				if slices.Contains(without, Part{Server: srv.info.ID, Disk: d.info.ID}) {
					free, gone = free-min(free, d.info.Free), gone+1
				}
			}
			if !g.draining && (gone == 0 || gone < len(g.disks)) {
				all = append(all, supply{pol.siteAt(srv.index(), g.diskKind), free, g})
			}
		}
	}
	return all
}

// division divides supplies into failure domains of one kind, each of which is to have one copy of a chunk at most.
type division struct {
	name  string        // of one, for messages
	of    []int         // by the index of the supply
	terms []class.Terms // by domain: that it can serve
	zoned bool          // the domains are racks or zones, of which the copies need only their class.Rule.Spread
}

func divide(all []supply, name string, key func(site) int32) division {
	d := division{name: name, of: make([]int, len(all))}
	var keys numbering[int32]
	for i, s := range all {
		if d.of[i] = int(keys.number(key(s.site))); d.of[i] == len(d.terms) {
			d.terms = append(d.terms, 0)
		}
		d.terms[d.of[i]] |= s.terms
	}
	return d
}

// divisions returns those by which so many copies are kept apart, the finest first. Where there are fewer hosts than
// copies, or a strict rule leaves no choice, copies share a host.
func (pol *policy) divisions(all []supply, copies int) []division {
	list := []division{divide(all, "chunkserver", func(s site) int32 { return int32(s.server) })}
	hosts := divide(all, "host", func(s site) int32 { return s.host })
	if len(hosts.terms) >= copies && (!pol.strict() || pol.shortage(hosts, copies) == nil) {
		list = append(list, hosts)
	}
	return append(list, pol.zones(all)...)
}

// zones returns the division by racks or by labels, if the rule asks for one.
func (pol *policy) zones(all []supply) []division {
	zone := func(s site) int32 {
		if s.zone == 0 {
			return -1 - int32(s.server)
		}
		return s.zone
	}
	if pol.rule.Apart() == class.ApartHost {
		return nil
	}
	d := divide(all, [...]string{class.ApartRack: "rack", class.ApartLabels: "zone"}[pol.rule.Apart()], zone)
	d.zoned = true
	return []division{d}
}

// shortage says why so many copies cannot each have a domain of their own that serves their term; nil: they can.
func (pol *policy) shortage(d division, copies int) error {
	need, have, which := copies, len(d.terms), ""
	if d.zoned {
		need = pol.rule.Spread(copies)
	}
	if m := pol.rule.Matching(); pol.rule.Labelled() && have >= need {
		for _, terms := range d.terms {
			if m.Add(terms); m.Full() {
				break
			}
		}
		spare := copies - need
		need = m.Wanted().Len()
		need, have, which = need-spare, need-m.Open().Len(), " with "+pol.describe(m.Wanted())
	}
	if have >= need {
		return nil
	}
	return errors.New("it " + d.lack(pol.rule, need, have, which))
}

// lack says that a rule needs more domains, with some labels, than there are.
func (d division) lack(rule *class.Rule, need, have int, which string) string {
	text := fmt.Sprintf("needs %d %ss%s", need, d.name, which)
	if need == 1 {
		text = "needs a " + d.name + which
	}
	if d.name == "zone" {
		text += " (of " + rule.ApartLabels().String() + ")"
	}
	switch have {
	case 0:
		text += ", and none is"
	case 1:
		text += ", and only 1 is"
	default:
		text += fmt.Sprintf(", and only %d are", have)
	}
	return text + " up and not draining"
}

// describe names the labels of some terms.
func (pol *policy) describe(terms class.Terms) string {
	var names []string
	for i := range pol.rule.Copies() {
		if name := pol.rule.Term(i); terms.Has(i) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}

// Check says, in words for an operator, why the servers that are up and do not drain cannot hold so many copies under a
// rule, or could not without some parts; nil: they can. Space does not count: see Fit.
func (l *Layout) Check(rule *class.Rule, copies int, without ...Part) error {
	pol := l.policyOf(rule)
	for _, d := range pol.divisions(pol.supplies(without), copies) {
		if err := pol.shortage(d, copies); err != nil {
			return err
		}
	}
	return nil
}

// Fit returns how many more bytes of files can be stored so that they meet a rule for so many copies, also without some
// parts. It is 0 where Check fails.
func (l *Layout) Fit(rule *class.Rule, copies int, without ...Part) uint64 {
	pol := l.policyOf(rule)
	all := pol.supplies(without)
	divisions := pol.divisions(all, copies)
	for _, d := range divisions {
		if pol.shortage(d, copies) != nil {
			return 0
		}
	}
	d, least := divisions[len(divisions)-1], uint64(math.MaxUint64)
	fit := func(terms class.Terms, copies int) uint64 {
		free := make([]uint64, len(d.terms))
		for i, s := range all {
			if s.terms&terms != 0 || terms == 0 {
				free[d.of[i]] += s.free
			}
		}
		return spread(free, copies)
	}
	if zones := rule.Spread(copies); d.zoned && zones < copies {
		least = fit(0, zones)
		d = divisions[len(divisions)-2]
	}
	least = min(least, fit(0, max(copies, 1)))
	for _, terms := range pol.termSets() {
		least = min(least, fit(terms, terms.Len()))
	}
	return least
}

// Unreserved returns how many bytes mounts may accept under a rule without a reservation, wherever a new chunk goes.
// Under a strict rule that is 0 if the disks that are not nearly full cannot meet it.
func (l *Layout) Unreserved(rule *class.Rule, copies int) uint64 {
	pol, least := l.policyOf(rule), uint64(math.MaxUint64)
	var roomy []supply
	for _, s := range pol.supplies(nil) {
		if bytes := s.group.unreserved(); bytes > 0 && (s.terms != 0 || !pol.rule.Labelled()) {
			roomy, least = append(roomy, s), min(least, bytes)
		}
	}
	short := func(d division) bool { return pol.shortage(d, copies) != nil }
	if pol.strict() && slices.ContainsFunc(pol.divisions(roomy, copies), short) {
		return 0
	}
	return least
}

// termSets returns every union of the rule's distinct terms. The copies of each must fit into the disks that serve it.
func (pol *policy) termSets() (sets []class.Terms) {
	if !pol.rule.Labelled() {
		return nil
	}
	var seen class.Terms
	for i := range pol.rule.Copies() {
		if seen.Has(i) {
			continue
		}
		var same class.Terms
		for k := range pol.rule.Copies() {
			same |= class.Terms(count(pol.rule.Term(k) == pol.rule.Term(i))) << k
		}
		for _, set := range sets {
			sets = append(sets, set|same)
		}
		sets, seen = append(sets, same), seen|same
	}
	return sets
}

// spread returns how many bytes fit into domains with some free space, if each byte is in so many of them. The largest
// cannot take more than one copy of all, so the others must hold the rest. It changes free.
func spread(free []uint64, copies int) uint64 {
	var sum uint64
	for _, n := range free {
		sum += n
	}
	fit := uint64(math.MaxUint64)
	for ; copies > 0 && len(free) > 0; copies-- {
		fit = min(fit, sum/uint64(copies))
		largest := slices.Index(free, slices.Max(free))
		sum, free[largest] = sum-free[largest], 0
	}
	return fit * uint64(count(len(free) > 0))
}

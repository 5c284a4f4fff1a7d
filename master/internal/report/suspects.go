package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/suspects"
	"github.com/varvefs/varve/wire"
)

// Bounds of what is said of faulty paths.
const (
	mostEvidence = 3  // paths that one problem spells out
	mostFindings = 10 // problems of one kind
)

// suspects names what the table of suspects blames, with the evidence.
func (f *findings) suspects() {
	l := f.Leader
	v, n := &l.Suspects, partyNames{l}
	for _, s := range v.Starved {
		f.add(wire.Problem{
			Kind: "server-descriptors", Level: wire.LevelWarning, Server: s.Server.String(),
			Text: fmt.Sprintf("Chunkserver %s has run out of file descriptors (its limit is %d): it accepts no "+
				"connections and creates no files. Nothing new is placed on it.", n.addr(s.Server), s.Have),
			Remedy: "Raise its limit of open files (LimitNOFILE in its unit, or ulimit -n), at once with 'prlimit " +
				"--pid PID --nofile=1048576' on its host. If that is not the limit that was reached, raise " +
				"fs.file-max. It is used again within seconds.",
		})
	}
	for _, s := range v.Flapping {
		f.add(wire.Problem{
			Kind: "server-flapping", Level: wire.LevelWarning, Server: s.Server.String(),
			Text: fmt.Sprintf("Chunkserver %s comes and goes: the master has lost it %d times in a row. Nothing "+
				"new is placed on it.", n.addr(s.Server), s.Losses),
			Remedy: fmt.Sprintf("Look on its host for crashes, a lack of memory or a bad link (journalctl -u "+
				"varve-chunkd, dmesg). It is used again when it has not been lost for %.0f s.",
				seconds(suspects.StableAfter)),
		})
	}
	for _, b := range v.Blamed[:min(len(v.Blamed), mostFindings)] {
		if s := l.peer(b.Server); s == nil || s.Unreachable == nil { // else addresses has named it
			f.add(n.blamed(&b))
		}
	}
	single := slices.DeleteFunc(slices.Clone(v.Single), func(p suspects.Path) bool {
		return slices.Contains(l.OutOfReach, p.Server)
	})
	for i := range min(len(single), mostFindings) {
		f.add(n.single(single[i]))
	}
	if len(v.Apart) > 0 {
		f.add(wire.Problem{
			Kind: "servers-apart", Level: wire.LevelWarning, Remedy: remedies(v.Apart),
			Text: fmt.Sprintf("Chunkservers do not reach each other: %s. Mounts send to each copy themselves, which "+
				"takes more of their bandwidth; lost copies cannot be replaced along these paths.",
				n.evidence(v.Apart, nil)),
		})
	}
}

// partyNames says what an operator calls the ends of a path.
type partyNames struct{ *Leader }

// peer finds a chunkserver; nil: it has not connected to this leader.
func (l *Leader) peer(id chunk.Server) *Peer {
	if i := slices.IndexFunc(l.Peers, func(p Peer) bool { return p.ID == id }); i >= 0 {
		return &l.Peers[i]
	}
	return nil
}

func (n partyNames) addr(id chunk.Server) string {
	if s := n.peer(id); s != nil {
		return onHost(s.Addr, s.Name)
	} else if id == 0 {
		return "the master"
	}
	return id.String()
}

func (n partyNames) name(p suspects.Party) string {
	switch {
	case p.Server != 0:
		return "chunkserver " + n.addr(p.Server)
	case p.Session == 0:
		return "the master"
	}
	if i := slices.IndexFunc(n.Mounts, func(m Mount) bool { return m.ID == p.Session }); i >= 0 {
		m := &n.Mounts[i]
		return fmt.Sprintf("mount %s:%s (%s)", m.Host, m.Mount, m.IP)
	}
	return fmt.Sprint("the mount of session ", p.Session)
}

func (n partyNames) blamed(b *suspects.Blamed) wire.Problem {
	p := wire.Problem{Kind: "link", Level: wire.LevelWarning, Remedy: remedies(b.Paths)}
	what, consequence := "has a faulty link", ""
	if !slices.ContainsFunc(b.Paths, func(p suspects.Path) bool { return p.What != wire.FaultSlow }) {
		what = "is slow"
	}
	switch {
	case b.Server != 0:
		p.Kind, p.Server, consequence = "server-link", b.Server.String(), " Nothing new is placed on it."
	case b.Session != 0:
		p.Kind = "mount-link"
	}
	name := n.name(b.Party)
	p.Text = fmt.Sprintf("%s%s %s: %s.%s", strings.ToUpper(name[:1]), name[1:], what, n.evidence(b.Paths, &b.Party),
		consequence)
	return p
}

func (n partyNames) single(path suspects.Path) wire.Problem {
	paths := []suspects.Path{path}
	p := wire.Problem{
		Kind: "path", Level: wire.LevelWarning, Remedy: remedies(paths),
		Text: fmt.Sprintf("A path is faulty: %s.", n.evidence(paths, nil)),
	}
	switch id := cmp.Or(path.Server, path.From.Server); {
	case id == 0:
	case path.From.Session == 0:
		p.Server, p.Text = id.String(), p.Text+" Nothing new is placed on this chunkserver."
	default:
		p.Server, p.Text = id.String(), p.Text+" New chunks of this mount go to other chunkservers."
	}
	return p
}

// evidence spells out the first of some paths. The subject of the sentence, if it has one, is "it".
func (n partyNames) evidence(paths []suspects.Path, subject *suspects.Party) string {
	var list []string
	more := 0
	for i, p := range paths {
		if len(list) == mostEvidence {
			more = len(paths) - i
			break
		}
		from, to := n.name(p.From), n.addr(p.Server)
		if subject != nil && *subject == p.From {
			from = "it"
		} else if subject != nil {
			to = "it"
		}
		switch p.What {
		case wire.FaultSilent:
			list = append(list, fmt.Sprintf("connections from %s to %s time out", from, to))
		case wire.FaultRefused:
			list = append(list, fmt.Sprintf("connections from %s to %s are refused or have no route", from, to))
		case wire.FaultLargeOut:
			list = append(list, fmt.Sprintf("large packets from %s to %s are lost while small ones pass", from, to))
		case wire.FaultLargeIn:
			list = append(list, fmt.Sprintf("large packets from %s to %s are lost while small ones pass", to, from))
		default:
			list = append(list, fmt.Sprintf("a probe from %s to %s took %d ms, and %.1f ms to other chunkservers",
				from, to, p.Have/1000, float64(p.Usual)/1000))
		}
		if last := len(list) - 1; slices.Contains(list[:last], list[last]) { // both ends have seen it
			list = list[:last]
		}
	}
	if more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, "; ")
}

// remedies says what helps with each kind of fault that some paths have.
func remedies(paths []suspects.Path) string {
	var list []string
	for _, p := range paths {
		text := "Open the chunkservers' data port in both directions, to mounts and to other chunkservers, and check " +
			"the routes between these hosts."
		switch p.What {
		case wire.FaultLargeOut, wire.FaultLargeIn:
			text = "Give these hosts and the switches between them the same MTU, and let ICMP pass; 'ping -M do -s " +
				"SIZE HOST' shows the largest packet that gets through. Until then small packets are sent where that " +
				"helps, which is much slower."
		case wire.FaultSlow:
			text = "Look at the load of the slow host, and at the speed and the errors of its link (top, ethtool, ip " +
				"-s link)."
		}
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return strings.Join(append(list, "The paths are probed, and used again within seconds of being mended."), " ")
}

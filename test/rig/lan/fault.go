package lan

import (
	"fmt"
	"strings"
)

// Fault describes network traffic that is dropped, in one direction.
type Fault struct {
	From, To *Host // nil: any host
	Percent  int   // of the frames that are lost; 0 means all
	Above    int   // only packets of more bytes than this; 0: all
	UDP      bool  // only UDP over IPv4
}

// Cut returns the faults that separate the hosts of a from those of b, in both directions.
func Cut(a, b []*Host) []Fault {
	var f []Fault
	for _, x := range a {
		for _, y := range b {
			f = append(f, Fault{From: x, To: y}, Fault{From: y, To: x})
		}
	}
	return f
}

// Isolate returns the faults that cut a host off from all others.
func Isolate(h *Host) []Fault { return []Fault{{From: h}, {To: h}} }

// SetFaults replaces all faults; a call without any heals the network. It needs nft, and filters on the bridge, so that
// ARP is lost as well.
func (l *LAN) SetFaults(faults ...Fault) error {
	var b strings.Builder
	b.WriteString("table bridge faults {}\nflush table bridge faults\ndelete table bridge faults\n")
	b.WriteString("table bridge faults {\n chain forward {\n  type filter hook forward priority 0;\n")
	for _, f := range faults {
		b.WriteString("  ")
		if f.From != nil {
			fmt.Fprintf(&b, "iifname %q ", f.From.port())
		}
		if f.To != nil {
			fmt.Fprintf(&b, "oifname %q ", f.To.port())
		}
		if f.UDP {
			b.WriteString("ether type ip ip protocol udp ")
		}
		if f.Above > 0 {
			fmt.Fprintf(&b, "meta length > %d ", f.Above)
		}
		if f.Percent > 0 && f.Percent < 100 {
			fmt.Fprintf(&b, "numgen random mod 100 < %d ", f.Percent)
		}
		b.WriteString("drop\n")
	}
	b.WriteString(" }\n}\n")
	l.faults = faults
	return l.bridge.pipe(b.String(), "nft", "-f", "-")
}

// Faults returns the faults of the last call of SetFaults.
func (l *LAN) Faults() []Fault { return l.faults }

// Throttle limits what a host receives to a rate as tc(8) reads it, as in "1mbit"; "" lifts the limit.
func (l *LAN) Throttle(h *Host, rate string) error {
	if rate == "" {
		return l.bridge.all("tc qdisc del dev " + h.port() + " root")
	}
	return l.bridge.all("tc qdisc replace dev " + h.port() + " root tbf rate " + rate + " burst 8kb latency 100ms")
}

package topology

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Bounds of a Map.
const (
	MaxRules = 8192
	MaxText  = 512 << 10 // bytes of Map.String
)

// mostErrors is how many wrong lines Parse names.
const mostErrors = 10

// Rule is one line of a Map.
type Rule struct {
	Addresses Range
	Rack      string
}

func (r Rule) String() string { return r.Addresses.String() + " " + r.Rack }

// Map says in which rack an address is. The zero Map has no rules.
type Map struct {
	rules  []Rule
	single map[netip.Addr]int // the last rule that has only this address
	wide   []int              // the other rules, ascending
}

// Parse reads the lines "ADDRESSES RACK" of an mfstopology.cfg, which conf.ReadText has made UTF-8. A word that begins
// with # begins a comment. Unlike MooseFS it refuses the whole text for a wrong line, which would leave hosts in
// another rack than was meant. Each line of the error begins with "NAME:LINE:".
func Parse(name, text string) (Map, error) {
	m := Map{single: map[netip.Addr]int{}}
	var wrong []error
	number, size := 0, 0
	for line := range strings.Lines(text) {
		number++
		words := strings.Fields(line)
		if i := slices.IndexFunc(words, func(w string) bool { return w[0] == '#' }); i >= 0 {
			words = words[:i]
		}
		if len(words) == 0 {
			continue
		}
		rule, err := parseRule(words)
		if err == nil {
			if size += len(rule.String()) + 1; size > MaxText || len(m.rules) == MaxRules {
				return Map{}, fmt.Errorf("%s:%d: a map has at most %d rules and %d KiB; name networks or ranges in "+
					"place of single addresses", name, number, MaxRules, MaxText>>10)
			}
			m.add(rule)
			continue
		}
		if len(wrong) == mostErrors {
			wrong = append(wrong, fmt.Errorf("%s:%d: this line is wrong too, and the rest was not read", name, number))
			break
		}
		wrong = append(wrong, fmt.Errorf("%s:%d: %w", name, number, err))
	}
	if len(wrong) > 0 {
		return Map{}, errors.Join(wrong...)
	}
	return m, nil
}

func parseRule(words []string) (Rule, error) {
	addresses, err := parseRange(words[0])
	switch {
	case err != nil:
		return Rule{}, err
	case len(words) == 1:
		return Rule{}, fmt.Errorf("the rack is missing; write it behind the address, as in '%s rack1'", words[0])
	case len(words) > 2:
		return Rule{}, fmt.Errorf("it has %d words; write the addresses and the rack without spaces in either, and # "+
			"before a comment", len(words))
	}
	rack, err := ParseRack(words[1])
	return Rule{addresses, rack}, err
}

func (m *Map) add(r Rule) {
	if r.Addresses.First == r.Addresses.Last {
		m.single[r.Addresses.First] = len(m.rules)
	} else {
		m.wide = append(m.wide, len(m.rules))
	}
	m.rules = append(m.rules, r)
}

// Lookup returns the last rule that has an address; false: none has.
func (m Map) Lookup(a netip.Addr) (Rule, bool) {
	a = a.Unmap().WithZone("")
	last, found := m.single[a]
	for _, i := range slices.Backward(m.wide) {
		if i < last {
			break
		}
		if m.rules[i].Addresses.Contains(a) {
			return m.rules[i], true
		}
	}
	if !found {
		return Rule{}, false
	}
	return m.rules[last], true
}

// Rules lists the rules in their order.
func (m Map) Rules() []Rule { return slices.Clone(m.rules) }

// Equal reports whether two maps have the same rules in the same order.
func (m Map) Equal(other Map) bool { return slices.Equal(m.rules, other.rules) }

// String is a text from which Parse makes an equal Map.
func (m Map) String() string {
	var b strings.Builder
	for _, r := range m.rules {
		b.WriteString(r.String() + "\n")
	}
	return b.String()
}

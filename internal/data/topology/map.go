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
	rules []Rule
	index index
	text  string // see String
}

// Parse reads the lines "ADDRESSES RACK" of an mfstopology.cfg, which conf.ReadText has made UTF-8. A word that begins
// with # begins a comment. Unlike MooseFS it refuses the whole text for a wrong line, which would leave hosts in
// another rack than was meant. Each line of the error begins with "NAME:LINE:".
func Parse(name, text string) (Map, error) {
	rules := make([]Rule, 0, min(strings.Count(text, "\n")+1, MaxRules))
	var printed strings.Builder
	printed.Grow(min(len(text), MaxText))
	var wrong []error
	number := 0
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
			if printed.WriteString(rule.String() + "\n"); printed.Len() > MaxText || len(rules) == MaxRules {
				return Map{}, fmt.Errorf("%s:%d: a map has at most %d rules and %d KiB; name networks or ranges in "+
					"place of single addresses", name, number, MaxRules, MaxText>>10)
			}
			rules = append(rules, rule)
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
	return Map{rules, newIndex(rules), printed.String()}, nil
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

// Lookup returns the last rule that contains a; false: there is none.
func (m Map) Lookup(a netip.Addr) (Rule, bool) {
	i := m.index.span(a.Unmap().WithZone(""))
	if i < 0 || m.index.rules[i] == 0 {
		return Rule{}, false
	}
	return m.rules[m.index.rules[i]-1], true
}

// Len counts the rules.
func (m Map) Len() int { return len(m.rules) }

// Rules lists the rules in their order.
func (m Map) Rules() []Rule { return slices.Clone(m.rules) }

// Equal reports whether two maps have the same rules in the same order.
func (m Map) Equal(other Map) bool { return m.text == other.text }

// String is a text from which Parse makes an equal Map.
func (m Map) String() string { return m.text }

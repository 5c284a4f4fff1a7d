package topology

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"strconv"
	"strings"
)

// Range is all addresses from First to Last. IPv4 addresses come before those of IPv6.
type Range struct{ First, Last netip.Addr }

// everything is "*".
var everything = Range{netip.IPv4Unspecified(), lastOf(netip.PrefixFrom(netip.IPv6Unspecified(), 0))}

// Contains reports whether a is in the range. a must not be IPv4-mapped or have a zone.
func (r Range) Contains(a netip.Addr) bool { return r.First.Compare(a) <= 0 && a.Compare(r.Last) <= 0 }

// String is the shortest form that parseRange reads.
func (r Range) String() string {
	switch {
	case r == everything:
		return "*"
	case r.First == r.Last:
		return r.First.String()
	}
	if p := netip.PrefixFrom(r.First, commonBits(r.First, r.Last)); p == p.Masked() && lastOf(p) == r.Last {
		return p.String()
	}
	return r.First.String() + "-" + r.Last.String()
}

// parseRange reads *, ADDRESS, ADDRESS/BITS, ADDRESS/MASK or ADDRESS-ADDRESS.
func parseRange(text string) (Range, error) {
	if text == "*" {
		return everything, nil
	}
	if addr, mask, ok := strings.Cut(text, "/"); ok {
		return parseNetwork(addr, mask)
	}
	from, to, isRange := strings.Cut(text, "-")
	first, err := ParseAddr(from)
	if err != nil || !isRange {
		return Range{first, first}, err
	}
	last, err := ParseAddr(to)
	switch {
	case err != nil:
		return Range{}, fmt.Errorf("the end of the range: %w", err)
	case first.Is4() != last.Is4():
		return Range{}, errors.New("one end of the range is IPv4 and the other IPv6")
	case last.Less(first):
		return Range{}, fmt.Errorf("the range ends before it begins; write %v-%v", last, first)
	}
	return Range{first, last}, nil
}

// parseNetwork ignores the bits of addr that are not in the mask, as MooseFS does.
func parseNetwork(addr, mask string) (Range, error) {
	a, err := ParseAddr(addr)
	if err != nil {
		return Range{}, err
	}
	n, err := prefixLength(mask, a)
	if err != nil {
		return Range{}, err
	}
	p := netip.PrefixFrom(a, n).Masked()
	if r := (Range{p.Addr(), lastOf(p)}); !r.Last.Is4In6() {
		return r, nil
	}
	return Range{}, errors.New("the network ends among the IPv4-mapped addresses; write those as IPv4")
}

// prefixLength reads what follows the slash behind an address.
func prefixLength(mask string, of netip.Addr) (int, error) {
	if n, err := strconv.ParseUint(mask, 10, 8); err == nil && int(n) <= of.BitLen() {
		return int(n), nil
	}
	if m, ok := parseIPv4(mask); ok && of.Is4() {
		n := commonBits(m, netip.AddrFrom4([4]byte{255, 255, 255, 255}))
		if netip.PrefixFrom(m, n).Masked().Addr() != m {
			return 0, fmt.Errorf("the mask %s has a one behind a zero", mask)
		}
		return n, nil
	}
	return 0, fmt.Errorf("%.40q behind the / is neither a number from 0 to %d nor, for IPv4, a mask such as "+
		"255.255.255.0", mask, of.BitLen())
}

// ParseAddr reads an IP address, that of IPv6 with or without brackets.
func ParseAddr(text string) (netip.Addr, error) {
	if a, ok := parseIPv4(text); ok {
		return a, nil
	}
	bare := text
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		bare = text[1 : len(text)-1]
	}
	if a, err := netip.ParseAddr(bare); err == nil && a.Zone() == "" {
		return a.Unmap(), nil
	}
	hint := "write it as in 192.0.2.7 or 2001:db8::7"
	switch _, err := netip.ParseAddrPort(text); {
	case err == nil:
		hint = "leave out the port"
	case strings.Contains(text, "%"):
		hint = "leave out the zone"
	case text != "" && strings.Trim(text, "0123456789.") == "":
		hint = "it takes four numbers from 0 to 255"
	case strings.ContainsAny(text, "–—−"):
		hint = "write a plain - between the ends of a range"
	}
	return netip.Addr{}, fmt.Errorf("%.60q is no IP address; %s", text, hint)
}

// parseIPv4 takes numbers with leading zeros for decimal, as MooseFS does. Package netip refuses them.
func parseIPv4(text string) (netip.Addr, bool) {
	var b [4]byte
	for i := range b {
		part, rest, more := strings.Cut(text, ".")
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil || more != (i < len(b)-1) {
			return netip.Addr{}, false
		}
		b[i], text = byte(n), rest
	}
	return netip.AddrFrom4(b), true
}

// lastOf is the highest address of a network.
func lastOf(p netip.Prefix) netip.Addr {
	b := bytes.Repeat([]byte{0xff}, p.Addr().BitLen()/8)
	for i, own := range p.Addr().AsSlice() {
		b[i] = own | b[i]>>min(max(p.Bits()-8*i, 0), 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}

// commonBits counts the leading bits in which two addresses of one family agree.
func commonBits(a, b netip.Addr) (n int) {
	other := b.AsSlice()
	for i, own := range a.AsSlice() {
		if n += bits.LeadingZeros8(own ^ other[i]); own != other[i] {
			break
		}
	}
	return n
}

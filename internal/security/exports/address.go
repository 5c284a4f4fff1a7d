package exports

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/varvefs/varve/codec"
)

// Address is an IPv6 address, or an IPv4 address mapped into IPv6.
type Address [16]byte

// AddressOf converts a netip.Addr to an Address.
func AddressOf(a netip.Addr) Address { return a.As16() }

// Addr returns a as a netip.Addr, with IPv4 unmapped.
func (a Address) Addr() netip.Addr { return netip.AddrFrom16(a).Unmap() }

func (a Address) String() string { return a.Addr().String() }

// Fields encodes or decodes the address.
func (a *Address) Fields(c *codec.Codec) {
	for i := range a {
		c.U8(&a[i])
	}
}

// mappedBits is the prefix length of IPv4-mapped addresses.
const mappedBits = 96

// Range has the addresses from First to Last.
type Range struct{ First, Last Address }

// Everywhere has all addresses.
var Everywhere = masked(Address{}, Address{})

// allIPv4 is the range of all IPv4 addresses.
var allIPv4 = masked(AddressOf(netip.IPv4Unspecified()), maskOf(mappedBits))

func maskOf(bits int) (mask Address) {
	for i := range bits {
		mask[i/8] |= 0x80 >> (i % 8)
	}
	return mask
}

func masked(a, mask Address) (r Range) {
	for i := range a {
		r.First[i], r.Last[i] = a[i]&mask[i], a[i]|^mask[i]
	}
	return r
}

// Contains reports whether an address is in the range.
func (r Range) Contains(a Address) bool {
	return r.First.atMost(&a) && a.atMost(&r.Last)
}

// atMost reports whether a <= b. It compares 64-bit words for speed: loading exports checks each line for each enrolled
// key.
func (a *Address) atMost(b *Address) bool {
	x, y := binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:])
	return x < y || x == y && binary.BigEndian.Uint64(a[8:]) <= binary.BigEndian.Uint64(b[8:])
}

// Fields encodes or decodes the range.
func (r *Range) Fields(c *codec.Codec) {
	r.First.Fields(c)
	r.Last.Fields(c)
}

// String returns the shortest form of the range in an exports file.
func (r Range) String() string {
	switch {
	case r == Everywhere:
		return "*"
	case r.First == r.Last:
		return r.First.String()
	}
	size := r.First.Addr().BitLen()
	for bits := range size {
		if masked(r.First, maskOf(128-size+bits)) == r {
			return r.First.String() + "/" + strconv.Itoa(bits)
		}
	}
	return r.First.String() + "-" + r.Last.String()
}

// checkMask checks the mask of a network that parseRange has read as r. A mask with gaps admits all from the lowest
// address that it matches to the highest, as in MooseFS. That is an error if these differ in their first byte, and else
// a warning.
func checkMask(text string, r Range) (warning string, err error) {
	base, _, isNetwork := strings.Cut(text, "/")
	a, _ := ParseAddress(base)
	const first = mappedBits / 8
	switch gaps := strings.Contains(r.String(), "-"); {
	case !isNetwork:
	case gaps && r.First[first] != r.Last[first]:
		return "", fmt.Errorf("its mask has gaps, and would admit %v; write one as 255.255.255.0, or /24", r)
	case gaps:
		return fmt.Sprintf("the mask has gaps, and admits all of %v; write one as 255.255.255.0, or /24", r), nil
	case (r == allIPv4 || r == Everywhere) && a != r.First:
		return "a mask of 0 admits every host; write the address alone for one host, or * for all", nil
	}
	return "", nil
}

// MarshalText is String.
func (r Range) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses a range as an exports file writes it.
func (r *Range) UnmarshalText(text []byte) (err error) {
	*r, err = parseRange(string(text))
	return err
}

var errAddress = errors.New("write *, 10.0.0.7, 10.0.0.0/24, 10.0.0.0/255.255.255.0, 10.0.0.4-10.0.0.9 or fd06::/64, " +
	"and no names of hosts")

func parseRange(text string) (Range, error) {
	if text == "*" {
		return Everywhere, nil
	}
	if from, to, ok := strings.Cut(text, "-"); ok {
		first, err1 := ParseAddress(from)
		last, err2 := ParseAddress(to)
		switch {
		case err1 != nil || err2 != nil || first.Addr().Is4() != last.Addr().Is4():
			return Range{}, errAddress
		case last.Addr().Less(first.Addr()):
			return Range{}, errors.New("it ends before it begins")
		}
		return Range{first, last}, nil
	}
	base, size, isNetwork := strings.Cut(text, "/")
	a, err := ParseAddress(base)
	if err != nil || !isNetwork {
		return Range{a, a}, err
	}
	width := a.Addr().BitLen()
	if bits, err := strconv.ParseUint(size, 10, 8); err == nil && int(bits) <= width {
		return masked(a, maskOf(128-width+int(bits))), nil
	}
	mask, err := ParseAddress(size)
	if err != nil || !a.Addr().Is4() || !mask.Addr().Is4() {
		return Range{}, errAddress
	}
	all := maskOf(mappedBits)
	copy(mask[:mappedBits/8], all[:])
	return masked(a, mask), nil
}

// ParseAddress parses one address. Leading zeros in the numbers of an IPv4 address are ignored.
func ParseAddress(text string) (Address, error) {
	if strings.Contains(text, ":") {
		a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
		if err != nil || a.Zone() != "" {
			return Address{}, errAddress
		}
		return AddressOf(a), nil
	}
	var a [4]byte
	parts := strings.Split(text, ".")
	if len(parts) != len(a) {
		return Address{}, errAddress
	}
	for i, part := range parts {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return Address{}, errAddress
		}
		a[i] = byte(n)
	}
	return AddressOf(netip.AddrFrom4(a)), nil
}

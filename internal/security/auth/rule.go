package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// MaxNetworks bounds Rule.From.
const MaxNetworks = 64

// Rule is what the holder of a credential may do. A rule that is shared is immutable: a change makes another.
type Rule struct {
	Root        inode.Ino // the holder can reach nothing outside this directory
	ReadOnly    bool
	Admin       bool      // root on the mount may set quotas and protecting flags
	EncryptData bool      // connections to chunkservers are encrypted, too
	MapRoot     *User     // the user that root is mapped to; nil: root is not mapped
	MapAll      *User     // the user that all are mapped to, except root if MapRoot is set; nil: no mapping
	Limits      *Limits   // nil: none
	From        []Network // from where mounts may come; none: from anywhere
	Expires     int64     // nanoseconds since 1970; 0: never
	Generation  uint32    // counts the changes of the credential's rule

	// Mirror limits the holder to the snapshots of Root, and lets it keep some of its own. It implies ReadOnly and
	// excludes Admin.
	Mirror bool
}

// Fields encodes or decodes the rule. The layout is in the changelog and in images, too.
func (r *Rule) Fields(c *codec.Codec) {
	codec.Uint(c, &r.Root)
	c.Bool(&r.ReadOnly)
	r.roleFields(c)
	c.Bool(&r.EncryptData)
	codec.Optional(c, &r.MapRoot)
	codec.Optional(c, &r.MapAll)
	codec.Optional(c, &r.Limits)
	codec.List(c, &r.From, MaxNetworks, networkSize, func(c *codec.Codec, n *Network) { n.Fields(c) })
	c.I64(&r.Expires)
	c.U32(&r.Generation)
}

// roleFields encodes or decodes Admin and Mirror in the one byte that was Admin's, so that earlier versions refuse a
// mirror's rule.
func (r *Rule) roleFields(c *codec.Codec) {
	const admin, mirror = 1, 2
	var role uint8
	if r.Mirror {
		role = mirror
	} else if r.Admin {
		role = admin
	}
	if c.U8(&role); !c.Decoding() {
		return
	}
	if r.Admin, r.Mirror = role == admin, role == mirror; role > mirror {
		c.Fail(fmt.Errorf("the role of a rule is %d", role))
	}
}

// Expired reports whether the rule has ended by now, in nanoseconds since 1970.
func (r *Rule) Expired(now int64) bool { return r.Expires != 0 && now >= r.Expires }

// Admits reports whether a mount may come from addr.
func (r *Rule) Admits(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return len(r.From) == 0 || slices.ContainsFunc(r.From, func(n Network) bool { return n.Prefix().Contains(addr) })
}

// User is a user with one group.
type User struct {
	Uid uint32 `json:"uid"`
	Gid uint32 `json:"gid"`
}

// Fields encodes or decodes the user.
func (u *User) Fields(c *codec.Codec) {
	c.U32(&u.Uid)
	c.U32(&u.Gid)
}

func (u User) String() string { return fmt.Sprintf("%d:%d", u.Uid, u.Gid) }

// Network is a range of addresses. An IPv4 network is stored as IPv4-mapped IPv6.
type Network struct {
	Addr [16]byte
	Bits uint8 // the prefix length within Addr
}

const (
	networkSize = 16 + 1
	mappedBits  = 96 // the prefix length of IPv4-mapped addresses
)

// ParseNetwork reads an address, alone or with the length of a prefix.
func ParseNetwork(text string) (Network, error) {
	p, err := netip.ParsePrefix(text)
	if !strings.Contains(text, "/") {
		var addr netip.Addr
		addr, err = netip.ParseAddr(text)
		p = netip.PrefixFrom(addr, addr.BitLen())
	}
	if err != nil {
		return Network{}, fmt.Errorf("%q is no address or network, as 10.0.0.7 and 10.0.0.0/24 are", text)
	}
	n := Network{Addr: p.Masked().Addr().As16(), Bits: uint8(p.Bits())}
	if p.Addr().Is4() {
		n.Bits += mappedBits
	}
	return n, nil
}

// Prefix returns n as a netip.Prefix. The result is invalid, and contains nothing, if n has too many bits.
func (n Network) Prefix() netip.Prefix {
	addr := netip.AddrFrom16(n.Addr)
	if addr.Is4In6() && n.Bits >= mappedBits {
		return netip.PrefixFrom(addr.Unmap(), int(n.Bits-mappedBits))
	}
	return netip.PrefixFrom(addr, int(n.Bits))
}

func (n Network) String() string { return n.Prefix().String() }

// Fields encodes or decodes the network.
func (n *Network) Fields(c *codec.Codec) {
	for i := range n.Addr {
		c.U8(&n.Addr[i])
	}
	c.U8(&n.Bits)
}

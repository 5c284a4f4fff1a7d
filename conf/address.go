package conf

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"unicode"
)

// Ports that an address without one means: of masters for mounts and tools, and for each other.
const (
	ClientPort = "9421"
	VoterPort  = "9419"
)

// ParseAddress reads where somebody listens, in each way in which it is written: HOST:PORT, [IPv6]:PORT,
// and with port in the place of one left out, HOST, IPv6 and [IPv6]. An IPv6 address may name its zone.
// It gives HOST:PORT as net.Dial takes it.
func ParseAddress(text, port string) (string, error) {
	text = strings.TrimSpace(text)
	host := text
	if _, err := netip.ParseAddr(text); err != nil {
		host = strings.TrimSuffix(text, ":")
		if h, p, err := net.SplitHostPort(host); err == nil {
			host, port = h, p
		} else if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
			host = host[1 : len(host)-1]
		}
	}
	ip, err := netip.ParseAddr(host)
	literal := err == nil && !strings.ContainsAny(ip.Zone(), "[]")
	named := host != "" && !strings.ContainsAny(host, ":%[]/#=,; \t\n")
	if number, portErr := net.LookupPort("tcp", port); !literal && !named || portErr != nil || number == 0 {
		return "", fmt.Errorf("%q is not HOST:PORT; write for example 192.0.2.1:9421 or [2001:db8::1]:9421", text)
	}
	return net.JoinHostPort(host, port), nil
}

// ParseAddresses reads a list of them, separated by commas or blanks.
func ParseAddresses(text, port string) (list []string, err error) {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }) {
		addr, err := ParseAddress(word, port)
		if err != nil {
			return nil, err
		}
		list = append(list, addr)
	}
	return list, nil
}

// ParseSource reads what is to be mounted: MASTERS, MASTERS:/DIRECTORY, or only :/DIRECTORY for the masters of the
// configuration, which are none here. What stands before a # is the name of a program or a type: as
// in "mfs#HOST:/", or in the first column of df.
func ParseSource(text, port string) (masters []string, directory string, err error) {
	list, directory := strings.TrimSpace(text), "/"
	if strings.HasPrefix(list, "/") {
		list = ":" + list
	}
	if i := strings.Index(list, ":/"); i >= 0 {
		list, directory = list[:i], list[i+1:]
	}
	if _, rest, ok := strings.Cut(list, "#"); ok {
		list = rest
	}
	masters, err = ParseAddresses(list, port)
	if err != nil {
		return nil, "", fmt.Errorf("%q is not HOST[:PORT][:/SUBDIR]: %w", text, err)
	}
	return masters, directory, nil
}

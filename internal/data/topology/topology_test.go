package topology

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

const sample = `# Racks of the site.
*	Elsewhere
  192.0.2.0/24   dc1|row1|r1   # the first
192.0.2.77/255.255.255.192 dc1|row1|r2
192.0.2.070 7
192.0.2.200 never
192.0.2.190-192.0.2.210 DC1|row2|r1

2001:DB8::/32 dc2
[2001:db8::5]-[2001:db8::9] dc2|r1
::ffff:198.51.100.1 mapped
`

func TestLookup(t *testing.T) {
	m, err := Parse("f", strings.ReplaceAll(sample, "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	for addr, want := range map[string]string{
		"203.0.113.1": "elsewhere", "fe80::1%eth0": "elsewhere", "192.0.2.0": "dc1|row1|r1",
		"192.0.2.63": "dc1|row1|r1", "192.0.2.64": "dc1|row1|r2", "192.0.2.127": "dc1|row1|r2",
		"192.0.2.128": "dc1|row1|r1", "192.0.2.70": "7", "::ffff:192.0.2.70": "7", "192.0.2.190": "dc1|row2|r1",
		"192.0.2.200": "dc1|row2|r1", "192.0.2.210": "dc1|row2|r1", "192.0.2.211": "dc1|row1|r1",
		"2001:db8:1::": "dc2", "2001:db8::9": "dc2|r1", "2001:db8::a": "dc2", "198.51.100.1": "mapped",
	} {
		if r, ok := m.Lookup(netip.MustParseAddr(addr)); !ok || r.Rack != want {
			t.Errorf("%s is in %q, want %q", addr, r.Rack, want)
		}
	}
	if r, ok := m.Lookup(netip.Addr{}); ok {
		t.Errorf("no address is in %v", r)
	}
	if r, ok := (Map{}).Lookup(netip.MustParseAddr("192.0.2.1")); ok {
		t.Errorf("an empty map has %v", r)
	}
	const want = "* elsewhere\n192.0.2.0/24 dc1|row1|r1\n192.0.2.64/26 dc1|row1|r2\n192.0.2.70 7\n192.0.2.200 never\n" +
		"192.0.2.190-192.0.2.210 dc1|row2|r1\n2001:db8::/32 dc2\n2001:db8::5-2001:db8::9 dc2|r1\n198.51.100.1 mapped\n"
	if m.String() != want {
		t.Errorf("it is written as\n%s", m)
	}
}

var wrongLines = map[string]string{
	"192.0.2.1":                           "the rack is missing",
	"192.0.2.1 # r1":                      "the rack is missing",
	"192.0.2.1 rack 1":                    "it has 3 words",
	"192.0.2.1 - 192.0.2.9 r1":            "it has 4 words",
	"192.0.2.256 r1":                      "four numbers from 0 to 255",
	"192.0.2/24 r1":                       "four numbers from 0 to 255",
	"store1 r1":                           `"store1" is no IP address`,
	"192.0.2.1:9422 r1":                   "leave out the port",
	"fe80::1%eth0 r1":                     "leave out the zone",
	"192.0.2.1–192.0.2.9 r1":              "a plain -",
	"192.0.2.1-9 r1":                      "the end of the range",
	"192.0.2.9-192.0.2.1 r1":              "write 192.0.2.1-192.0.2.9",
	"192.0.2.1-2001:db8::1 r1":            "IPv4 and the other IPv6",
	"192.0.2.0/33 r1":                     "from 0 to 32",
	"2001:db8::/255.0.0.0 r1":             "from 0 to 128",
	"::/80 r1":                            "IPv4-mapped",
	"192.0.2.0/255.0.255.0 r1":            "a one behind a zero",
	"192.0.2.1 a||b":                      "a name is missing",
	`192.0.2.1 "r1"`:                      "quotation marks",
	"192.0.2.1 r\x1b[2J":                  "cannot be printed",
	"* " + strings.Repeat("r", MaxRack+1): "at most 255 bytes",
}

func TestWrongLine(t *testing.T) {
	for line, want := range wrongLines {
		m, err := Parse("f.cfg", "* good\n\n"+line)
		if err == nil || !strings.HasPrefix(err.Error(), "f.cfg:3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", line, err, want)
		}
		if len(m.Rules()) > 0 {
			t.Errorf("%q: the other lines are taken", line)
		}
	}
}

func TestBounds(t *testing.T) {
	_, err := Parse("f", strings.Repeat("wrong\n", 1000))
	if lines := strings.Split(fmt.Sprint(err), "\n"); len(lines) != mostErrors+1 {
		t.Errorf("%d lines of errors", len(lines))
	}
	for _, text := range []string{
		strings.Repeat("* r\n", MaxRules+1), strings.Repeat("* "+strings.Repeat("r", MaxRack)+"\n", MaxText/MaxRack),
	} {
		if _, err := Parse("f", text); !strings.Contains(fmt.Sprint(err), "a map has at most") {
			t.Errorf("%d bytes: %v", len(text), err)
		}
	}
}

func TestParseRack(t *testing.T) {
	for text, want := range map[string]string{"": "", " \t": "", " R1\r": "r1", "DC1 | Süd": "dc1|süd"} {
		if got, err := ParseRack(text); got != want || err != nil {
			t.Errorf("%q is %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"rack 1", "|", "a|", "#1", "\xff"} {
		if got, err := ParseRack(text); err == nil {
			t.Errorf("%q is %q", text, got)
		}
	}
}

func TestDistance(t *testing.T) {
	for _, k := range []struct {
		a, b string
		want int
	}{
		{"", "", 1}, {"a|b", "a|b", 1}, {"1", "2", 2}, {"", "a", 2}, {"r1", "r10", 2}, {"a|b|c", "a|b|d", 2},
		{"a|b", "a|b|c", 2}, {"a|b|c", "a|d|c", 3}, {"a|b|c", "a|d", 3}, {"a|b|c", "", 4}, {"a|b|c", "d|b|c", 4},
	} {
		if there, back := Distance(k.a, k.b), Distance(k.b, k.a); there != k.want || back != k.want {
			t.Errorf("%q and %q: %d and %d, want %d", k.a, k.b, there, back, k.want)
		}
	}
}

// FuzzParse: what is read is written so that it is read alike, and Lookup finds what a walk through all rules does.
func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("* a\n10.0.0.0/8 b\n10.0.0.9-10.0.1.0 c\n10.0.0.0/24 d\n10.0.0.7 e\n" +
		"10.0.0.0/28 f\n255.0.0.0/8 g\nff00::/8 h\n")
	f.Add("0.0.0.0/0 a\n::/0 b\n::-::1 c\n0.0.0.0/0.0.0.0 d\n")
	for line := range wrongLines {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m, err := Parse("f", text)
		if err != nil {
			return
		}
		if again, err := Parse("f", m.String()); err != nil || !again.Equal(m) {
			t.Fatalf("%q is read as %q, %v", m, again, err)
		}
		rules := m.Rules()
		slices.Reverse(rules)
		for _, r := range rules {
			first, last := r.Addresses.First, r.Addresses.Last
			for _, a := range []netip.Addr{first.Prev(), first, last, last.Next()} {
				var want Rule
				if i := slices.IndexFunc(rules, func(r Rule) bool { return r.Addresses.Contains(a.Unmap()) }); i >= 0 {
					want = rules[i]
				}
				if got, _ := m.Lookup(a); got != want {
					t.Fatalf("%v has the rule %v, want %v", a, got, want)
				}
			}
		}
	})
}

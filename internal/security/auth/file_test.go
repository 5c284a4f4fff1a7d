package auth

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
)

var someFile = &File{
	Name: "render", Cluster: "c1", Masters: []string{"m1:9421", "[fd06::1]:9421"}, Pin: PublicKey{1},
	Key: KeyFromSeed([32]byte{0xab}),
}

const (
	zeros    = "00000000000000000000000000000000000000000000000000000000000000"
	someText = "name = render\ncluster = c1\nmasters = m1:9421, [fd06::1]:9421\n" +
		"pin = 01" + zeros + "\nkey = ab" + zeros + "\n"
)

func TestFile(t *testing.T) {
	if !strings.HasSuffix(someFile.Text(), "\n"+someText) {
		t.Errorf("the file is\n%s", someFile.Text())
	}
	for _, text := range []string{
		someFile.Text(),
		"\uFEFF" + strings.ReplaceAll(someText, "\n", "\r\n"),
		strings.NewReplacer(" = ", "=\t\"", "\n", "\" # note\n\n", "key", "KEY").Replace(someText),
		someText + "later = something",
	} {
		if f, err := ParseFile(text); !reflect.DeepEqual(f, someFile) {
			t.Errorf("%q is read as %+v, %v", text, f, err)
		}
	}
	for text, want := range map[string]string{
		"":                         "no line 'name",
		"ab" + zeros:               "line 1 is not",
		someText[:len(someText)-9]: "its key is not",
		someText + someText:        "line 6 repeats",
		strings.Replace(someText, "pin = 01", "pin = ", 1): "its pin is not",
	} {
		_, err := ParseFile(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "000") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzFile(f *testing.F) {
	f.Add(someFile.Text())
	f.Fuzz(func(t *testing.T, text string) {
		file, err := ParseFile(text)
		if err != nil {
			return
		}
		if again, err := ParseFile(file.Text()); !reflect.DeepEqual(again, file) {
			t.Fatalf("%+v is read again as %+v, %v", file, again, err)
		}
	})
}

func TestAdmits(t *testing.T) {
	for _, c := range []struct{ network, printed, in, out string }{
		{"10.1.2.3/16", "10.1.0.0/16", "::ffff:10.1.9.9", "10.2.0.0"},
		{"10.1.2.3", "10.1.2.3/32", "10.1.2.3", "10.1.2.4"},
		{"0.0.0.0/0", "0.0.0.0/0", "192.0.2.1", "fd06::1"},
		{"::ffff:10.0.0.0/104", "10.0.0.0/8", "10.9.9.9", "11.0.0.0"},
		{"fe80::/64", "fe80::/64", "fe80::1%eth0", "10.0.0.1"},
	} {
		n, err := ParseNetwork(c.network)
		r := &Rule{From: []Network{n}}
		if err != nil || n.String() != c.printed || !r.Admits(netip.MustParseAddr(c.in)) ||
			r.Admits(netip.MustParseAddr(c.out)) || r.Admits(netip.Addr{}) {
			t.Errorf("%+v: %v, %v", c, n, err)
		}
	}
	for _, text := range []string{"", "host", "10.0.0.0/33", "10.0.0", "*"} {
		if n, err := ParseNetwork(text); err == nil {
			t.Errorf("%q is %v", text, n)
		}
	}
}

package conf

import (
	"net"
	"slices"
	"testing"
)

// TestParseAddress: every way in which an address is written names the same place.
func TestParseAddress(t *testing.T) {
	for text, want := range map[string]string{
		"mfsmaster": "mfsmaster:9421", "mfsmaster:": "mfsmaster:9421", "mfsmaster:7": "mfsmaster:7", " m.example.org. ": "m.example.org.:9421",
		"192.0.2.1": "192.0.2.1:9421", "192.0.2.1:7": "192.0.2.1:7", "my_host-1": "my_host-1:9421",
		"fd06::1": "[fd06::1]:9421", "fd06::": "[fd06::]:9421", "::1": "[::1]:9421", "[fd06::1]": "[fd06::1]:9421", "[fd06::1]:": "[fd06::1]:9421",
		"[fd06::1]:7": "[fd06::1]:7", "fd06:0:0:0:0:0:0:1": "[fd06:0:0:0:0:0:0:1]:9421",
		"fe80::1%eth0": "[fe80::1%eth0]:9421", "[fe80::1%eth0]:7": "[fe80::1%eth0]:7",
		"": "", ":": "", ":9421": "", "a:b": "", "a:0": "", "a:99999": "", "a:1:2": "", "[fd06::1": "", "fd06::1]": "", "[mfsmaster": "", "a b": "", "a/b": "",
		"[]:1": "", "fd06::g": "", "eth0%": "",
	} {
		got, err := ParseAddress(text, ClientPort)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

// TestParseSource: lines of fstab, arguments of mount commands, and what df shows.
func TestParseSource(t *testing.T) {
	for text, want := range map[string]struct {
		masters   []string
		directory string
	}{
		"":                            {nil, "/"},
		":/sub":                       {nil, "/sub"},
		"/sub":                        {nil, "/sub"},
		"m":                           {[]string{"m:9421"}, "/"},
		"m:/":                         {[]string{"m:9421"}, "/"},
		"mfsmaster:9421:/a b":         {[]string{"mfsmaster:9421"}, "/a b"},
		"mfsmaster:9421:":             {[]string{"mfsmaster:9421"}, "/"},
		"mfs#m:/sub:/x":               {[]string{"m:9421"}, "/sub:/x"},
		"m:/a#b":                      {[]string{"m:9421"}, "/a#b"},
		"varve#127.0.0.1:1,[::1]:2":   {[]string{"127.0.0.1:1", "[::1]:2"}, "/"},
		"fd06::1:/sub":                {[]string{"[fd06::1]:9421"}, "/sub"},
		"fd06:::/sub":                 {[]string{"[fd06::]:9421"}, "/sub"},
		"[fd06::1]:9421:/sub":         {[]string{"[fd06::1]:9421"}, "/sub"},
		"[fd06::1]:9421,m2:/projects": {[]string{"[fd06::1]:9421", "m2:9421"}, "/projects"},
	} {
		masters, directory, err := ParseSource(text, ClientPort)
		if err != nil || !slices.Equal(masters, want.masters) || directory != want.directory {
			t.Errorf("%q: %q, %q, %v; want %q, %q", text, masters, directory, err, want.masters, want.directory)
		}
	}
	if _, _, err := ParseSource("[:/", ClientPort); err == nil {
		t.Error("a source without a host is not refused")
	}
}

func FuzzParseAddress(f *testing.F) {
	f.Add("[fe80::1%eth0]:7")
	f.Add("a:1")
	f.Add("::%]0")
	f.Fuzz(func(t *testing.T, text string) {
		addr, err := ParseAddress(text, ClientPort)
		if err != nil {
			return
		}
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			t.Errorf("%q gives %q", text, addr)
		}
		if again, err := ParseAddress(addr, "1"); again != addr || err != nil {
			t.Errorf("%q gives %q, and that %q, %v", text, addr, again, err)
		}
	})
}

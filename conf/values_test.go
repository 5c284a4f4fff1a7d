package conf

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// given sets one setting in each way that there is. plain: as a TOML number or word.
func given(t *testing.T, section, key, text string, plain bool) map[string]func() (*File, error) {
	t.Helper()
	ways := map[string]func() (*File, error){
		"file": func() (*File, error) {
			return Load(write(t, "["+section+"]\n"+key+" = "+strconv.Quote(text)+"\n"), nil)
		},
		"environment": func() (*File, error) {
			return Load("", []string{"VARVE_" + strings.ToUpper(section+"_"+strings.ReplaceAll(key, "-", "_")) + "=" + text})
		},
		"flag": func() (*File, error) {
			f := Default()
			for _, s := range f.Settings(section) {
				if s.Key == key {
					return f, s.Set(text)
				}
			}
			t.Fatalf("there is no setting %s.%s", section, key)
			return nil, nil
		},
	}
	if plain {
		ways["file, plain"] = func() (*File, error) { return Load(write(t, "["+section+"]\n"+key+" = "+text+"\n"), nil) }
	}
	return ways
}

// TestValues: a value means the same in a file, in the environment and as a flag.
func TestValues(t *testing.T) {
	for _, c := range []struct {
		section, key, text string
		plain              bool
		want               string // as String gives it, or
		err                string // what the message has
	}{
		{"mount", "timeout", "10s", false, "10s", ""},
		{"mount", "timeout", "1h30m", false, "1h30m0s", ""},
		{"mount", "timeout", "30", true, "30s", ""},
		{"mount", "timeout", "0.5", true, "500ms", ""},
		{"mount", "timeout", "0", true, "0s", ""},
		{"mount", "timeout", "1e2", true, "1m40s", ""},
		{"mount", "timeout", " 10 s ", false, "10s", ""},
		{"mount", "timeout", "10S", false, "10s", ""},
		{"mount", "timeout", "10 sec", false, "10s", ""},
		{"mount", "timeout", "5 min", false, "5m0s", ""},
		{"mount", "timeout", "1 hour 30 minutes", false, "1h30m0s", ""},
		{"mount", "timeout", "1.5 days", false, "36h0m0s", ""},
		{"chunkd", "scrub", "2w", false, "336h0m0s", ""},
		{"chunkd", "scrub", "2592000", true, "720h0m0s", ""},
		{"master", "session-lease", "10", true, "10s", ""},
		{"master", "session-lease", "10000000000", true, "10s", ""}, // nanoseconds, as it was read once
		{"mount", "timeout", "5M", false, "", `"5M" is not a duration: M may be minutes or months; write for example`},
		{"mount", "timeout", "-1", true, "", `"-1" is not a duration: it is negative`},
		{"mount", "timeout", "-5s", false, "", "it is negative"},
		{"mount", "timeout", "inf", false, "", "is not a duration"},
		{"mount", "timeout", "nan", false, "", "is not a duration"},
		{"mount", "timeout", "", false, "", `"" is not a duration`},
		{"mount", "timeout", "s", false, "", "is not a duration"},
		{"mount", "timeout", "1:30", false, "", "is not a duration"},
		{"mount", "timeout", "1h 30", false, "", "is not a duration"},
		{"mount", "timeout", "0,5", false, "", "is not a duration"},
		{"mount", "timeout", "2 months", false, "", "is not a duration"},
		{"mount", "timeout", "200000 weeks", false, "", "is not a duration"},
		{"mount", "timeout", "1ns", false, "", "1ns is less than 10ms"},
		{"master", "session-lease", "365d", false, "", "8760h0m0s is more than 24h"},
		{"master", "session-lease", "10000000", true, "", "is more than 24h; a number without a unit is seconds"},
		{"mount", "timeout", "true", true, "", "is not a duration"},

		{"mount", "cache", "512MiB", false, "512MiB", ""},
		{"mount", "cache", "64 MB", false, "62500KiB", ""},
		{"mount", "cache", "1G", false, "1GiB", ""},
		{"mount", "cache", "1g", false, "1GiB", ""},
		{"mount", "cache", "1048576", true, "1MiB", ""},
		{"mount", "cache", "65536 bytes", false, "64KiB", ""},
		{"mount", "cache", "256", true, "", "256 is less than 64KiB; a number without a unit is bytes"},
		{"mount", "cache", "-1", true, "", `"-1" is not a size; write for example 256MiB`},
		{"mount", "cache", "10%", false, "", `"10%" is not a size`},
		{"mount", "cache", "", false, "", `"" is not a size`},

		{"chunkd", "lend", "false", true, "false", ""},
		{"chunkd", "lend", "no", false, "false", ""},
		{"chunkd", "lend", "Off", false, "false", ""},
		{"chunkd", "lend", "YES", false, "true", ""},
		{"chunkd", "lend", "0", true, "false", ""},
		{"chunkd", "lend", "maybe", false, "", `"maybe" is neither true nor false`},

		{"master", "images-kept", "5", true, "5", ""},
		{"master", "images-kept", " 5", false, "5", ""},
		{"master", "images-kept", "2.5", true, "", `"2.5" is not a whole number`},
		{"master", "images-kept", "-1", true, "", "-1 is less than 1"},
		{"master", "images-kept", "10MiB", false, "", "is not a whole number"},

		{"chunkd", "listen", "[::1]:9422", false, "[::1]:9422", ""},
		{"chunkd", "listen", "192.0.2.1", false, "", `"192.0.2.1" is not HOST:PORT; write for example`},
		{"chunkd", "listen", "192.0.2.1:99999", false, "", "is not HOST:PORT"},
		{"cluster", "masters", "a:1, b:2", false, "a:1,b:2", ""},
		{"cluster", "masters", "a b:1", false, "a:9421,b:1", ""},
		{"cluster", "masters", "192.0.2.1", false, "192.0.2.1:9421", ""},
		{"cluster", "masters", "fd06::1, [fd06::2], [fd06::3]:5", false, "[fd06::1]:9421,[fd06::2]:9421,[fd06::3]:5", ""},
		{"cluster", "masters", "a:b:c", false, "", `"a:b:c" is not HOST:PORT; write for example`},
		{"cluster", "seeds", "a", false, "a:9426", ""},
		{"cluster", "voters", "1=fd06::1, 2=b", false, "1=fd06::1,2=b", ""},
		{"chunkd", "masters", "a", false, "a:9420", ""},
	} {
		for way, load := range given(t, c.section, c.key, c.text, c.plain) {
			f, err := load()
			switch {
			case err != nil && (c.err == "" || !strings.Contains(err.Error(), c.err)):
				t.Errorf("%s.%s = %s in the %s: %v, want %s%s", c.section, c.key, c.text, way, err, c.want, c.err)
			case err == nil:
				for _, s := range f.Settings(c.section) {
					if s.Key == c.key && s.String() != c.want {
						t.Errorf("%s.%s = %s in the %s: got %q, want %q", c.section, c.key, c.text, way, s, c.want)
					}
				}
			}
		}
	}
}

// TestOldDurations: what Go's own notation says has been accepted all along.
func TestOldDurations(t *testing.T) {
	for _, text := range []string{"0", "+5s", "1.5h", ".5s", "1h2m3.004s", "1000000h", "3ns", "4us", "5µs", "-0s"} {
		want, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseDuration(text); err != nil || time.Duration(got) != want {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
}

// TestForms: all the ways in which TOML lets a setting be written.
func TestForms(t *testing.T) {
	for _, text := range []string{
		"[mount]\ntimeout = 5\n", "mount.timeout = 5.0\n", "mount = { timeout = '5s' }\n", "[Mount]\nTimeout = 0x5\n", "[\"mount\"]\n\"timeout\" = +5\n",
	} {
		if f, err := Load(write(t, text), nil); err != nil || time.Duration(f.Mount.Timeout) != 5*time.Second {
			t.Errorf("%q: %v, %v", text, f, err)
		}
	}
	f, err := Load(write(t, "[chunkd]\ndirs = [\"/a,b\", \"/c\"]\n"), nil)
	if err != nil || len(f.Chunkd.Dirs) != 2 || f.Chunkd.Dirs[0] != "/a,b" {
		t.Errorf("a name with a comma: %v, %v", f, err)
	}
	for text, want := range map[string]string{
		"\n\n[mount]\ncache = \"1GiB\"\ntimeout = \"x\"\n": ":5: mount.timeout: ",
		"\nmount.timeout = \"x\"\n":                        ":2: mount.timeout: ",
		"\n\nmount = {timeout = \"x\"}\n":                  ":3: mount.timeout: ",
		"[master]\nname = 5\n":                             ":2: master.name: 5 is not text; write it in quotes",
		"[chunkd]\nencrypt-data = true\n":                  `:2: chunkd.encrypt-data: true is not one of "off", "remote", "all"`,
		"[chunkd]\ndirs = [5]\n":                           ":2: chunkd.dirs: 5 is not text",
		"[mount]\ntimeout = 2020-01-01\n":                  ":2: mount.timeout: 2020-01-01 is not a duration",
		"[mount]\ntimeout = [5]\n":                         ":2: mount.timeout: ",
		"[mount]\ntimeout = 5\ntimeout = 6\n":              ":3: ",
		"[[mount]]\ntimeout = 5\n":                         ":1: ",
		"mount = 5\n":                                      ":1: ",
		"\"\" = {dir = \"x\"}\n":                           ":1: unknown key",
	} {
		if _, err := Load(write(t, text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want ...%s...", text, err, want)
		}
	}
}

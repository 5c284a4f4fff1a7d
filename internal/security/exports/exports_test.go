package exports

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
)

func quickVerifier(p Password) (v Verifier) {
	copy(v[:], p[:])
	return v
}

var parser = Parser{Verifier: quickVerifier, Owner: func(text string) (u auth.User, err error) {
	if u, ok := map[string]auth.User{"0": {}, "nobody": {Uid: 65534, Gid: 65534}}[text]; ok {
		return u, nil
	}
	if _, err = fmt.Sscanf(text, "%d:%d", &u.Uid, &u.Gid); err != nil {
		err = errors.New("it is unknown")
	}
	return u, err
}}

func parse(t *testing.T, text string) Table {
	t.Helper()
	table, _, err := parser.Parse(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return table
}

// request reads ADDRESS PATH [PASSWORD].
func request(t *testing.T, text string) Request {
	t.Helper()
	words := strings.Fields(text)
	addr, err := ParseAddress(words[0])
	if err != nil {
		t.Fatal(err)
	}
	r := Request{Addr: addr, Path: words[1]}
	if len(words) > 2 {
		r.Password = quickVerifier(PasswordOf(words[2]))
	}
	return r
}

// Each mount gets the rights that the real mfsmaster has given it.
func TestAsMooseFS(t *testing.T) {
	text, err := os.ReadFile("testdata/moosefs-3.0.117")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(text), "====\n")[1:] {
		parts := strings.Split(strings.TrimSpace(block), "\n? ")
		table := parse(t, parts[0])
		for _, line := range parts[1:] {
			mount, want, _ := strings.Cut(line, " => ")
			c := table.Choose(request(t, mount))
			got := map[Fit]string{NoPassword: "needs a password", WrongPassword: "wrong password"}[c.Nearest]
			switch {
			case c.Line != nil && want == "no such directory":
				continue
			case c.Line != nil:
				rights := *c.Line
				rights.AllDirs, rights.Password = false, Verifier{}
				got = rights.Options()
			case got == "":
				got = "refused"
			}
			if got != want {
				t.Errorf("%s\n%s: %s, and in MooseFS: %s", parts[0], mount, got, want)
			}
		}
	}
}

func TestLines(t *testing.T) {
	for text, want := range map[string]string{
		"\uFEFF*\u00a0/\r\n":                           "* / ro,maproot=999:999",
		"fd06::7/64 /a//b/./ rw,,":                     "fd06::/64 /a/b rw,maproot=999:999",
		"[fd06::1]-fd06::9 /a#b":                       "fd06::1-fd06::9 /a#b ro,maproot=999:999",
		"0.0.0.0/0 / umask=22":                         "0.0.0.0/0 / ro,maproot=999:999,umask=0022",
		"::ffff:10.0.0.1 . rw,admin":                   "10.0.0.1 . rw",
		"10.0.0.9/255.255.255.248 / sclassgroups=-":    "10.0.0.8/29 / ro,maproot=999:999,disable=setsclass",
		"* / mintrashretention=2,maxtrashtime=1.5d 1s": "* / ro,maproot=999:999,mintrashtime=2h,maxtrashtime=1d12h1s",
		"* / password=a#b=c":                           "* / ro,maproot=999:999,password",
	} {
		if got := parse(t, text)[0].String(); got != want {
			t.Errorf("%q: %s", text, got)
		}
	}
}

// All wrong lines are named at once, and no message has a password.
func TestWrongLines(t *testing.T) {
	lines := [][2]string{
		{"*", "ADDRESS PATH"}, {"rw, password=hush", "ADDRESS PATH"}, {"node7 / rw", "no names of hosts"},
		{"10.0.0.256 /", "10.0.0.0/24"}, {"10.0.0.0/33 /", "10.0.0.0/24"}, {"10.0.0.9-10.0.0.1 /", "ends before"},
		{"10.0.0.1-fd06::1 /", "10.0.0.0/24"}, {"* rw,password=hush", "path is missing"}, {"* /a/../b", "without .."},
		{"* /" + strings.Repeat("x", MaxPath), "fewer than"}, {"* / pasword=hush", `"pasword" is unknown`},
		{"* / RW", "small letters"}, {"* / rw password=hush", "commas between"}, {"* / rw # all", "line of its own"},
		{"* / password=a,hush", "with a comma"}, {"* / md5pass=hush", "32 hexadecimal"}, {"* / rw=1", "no value"},
		{"* / umask=0022 password=hush", "comma is missing"}, {"* / maproot", "needs a value"},
		{"* / mapall=nemo", "unknown"}, {"* / umask=0999", "octal"}, {"* / maxgoal=10", "1 to 9"},
		{"* / mingoal=3,maxgoal=2", "greater"}, {"* / mintrashtime=1h,maxtrashtime=1m", "greater"},
		{"* / maxtrashtime=1h2d", "greater units first"}, {"* / maxtrashtime=9999w", "136 years"},
		{"* / disable=delete", "unlink rmdir"}, {"* / rw\r* /a", "carriage return"}, {"DEFAULTS fast", "unknown"},
		{"10.1.0.0/0.0.0.255 /", "would admit 0.0.0.0-255.255.255.0"}, {"10.1.0.0/225.255.0.0 /", "gaps"},
	}
	text := "* / ro\n"
	for _, l := range lines {
		text += l[0] + "\n"
	}
	table, _, err := parser.Parse(text)
	if table != nil || err == nil || strings.Contains(err.Error(), "hush") {
		t.Fatalf("%v, %v", table, err)
	}
	said := strings.Split(err.Error(), "\n")
	if len(said) != len(lines) {
		t.Fatal(err)
	}
	for i, l := range lines {
		if !strings.HasPrefix(said[i], fmt.Sprintf("line %d: ", i+2)) || !strings.Contains(said[i], l[1]) {
			t.Errorf("%.40q: %s", l[0], said[i])
		}
	}
	for _, text := range []string{
		strings.Repeat("* /\n", MaxLines+1), strings.Repeat("* /"+strings.Repeat("x", 1000)+"\n", 1000),
	} {
		if _, _, err := parser.Parse(text); err == nil {
			t.Error("a table beyond the limits is taken")
		}
	}
}

func TestWarnings(t *testing.T) {
	_, warnings, err := parser.Parse(`* / rw,alldirs,admin,maproot=0:0,minversion=3
		0.0.0.0/0 /a mapall=0:0,minversion=3
		* / maproot=0:0,password=x
		10.0.0.0/8 / maproot=0:0
		* / rw
		* . rw,admin
		10.1.0.0/255.25.0.0 /
		10.1.0.7/0.0.0.0 /`)
	want := []string{
		"lines 1, 2: minversion", "lines 1, 2: every host", "line 6: admin has no", "line 6: every host",
		"line 7: the mask has gaps, and admits all of 10.1.0.0-10.231.255.255", "line 8: a mask of 0",
	}
	if err != nil || !slices.EqualFunc(warnings, want, strings.HasPrefix) {
		t.Errorf("%q, %v", warnings, err)
	}
}

func TestExplain(t *testing.T) {
	table := parse(t, "* / rw,alldirs\n10.0.0.2 /\n* /a\n* /a password=x\n* /\n* / alldirs\n* /ab")
	want := []string{
		"line 1 admits it", "line 3 admits it, and replaces line 1: it has a longer path",
		"line 4 has another password",
		"line 5 has no alldirs", "line 6 admits it, but is better than line 3 in nothing", "line 7 is for another path",
	}
	r := request(t, "10.0.0.1 /a y")
	if got := table.Explain(r); !slices.Equal(got, want) || !table.Choose(r).Guessed {
		t.Errorf("%q", got)
	}
}

// A proof holds for one password, cluster and connection; JSON shows nothing of the verifier.
func TestPassword(t *testing.T) {
	p, here := PasswordOf("secret"), []byte("here")
	v, proof := Prove(p.Key("one"), here)
	if got := auth.PublicKey(v).String(); got != "b1bd0692e78a653d38ca3bfff1755cf03b19c79da9c42b0c14241a3f01bccc9b" {
		t.Errorf("the verifier is %s: those in changelogs would admit nobody", got)
	}
	other, _ := Prove(p.Key("two"), here)
	if !v.Proven(here, proof) || v.Proven([]byte("there"), proof) || other.Proven(here, proof) {
		t.Error("a proof is not bound")
	}
	var back Line
	text, err := json.Marshal(Line{Password: v})
	if err != nil || !strings.Contains(string(text), `"password":true`) || json.Unmarshal(text, &back) != nil ||
		!back.Password.Set() || back.Password == v {
		t.Errorf("%s, %v", text, err)
	}
}

// What is read can be stored, and printed as a file that says the same.
func FuzzParse(f *testing.F) {
	f.Add("DEFAULTS rw,mapall=1:2\n10.0.0.0/255.0.255.0 /a umask=0027,maxtrashtime=1w2s,disable=read\nfd06::/9 . ro")
	f.Fuzz(func(t *testing.T, text string) {
		table, _, err := parser.Parse(text)
		if err != nil || len(table) == 0 {
			return
		}
		var stored Table
		if err := codec.Decode(codec.Append(nil, &table), &stored); err != nil || !reflect.DeepEqual(stored, table) {
			t.Fatalf("%v is stored as %v: %v", table, stored, err)
		}
		for _, l := range table {
			l.Number, l.Password = 1, Verifier{}
			if l.From.First.Addr().Is4() != l.From.Last.Addr().Is4() {
				l.From = Everywhere
			}
			if again := parse(t, l.String())[0]; !reflect.DeepEqual(again, l) {
				t.Fatalf("%v is read as %v", &l, &again)
			}
		}
	})
}

package clients

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/wire"
)

func TestRuleFlags(t *testing.T) {
	for line, want := range map[string]string{
		"--path varve:/a//b/ --ro --no-admin":     `"path":"/a/b","read_only":true,"admin":false`,
		"--rw --no-map":                           `"read_only":false,"mapping":{"uid":0,"gid":0}`,
		"--from ANY --expires never":              `"from":[],"lifetime":0`,
		"--map-all root":                          `"mapping":{"who":"all","uid":0,"gid":0}`,
		"--expires 1y":                            `"lifetime":31536000000000000`,
		"--expires 2years":                        `"lifetime":63072000000000000`,
		"--expires 30d":                           `"lifetime":2592000000000000`,
		"--map-root 7:root":                       `"mapping":{"who":"root","uid":7,"gid":0}`,
		"--from 10.1.2.3/8,::1 --from 192.0.2.1":  `"from":["10.0.0.0/8","::1/128","192.0.2.1/32"]`,
		"--path projects":                         "from the root",
		"--map-root no-such-user:1":               "unknown on this host",
		"--map-root :1":                           "write USER:GROUP",
		"--map-all 4294967295:1":                  "stands for no user",
		"--from=":                                 "write addresses",
		"--from host":                             "no address or network",
		"--expires 30":                            "needs a unit",
		"--expires 0d":                            "not in the future",
		"--expires 2001-01-01":                    "not in the future",
		"--read-limit 2GB/s --write-limit 1.5MiB": `"read_limit":2000000000,"write_limit":1572864`,
		"--write-limit None --ops-limit 5000/s":   `"write_limit":0,"ops_limit":5000`,
		"--read-limit 500":                        "with a unit",
		"--read-limit 1Gbit/s":                    "with a unit",
		"--read-limit 2GB/h":                      "with a unit",
		"--read-limit=":                           "with a unit",
		"--write-limit 10gb/s":                    "looks like bits",
		"--write-limit 10Gb/s":                    "looks like bits",
		"--write-limit 0MB/s":                     "the lowest limit is 100KB/s",
		"--ops-limit 5MB/s":                       "a whole number",
		"--ops-limit 0":                           "a whole number",
		"--expires soon":                          "write a time",
	} {
		c := &cobra.Command{}
		r := addRuleFlags(c)
		r.addOpposites(c)
		err := c.ParseFlags(strings.Fields(line))
		text, _ := json.Marshal(r.args)
		if err == nil && string(text) != `{"name":"",`+want+"}" || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, %v", line, text, err)
		}
	}
	if life, err := parseLifetime("2030-01-31", time.Date(2030, 1, 30, 12, 0, 0, 0, time.UTC)); life != 12*time.Hour {
		t.Error(life, err)
	}
}

// A file is private, and replaces another only on request. No key is enrolled whose file cannot be written, and a
// refusal leaves nothing behind.
func TestWrite(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "file")
	var enrolled []auth.PublicKey
	write := func(o outFlags, refusal error) error {
		c := &cobra.Command{}
		c.SetErr(io.Discard)
		_, err := o.write(c, []string{"127.0.0.1:1", "m1:1"}, func(k auth.PublicKey) (*wire.CredentialReply, error) {
			enrolled = append(enrolled, k)
			return &wire.CredentialReply{
				Credential: wire.CredentialInfo{Name: "a"}, Cluster: "c",
				Masters: []string{"m2:1", "m1:1"}, Pin: k.String(),
			}, refusal
		})
		return err
	}
	for i, step := range []struct {
		out       outFlags
		refusal   error
		fails     bool
		keys, has int // enrolled so far; which of them the file has
	}{
		{outFlags{name, false}, nil, false, 1, 0},
		{outFlags{name, false}, nil, true, 1, 0},
		{outFlags{name + "/below", true}, nil, true, 1, 0},
		{outFlags{dir, true}, nil, true, 1, 0},
		{outFlags{name, true}, errors.New("refused"), true, 2, 0},
		{outFlags{name, true}, nil, false, 3, 2},
	} {
		if err := write(step.out, step.refusal); (err != nil) != step.fails || len(enrolled) != step.keys {
			t.Fatalf("step %d: %v, with %d keys", i, err, len(enrolled))
		}
		f, err := credential.Read(name)
		if err != nil || f.Key.Public() != enrolled[step.has] || !slices.Equal(f.Masters, []string{"m1:1", "m2:1"}) {
			t.Fatalf("step %d: %+v, %v", i, f, err)
		}
		list, _ := os.ReadDir(dir)
		if st, _ := os.Stat(name); st.Mode() != 0o600 || len(list) != 1 {
			t.Fatalf("step %d: mode %v, among %v", i, st.Mode(), list)
		}
	}
}

package operator

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/wire"
)

// TestRefusedBeforeDialing: wrong arguments and files are named without a cluster.
func TestRefusedBeforeDialing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "racks")
	var utf16 []byte
	for _, c := range []byte("* r1\r\n192.0.2.1\r\n") {
		utf16 = append(utf16, c, 0)
	}
	if err := os.WriteFile(file, append([]byte{0xff, 0xfe}, utf16...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, k := range []struct {
		command *cobra.Command
		want    string
		args    []string
	}{
		{topologyLoadCommand(), file + ":2: the rack is missing", []string{file}},
		{serverRackCommand(), "either a rack or --reset", []string{"a"}},
		{serverRackCommand(), "either a rack or --reset", []string{"a", "r1", "--reset"}},
		{serverLabelCommand(), "either labels", []string{"a", " , "}},
		{serverLabelCommand(), "either labels", []string{"a", "fast", "--none"}},
		{diskLabelCommand(), "either labels", []string{"a:/d", "--none", "--reset"}},
	} {
		k.command.SetArgs(k.args)
		k.command.SetOut(io.Discard)
		k.command.SetErr(io.Discard)
		if err := k.command.Execute(); !strings.Contains(fmt.Sprint(err), k.want) {
			t.Errorf("%s %q: %v", k.command.Name(), k.args, err)
		}
	}
}

func TestSelectRules(t *testing.T) {
	for addr, want := range map[string]string{
		"":             "[{192.0.2.0/24 r1} {192.0.2.7 r2}]",
		"192.0.2.7":    "[{192.0.2.7 r2}]",
		"198.51.100.1": "no rule",
		"store1":       "no IP address",
	} {
		rules, err := selectRules("192.0.2.0/24 r1\n192.0.2.7 r2\n", strings.Fields(addr))
		if got := fmt.Sprint(rules, err); !strings.Contains(got, want) {
			t.Errorf("%q: %s", addr, got)
		}
	}
}

func TestSitesOfOddNames(t *testing.T) {
	var out strings.Builder
	err := printSites(&out, []*wire.ServerStatus{
		{Name: "a\x1b[2J\n", Rack: "r2", RackFrom: wire.FromMap}, {Host: "192.0.2.1", Rack: "r1", Labels: "fast"},
	})
	lines := strings.Split(out.String(), "\n")
	if err != nil || len(lines) != 4 || !strings.HasPrefix(lines[1], "192.0.2.1") ||
		!strings.Contains(lines[2], "r2 (map)") || strings.Contains(lines[2], "\x1b") {
		t.Errorf("%v\n%s", err, &out)
	}
}

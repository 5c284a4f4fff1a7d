package mfscli

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestCliRemoval(t *testing.T) {
	for drain, words := range map[string][]string{
		wire.DrainRunning: {
			"\t1\t10\t100\tNOT READY\t3\t30\t200\n", "\tmarked for removal (not ready)\t", "removal not ready (in progress)",
		},
		wire.DrainRemovable: {"\tREADY\t3\t30\t200\n", "\tmarked for removal (ready)\t", `"removal ready"`, `"READY"`},
	} {
		c := newSameCluster()
		s := &c.st.Servers[0]
		s.Chunks, s.Used, s.Total = 4, 40, 300
		s.Disks = append(s.Disks, wire.DiskStatus{Path: "/b", State: "ok", Chunks: 3, Used: 30, Total: 200, Drain: drain})
		var all string
		for _, format := range []string{"-p", "-j"} {
			out, err := cliRun(t, c, format, "-SCS", "-SHD")
			if err != nil {
				t.Fatal(err)
			}
			all += out
		}
		for _, w := range words {
			if !strings.Contains(all, w) {
				t.Errorf("%s: %q is not in\n%s", drain, w, all)
			}
		}
	}
}

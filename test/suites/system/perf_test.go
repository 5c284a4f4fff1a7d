package system

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/varvefs/varve/perf"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

// TestPerfStages: 'varve perf stages' starts its cluster, profiles the daemons, and leaves nothing behind.
func TestPerfStages(t *testing.T) {
	process.NeedFuse(t)
	dir := t.TempDir()
	cmd := exec.Command(program, "perf", "stages", "--dir", dir, "--size", "64MiB", "--duration", "1s", "--json")
	cmd.Env, cmd.Stderr = append(os.Environ(), testbed.SmallSegments()...), os.Stderr
	out, err := cmd.Output()
	var r perf.Report
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil || len(r.Rows) != 9 || len(r.Rows[0].Stages) == 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, row := range r.Rows {
		if row.Value <= 0 {
			t.Errorf("%+v", row)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Error(left, err)
	}
}

func TestPerfLeavesNoTrash(t *testing.T) {
	c := start(t)
	c.sh("echo text >$M/thesis; sync $M/thesis; rm $M/thesis")
	c.sh(program + " perf meta --dir $M --files 8")
	c.sh(program + " perf fs --dir $M --size 16MiB --duration 10ms --no-fio")
	c.sh(program + " perf cluster --dir $M --of 1 --size 1MiB --part files")
	if list := c.varve("trash", "list", c.mnt); strings.Contains(list, "perf-") || !strings.Contains(list, "thesis") {
		t.Errorf("the trash has\n%s", list)
	}
}

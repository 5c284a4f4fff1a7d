package perf

import (
	"strings"
	"testing"
	"time"
)

// TestBusyTime: idle time, waiting for disks and stolen time do not count.
func TestBusyTime(t *testing.T) {
	if d, err := busyTime("cpu  1 2 4 8 16 32 64 128 0 0\ncpu0 1"); err != nil || d != 1030*time.Millisecond {
		t.Error(d, err)
	}
	if _, err := busyTime("cpu 1\n"); err == nil {
		t.Error("a short line is taken")
	}
}

func TestCostIsPrinted(t *testing.T) {
	row := rate("read", "MB/s", 2000, time.Second)
	row.Machine = row.cost(3 * time.Second)
	row.Beside = []Beside{beside("b", []Row{row}, []Row{{Value: 1, Machine: 6}})}
	r, out := Report{Rows: []Row{row}}, new(strings.Builder)
	if err := r.Table(out); err != nil || !strings.Contains(out.String(), "1.50 s/GB") {
		t.Error(err, out)
	}
	err := r.Markdown(out, []string{"a", "b"})
	if err != nil || !strings.Contains(out.String(), "| read | s/GB | 1.50 | 6.00 | 0.25 |") {
		t.Error(err, out)
	}
}

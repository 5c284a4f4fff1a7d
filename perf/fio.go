package perf

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// fioRun asks fio for the same workload: the value in unit ("MB/s" or "IOPS"),
// or 0 where fio is not installed.
func fioRun(ctx context.Context, name string, unit string, args ...string) (float64, error) {
	row, err := fioRow(ctx, name, unit, 0, args...)
	return row.Value, err
}

// fioRow is fioRun with the latencies. It checks that fio has huge pages for so many bytes of buffers.
func fioRow(ctx context.Context, name string, unit string, buffers int, args ...string) (Row, error) {
	row := Row{Name: name, Unit: unit}
	if _, err := exec.LookPath("fio"); err != nil {
		return row, nil
	}
	args = append([]string{"--output-format=json", "--name=perf", "--ioengine=libaio", "--direct=1", "--randrepeat=0", "--norandommap"}, args...)
	out, huge, err := fioInHugePages(ctx, args, buffers)
	if err != nil {
		return row, fmt.Errorf("fio %s: %w", strings.Join(args, " "), err)
	}
	row.FioSmallPages = !huge
	type side struct {
		IOPS float64 `json:"iops"`
		BW   float64 `json:"bw_bytes"`
		Lat  struct {
			Max  float64            `json:"max"`
			Part map[string]float64 `json:"percentile"`
		} `json:"clat_ns"`
	}
	var reply struct {
		Jobs []struct {
			Read  side `json:"read"`
			Write side `json:"write"`
		} `json:"jobs"`
	}
	if err := json.Unmarshal(out, &reply); err != nil || len(reply.Jobs) != 1 {
		return row, fmt.Errorf("fio printed no result: %v", err)
	}
	s := reply.Jobs[0].Read
	if s.IOPS == 0 {
		s = reply.Jobs[0].Write
	}
	part := func(p string) float64 { return s.Lat.Part[p] / 1e3 }
	row.P50, row.P99, row.P999, row.Max = part("50.000000"), part("99.000000"), part("99.900000"), s.Lat.Max/1e3
	if row.Value = s.IOPS; unit == "MB/s" {
		row.Value = s.BW / 1e6
	}
	return row, nil
}

const smallPagesNote = "* fio did not get huge pages, which Varve asks for: the ratio may flatter Varve.\n" +
	"  fio needs the malloc of glibc 2.35 or later, and transparent_hugepage at madvise or always."

// fioInHugePages runs fio, and says whether it had so many bytes in huge pages, as Varve's buffers are. A disk takes
// those in far fewer pieces. fio's own options for it need pages that the administrator has set aside.
func fioInHugePages(ctx context.Context, args []string, buffers int) (output []byte, huge bool, err error) {
	// iomem_align leaves so much room on both sides of the buffers, which thus lie in whole huge pages.
	// With a thread they are in the process that we know.
	c := exec.CommandContext(ctx, "fio", append(args, "--iomem_align=2m", "--thread")...)
	var out bytes.Buffer
	c.Env, c.Stdout = append(os.Environ(), "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"), &out
	if err := c.Start(); err != nil {
		return nil, false, err
	}
	done := make(chan error, 1)
	go func() { done <- c.Wait() }()
	for huge = buffers == 0; !huge && len(done) == 0; time.Sleep(100 * time.Millisecond) {
		smaps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", c.Process.Pid))
		huge = err == nil && hugeBytes(string(smaps)) >= buffers
	}
	err = <-done
	return out.Bytes(), huge, err
}

// hugeBytes finds in a process's smaps_rollup how much it has in transparent huge pages.
func hugeBytes(smaps string) int {
	_, rest, _ := strings.Cut(smaps, "AnonHugePages:")
	var kib int
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return 0
	}
	return kib << 10
}

// seconds is a duration as fio wants it.
func seconds(d time.Duration) string { return fmt.Sprintf("%d", max(1, int(d.Seconds()))) }

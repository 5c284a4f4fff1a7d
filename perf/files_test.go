package perf

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestFiles runs every row in two directories, compares them, and leaves nothing there.
func TestFiles(t *testing.T) {
	o := FilesOptions{Dirs: []string{t.TempDir(), t.TempDir()}, Size: 4 << 20, Duration: 10 * time.Millisecond, Files: 40, Rounds: 2, Progress: func(s string) { t.Log(s) }}
	cold := 0
	r, err := files(t.Context(), o, func() error { cold++; return nil }, 100)
	if errors.Is(err, unix.EINVAL) {
		t.Skip("no direct I/O here: ", err)
	} else if err != nil {
		t.Fatal(err)
	}
	if len(r.Rows) != 26 || cold != 1+2*2*16 {
		t.Errorf("%d rows, caches dropped %d times", len(r.Rows), cold)
	}
	for _, row := range r.Rows {
		if row.Value <= 0 || row.work <= 0 || len(row.Beside) != 1 || row.Beside[0].Value <= 0 ||
			row.Beside[0].Lowest <= 0 || row.Beside[0].Lowest > row.Beside[0].Ratio {
			t.Errorf("%+v", row)
		}
	}
	var table strings.Builder
	if err := r.Table(&table); err != nil || !strings.Contains(table.String(), o.Dirs[1]) {
		t.Error(err, table.String())
	}
	t.Log(table.String())
	for _, dir := range o.Dirs {
		if list, err := os.ReadDir(dir); err != nil || len(list) > 0 {
			t.Error(list, err)
		}
	}
}

// TestFilesParts: a part that was not asked for is left out.
func TestFilesParts(t *testing.T) {
	o := FilesOptions{Dirs: []string{t.TempDir()}, Parts: []string{"names"}, Files: 10, Rounds: 1, Progress: func(string) {}}
	r, err := files(t.Context(), o, func() error { return nil }, 0)
	if err != nil || len(r.Rows) != 8 || r.Rows[0].Name != "create" || r.Rows[0].Beside != nil {
		t.Errorf("%+v %v", r, err)
	}
}

func TestColdRowsRemount(t *testing.T) {
	dir := t.TempDir()
	o := FilesOptions{Dirs: []string{dir}, Parts: []string{"names"}, Files: 10, Rounds: 1, Progress: func(string) {}}
	o.Remount = `printf x >>"$1/remounts"`
	if _, err := files(t.Context(), o, func() error { return nil }, 0); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(dir + "/remounts"); string(got) != "xxx" {
		t.Errorf("%d remounts for three cold rows: %v", len(got), err)
	}
	o.Remount = "false"
	_, err := files(t.Context(), o, func() error { return nil }, 0)
	wantErrors(t, []error{err}, "remount")
}

// TestBeside: the ratio is that of pairs, not that of medians.
func TestBeside(t *testing.T) {
	rounds := func(values ...float64) (rows []Row) {
		for _, v := range values {
			rows = append(rows, Row{Value: v})
		}
		return rows
	}
	if b := beside("x", rounds(10, 20, 90), rounds(10, 5, 30)); b != (Beside{Dir: "x", Value: 10, Ratio: 3, Lowest: 1}) {
		t.Errorf("%+v", b)
	}
}

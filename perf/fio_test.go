package perf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFioWithoutHugePages: fio is asked to take huge pages, and the table says if it has not.
func TestFioWithoutHugePages(t *testing.T) {
	dir := t.TempDir()
	const fio = `#!/bin/sh
[ "$GLIBC_TUNABLES" = glibc.malloc.hugetlb=1 ] && echo '{"jobs":[{"read":{"iops":5}}]}'`
	if err := os.WriteFile(filepath.Join(dir, "fio"), []byte(fio), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	o := Options{Fio: true}
	row, err := o.inTurn(t.Context(), func() (Row, error) { return Row{Value: 10}, nil }, nil, 1<<30)
	if err != nil || row.Ratio != 2 {
		t.Fatal(row, err)
	}
	r, out := Report{Rows: []Row{row}}, new(strings.Builder)
	err = r.Table(out)
	if err != nil || !strings.Contains(out.String(), "2.00*") || !strings.Contains(out.String(), smallPagesNote) {
		t.Error(err, out)
	}
	if n := hugeBytes("Rss: 9 kB\nAnonHugePages:     4096 kB\nSwap: 0 kB\n"); n != 4<<20 {
		t.Errorf("%d bytes in huge pages", n)
	}
}

package main

import (
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/varvefs/varve/internal/chunkd/hdd"
)

func TestRefusals(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for args, want := range map[string]string{
		"--rows read_2":             `there is no "read_2"`,
		"--rows repair --servers 2": "--servers 3",
		"--servers 1":               "two copies",
		"--chunks 1":                "--chunks wants",
		"--slow NaN":                "--slow wants",
		"--disk-size 1GiB":          "at least",
		"--systems ceph":            "there are varve and moosefs",
		"write_1":                   "--rows",
		"--systems varve":           "apt-get install xfsprogs fio",
		"--systems moosefs":         "moosefs-master moosefs-chunkserver",
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

func TestRowsBringWhatTheyNeed(t *testing.T) {
	for _, c := range []struct{ chosen, system, want string }{
		{"read_overwritten,read_1", varveName, "write_1,read_1,write_8,overwrite,read_overwritten"},
		{"repair", varveName, "write_8,repair"},
		{"repair,fsync_1", moosefsName, "fsync_1"},
	} {
		var names []string
		for _, r := range withNeeds(strings.Split(c.chosen, ","), c.system) {
			names = append(names, r.name)
		}
		if got := strings.Join(names, ","); got != c.want {
			t.Errorf("%s of %s runs %s, want %s", c.chosen, c.system, got, c.want)
		}
	}
}

func TestTable(t *testing.T) {
	r := report{Options: options{Rows: []string{"write_1", "repair"}}, Systems: []column{
		{Name: varveName, Rows: []figure{{Name: "write_1", Value: 104.6, Total: hdd.Work{Seeks: 7, Seconds: 6.54}}, {Name: "repair", Value: 50}}},
		{Name: moosefsName, Rows: []figure{{Name: "write_1", Value: 0.604, Total: hdd.Work{Seeks: 9, Seconds: 5.9}}}},
	}}
	want := []string{
		"| row | unit | Varve | MooseFS | ratio | Varve: seeks | MooseFS: seeks | Varve: disk seconds | MooseFS: disk seconds |",
		"|---|---|---|---|---|---|---|---|---|",
		"| one stream written | MB/s | 105 | 0.60 | 175.0 | 7 | 9 | 6.5 | 5.9 |",
		"| repair after the loss of a chunkserver | MB/s | 50.0 |  |  | 0 |  | 0.0 |  |",
	}
	if got := strings.Split(strings.TrimSpace(r.markdown()), "\n")[2:]; !slices.Equal(got, want) {
		t.Error(strings.Join(got, "\n"))
	}
}

func TestDriveServesAllCallers(t *testing.T) {
	const callers, size = 16, hdd.CacheBytes / 4
	d := newTimedDrive(0.001)
	var wg sync.WaitGroup
	for i := range int64(callers) {
		wg.Go(func() {
			d.write(i<<30, size)
			d.flush()
			d.read(i<<30, size)
		})
	}
	wg.Wait()
	if w := d.work(); w.Flushes != callers || w.BytesWritten != callers*size || w.BytesRead != callers*size {
		t.Errorf("%+v", w)
	}
}

package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/perf"
)

// figure is a row of one system.
type figure struct {
	Name  string     `json:"name"`
	Value float64    `json:"value"`
	P99   float64    `json:"p99,omitempty"` // where Value is a median
	Unit  string     `json:"unit"`
	Total hdd.Work   `json:"total"`
	Disks []hdd.Work `json:"disks"`
}

// column is what was measured of one system.
type column struct {
	Name    string   `json:"name"`
	Version string   `json:"version"`
	Rows    []figure `json:"rows"`
}

type report struct {
	Options options   `json:"options"`
	Kernel  string    `json:"kernel"`
	CPUs    int       `json:"cpus"`
	Time    time.Time `json:"time"`
	Systems []column  `json:"systems"`
}

func newReport(o options) *report {
	var u unix.Utsname
	_ = unix.Uname(&u) // it fails only for a bad address
	return &report{Options: o, Kernel: unix.ByteSliceToString(u.Release[:]), CPUs: runtime.NumCPU(), Time: time.Now().UTC().Truncate(time.Second)}
}

// print writes the table to out and JSON to a file, or with "-" only JSON to out.
func (r *report) print(out io.Writer, jsonFile string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if text = append(text, '\n'); jsonFile == "-" {
		_, err := out.Write(text)
		return err
	}
	if _, err := io.WriteString(out, r.markdown()); err != nil || jsonFile == "" {
		return err
	}
	return os.WriteFile(jsonFile, text, 0o644)
}

func (r *report) markdown() string {
	var names, versions []string
	for _, c := range r.Systems {
		names, versions = append(names, c.Name), append(versions, c.Name+" "+c.Version)
	}
	head := append([]string{"row", "unit"}, names...)
	if len(names) == 2 {
		head = append(head, "ratio")
	}
	for _, what := range []string{"seeks", "disk seconds"} {
		for _, name := range names {
			head = append(head, name+": "+what)
		}
	}
	table := [][]string{head}
	for _, row := range rows {
		if slices.Contains(r.Options.Rows, row.name) {
			table = append(table, r.cells(row))
		}
	}
	return fmt.Sprintf("%s; %d chunkservers with %d modelled hard disks each, slowed %g times; Linux %s, %d CPUs.\n\n%s",
		strings.Join(versions, " beside "), r.Options.Servers, r.Options.Disks, r.Options.Slow, r.Kernel, r.CPUs, perf.MarkdownTable(table))
}

func (r *report) cells(of row) []string {
	n := len(r.Systems)
	values, seeks, seconds := make([]string, n), make([]string, n), make([]string, n)
	tails := make([]string, n)
	for i, c := range r.Systems {
		if k := slices.IndexFunc(c.Rows, func(f figure) bool { return f.Name == of.name }); k >= 0 {
			f := c.Rows[k]
			values[i], seeks[i], seconds[i] = perf.Figure(f.Value), fmt.Sprint(f.Total.Seeks), fmt.Sprintf("%.1f", f.Total.Seconds)
			if f.P99 > 0 {
				tails[i] = " (p99 " + perf.Figure(f.P99) + ")"
			}
		}
	}
	if n == 2 {
		values = append(values, perf.Quotient(values[0], values[1]))
	}
	for i, tail := range tails {
		values[i] += tail
	}
	return slices.Concat([]string{of.title, of.unit}, values, seeks, seconds)
}

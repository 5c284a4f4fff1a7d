package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/perf"
)

// carried is what 100 Gbit/s carry, in the units of rows.
var carried = map[string]float64{"MB/s": 12_500, "IOPS": 12.5e9 / 4096}

// ceiling prints one in ceilingUnit.
func ceiling(v float64) string { return perf.Figure(v / 1e3) }

var ceilingUnit = map[string]string{"MB/s": "GB/s", "IOPS": "1,000/s"}

// boundsTable has the ceilings of one file and of a mount.
func boundsTable(rows []row, outputs []string) ([][]string, error) {
	var all report
	if err := json.Unmarshal([]byte(outputs[0]), &all); err != nil {
		return nil, err
	}
	table := [][]string{{"workload", "unit", "one file", "bounded by", "a mount", "bounded by", "mount-wide locks for a call"}}
	for _, r := range rows {
		m := all.row(r.key)
		if m.OneMount.Ceiling <= 0 || m.MountLocks <= 0 {
			return nil, fmt.Errorf("the row %q was not measured with its locks", r.key)
		}
		table = append(table, []string{
			r.label, ceilingUnit[m.Unit], ceiling(m.OneFile.Ceiling), stageName(m.OneFile.Stage),
			ceiling(m.OneMount.Ceiling), stageName(m.OneMount.Stage), fmt.Sprintf("%.1f", m.MountLocks),
		})
	}
	return table, nil
}

// stageName keeps Markdown from taking the star of a call site for emphasis.
func stageName(name string) string { return strings.ReplaceAll(name, "*", `\*`) }

// stagesNote is a table with a column for each row, and a line for each stage that is a bound or in reach of the link.
func stagesNote(rows []row, outputs []string) string {
	var all report
	_ = json.Unmarshal([]byte(outputs[0]), &all) // boundsTable has read it
	head := []string{"stage", "one for each"}
	var shown []perf.Stage
	for _, r := range rows {
		m := all.row(r.key)
		head = append(head, r.label)
		for _, s := range m.Stages {
			matters := s.Ceiling > 0 && s.Ceiling < carried[m.Unit] || s.Name == m.OneFile.Stage || s.Name == m.OneMount.Stage
			if matters && s.OneFor != "request" && !slices.ContainsFunc(shown, named(s.Name)) {
				shown = append(shown, s)
			}
		}
	}
	slices.SortFunc(shown, func(a, b perf.Stage) int { return strings.Compare(a.Name, b.Name) })
	table := [][]string{head}
	for _, s := range shown {
		cells := []string{stageName(s.Name), s.OneFor}
		for _, r := range rows {
			cells = append(cells, stageCell(all.row(r.key).Stages, s.Name))
		}
		table = append(table, cells)
	}
	return "These stages are a bound, or slower than 100 Gbit/s in some workload. A cell has the ceiling of one such stage in the\n" +
		"same unit, and in brackets how often a call takes a lock.\n\n" + perf.MarkdownTable(table)
}

func named(name string) func(perf.Stage) bool {
	return func(s perf.Stage) bool { return s.Name == name }
}

func stageCell(stages []perf.Stage, name string) string {
	i := slices.IndexFunc(stages, named(name))
	switch {
	case i < 0 || stages[i].Ceiling == 0:
		return ""
	case stages[i].Taken == 0:
		return ceiling(stages[i].Ceiling)
	}
	return fmt.Sprintf("%s (%s)", ceiling(stages[i].Ceiling), twoDigits(stages[i].Taken))
}

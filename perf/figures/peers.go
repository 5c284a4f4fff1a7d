package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/perf"
)

// system is what perf/peers.sh prints for one system.
type system struct {
	name, remark string // the remark is a version, or says why it is left out
	report       string // JSON; empty if it is left out
}

// systemsIn returns Varve and then its peers.
func systemsIn(output string) (list []system) {
	for _, text := range strings.Split("\n"+output, "\n# ")[1:] {
		line, report, _ := strings.Cut(text, "\n")
		name, remark, _ := strings.Cut(line, " ")
		list = append(list, system{name, remark, strings.TrimSpace(report)})
	}
	return list
}

// peersTable has a column for each system that was measured, and ends with the best peer and Varve's ratio to it.
func peersTable(rows []row, outputs []string) ([][]string, error) {
	var names []string
	var reports []report
	for _, s := range systemsIn(outputs[0]) {
		if s.report == "" {
			continue
		}
		var r report
		if err := json.Unmarshal([]byte(s.report), &r); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		names, reports = append(names, s.name), append(reports, r)
	}
	if len(names) < 2 || names[0] != "Varve" {
		return nil, errors.New("the table needs Varve and at least one peer")
	}
	table := [][]string{slices.Concat([]string{"workload", "unit"}, names, []string{"best peer", "ratio"})}
	for _, r := range rows {
		cells := []string{r.label, reports[0].row(r.key).Unit}
		var rates []float64
		for i, measured := range reports {
			rate := measured.row(r.key).Value
			if rate <= 0 {
				return nil, fmt.Errorf("the row %q was not measured for %s", r.key, names[i])
			}
			cells, rates = append(cells, perf.Figure(rate)), append(rates, rate)
		}
		best := 1 + slices.Index(rates[1:], slices.Max(rates[1:]))
		table = append(table, append(cells, names[best], twoDigits(rates[0]/rates[best])))
	}
	return table, nil
}

// peersNote has the peers' versions, and a line for each that is left out.
func peersNote(_ []row, outputs []string) string {
	var versions []string
	absent := ""
	for _, s := range systemsIn(outputs[0])[1:] {
		if line := s.name + " " + s.remark; s.report == "" {
			absent += line + "\n"
		} else {
			versions = append(versions, line)
		}
	}
	return "Peers: " + strings.Join(versions, ", ") + ".\n" + absent
}

// bestPeers derives the README's table from the section of the peers, which is empty until they have been measured.
func bestPeers(section string) (string, error) {
	if section == "" {
		return "", nil
	}
	paragraphs := strings.Split(section, "\n\n")
	if len(paragraphs) < 4 {
		return "", errors.New("the stamp, the table, the versions or the command is missing")
	}
	table := [][]string{{"workload", "best peer", "Varve's speed, as a multiple of that peer's"}}
	for i, line := range strings.Split(paragraphs[1], "\n") {
		if i < 2 { // the head
			continue
		}
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		r := ratio{label: cells[0], text: cells[len(cells)-1]}
		if r.value, _ = strconv.ParseFloat(r.text, 64); r.value <= 0 || len(cells) < 3 {
			return "", fmt.Errorf("the row %q has no ratio", r.label)
		}
		table = append(table, []string{r.label, cells[len(cells)-2], r.marked()})
	}
	versions, _, _ := strings.Cut(section, "\n")
	return fmt.Sprintf("%s\nMeasured with %s\n%s\n", perf.MarkdownTable(table), versions, paragraphs[2]), nil
}

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/perf"
)

// section is the text between a part's marks in BENCHMARKS.md: the stamp, the table, any note and the commands, as
// paragraphs.
func (p part) section(stamp string, outputs []string) (string, error) {
	table, err := p.table(p.rows, outputs)
	if err != nil {
		return "", err
	}
	text := perf.MarkdownTable(table)
	if p.note != nil {
		text += "\n" + p.note(p.rows, outputs)
	}
	return fmt.Sprintf("%s\n%s\n```sh\n%s\n```\n", stamp, text, strings.Join(p.commands, "\n")), nil
}

// measured is a row in the JSON of any suite that compares.
type measured struct {
	perf.Row
	Total hdd.Work
}

// report has the rows of one system.
type report struct{ Rows []measured }

func (r report) row(key string) measured {
	for _, m := range r.Rows {
		if m.Name == key {
			return m
		}
	}
	return measured{}
}

// ratioColumn is the place of the ratio in a comparison.
const ratioColumn = 4

// comparison is a table with both systems' rates, their ratio, and a further figure for each.
func comparison(rows []row, varve, moosefs report, further string, cell func(measured) string) ([][]string, error) {
	table := [][]string{{"workload", "unit", "Varve", "MooseFS", "ratio", further + ": Varve", "MooseFS"}}
	for _, r := range rows {
		v, m := varve.row(r.key), moosefs.row(r.key)
		if v.Value <= 0 || m.Value <= 0 {
			return nil, fmt.Errorf("the row %q was not measured for both systems", r.key)
		}
		table = append(table, []string{
			r.label, v.Unit, perf.Figure(v.Value), perf.Figure(m.Value), twoDigits(v.Value / m.Value), cell(v), cell(m),
		})
	}
	return table, nil
}

// twoDigits prints a positive number with two significant digits, or with all that precede the point.
func twoDigits(v float64) string {
	decimals := 0
	for scaled := v; scaled < 9.95; scaled *= 10 {
		decimals++
	}
	return strconv.FormatFloat(v, 'f', decimals, 64)
}

func ssdTable(rows []row, outputs []string) ([][]string, error) {
	var varve, moosefs report
	if err := json.Unmarshal([]byte(outputs[0]), &varve); err != nil {
		return nil, err
	}
	for _, m := range varve.Rows {
		if len(m.Beside) > 0 {
			m.Value, m.Machine = m.Beside[0].Value, m.Beside[0].Machine
			moosefs.Rows = append(moosefs.Rows, m)
		}
	}
	return comparison(rows, varve, moosefs, "processor time", func(m measured) string {
		if m.Unit == "MB/s" {
			return perf.Figure(m.Machine) + " s/GB"
		}
		return perf.Figure(m.Machine) + " µs"
	})
}

// programsTable has times, and ends with the round trips as the suite has measured them.
func programsTable(rows []row, outputs []string) ([][]string, error) {
	var hosts [4]report // in the order of the columns
	if err := json.Unmarshal([]byte(outputs[0]), &hosts); err != nil {
		return nil, err
	}
	table := [][]string{{"workload", "unit", "Varve, 1 ms", "MooseFS, 1 ms", "ratio", "Varve, no delay", "Varve, 2 ms", "slowdown"}}
	link := row{key: "round_trip", label: "*measured round trip*"}
	for _, r := range append(slices.Clone(rows), link) {
		var t [len(hosts)]float64
		for i, h := range hosts {
			if t[i] = h.row(r.key).Value; t[i] <= 0 {
				return nil, fmt.Errorf("the row %q was not measured on all hosts", r.key)
			}
		}
		ratio, slowdown := twoDigits(t[1]/t[0]), twoDigits(t[3]/t[2])
		if r == link {
			ratio, slowdown = "", ""
		}
		table = append(table, []string{
			r.label, hosts[0].row(r.key).Unit, perf.Figure(t[0]), perf.Figure(t[1]), ratio, perf.Figure(t[2]), perf.Figure(t[3]), slowdown,
		})
	}
	return table, nil
}

// mountsTable reads two reports, each after a line with the name of its system.
func mountsTable(rows []row, outputs []string) ([][]string, error) {
	var varve, moosefs report
	first, second, _ := strings.Cut(strings.TrimPrefix(outputs[0], "Varve\n"), "\nMooseFS\n")
	if err := cmp.Or(json.Unmarshal([]byte(first), &varve), json.Unmarshal([]byte(second), &moosefs)); err != nil {
		return nil, err
	}
	return comparison(rows, varve, moosefs, "longest call, ms", func(m measured) string { return fmt.Sprintf("%.0f", m.Max/1e3) })
}

func hddTable(rows []row, outputs []string) ([][]string, error) {
	var both struct{ Systems [2]report }
	if err := json.Unmarshal([]byte(outputs[0]), &both); err != nil {
		return nil, err
	}
	return comparison(rows, both.Systems[0], both.Systems[1], "disk seconds", func(m measured) string {
		return fmt.Sprintf("%.1f", m.Total.Seconds)
	})
}

// failoverTable has a row for each output, which has a line for each round.
func failoverTable(rows []row, outputs []string) ([][]string, error) {
	table := [][]string{{"clients", "failovers", "median pause, s", "longest pause, s", "all have reconnected, median s"}}
	for i, r := range rows {
		var pauses, returns []float64
		sessions := 0
		for line := range strings.SplitSeq(strings.TrimSpace(outputs[i]), "\n") {
			var round struct {
				Stall    float64 `json:"stall_ms"`
				Later    float64 `json:"later_ms"`
				Back     float64 `json:"back_ms"`
				Sessions int     `json:"sessions"`
			}
			if err := json.Unmarshal([]byte(line), &round); err != nil {
				return nil, err
			}
			if round.Back <= 0 {
				return nil, errors.New("a round has ended before all sessions had reconnected")
			}
			pauses, returns = append(pauses, max(round.Stall, round.Later)), append(returns, round.Back)
			sessions = round.Sessions
		}
		slices.Sort(pauses)
		slices.Sort(returns)
		n := len(pauses)
		table = append(table, []string{
			fmt.Sprint(sessions, " ", r.label), strconv.Itoa(n),
			perf.Figure(pauses[n/2] / 1e3), perf.Figure(pauses[n-1] / 1e3), perf.Figure(returns[n/2] / 1e3),
		})
	}
	return table, nil
}

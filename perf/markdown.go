package perf

import (
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
)

// Figure prints a value for a table, with three digits or more.
func Figure(v float64) string {
	switch {
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// Quotient divides two cells of a table as they are printed, so that a reader comes to the same result. It is
// empty if one of them is, or the divisor is 0.
func Quotient(a, b string) string {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	switch {
	case errA != nil || errB != nil || y == 0:
		return ""
	case x < y:
		return fmt.Sprintf("%.2f", x/y)
	}
	return fmt.Sprintf("%.1f", x/y)
}

// MarkdownTable prints lines of cells; the first line is the heading.
func MarkdownTable(lines [][]string) string {
	var b strings.Builder
	for i, cells := range lines {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
		if i == 0 {
			fmt.Fprintf(&b, "|%s\n", strings.Repeat("---|", len(cells)))
		}
	}
	return b.String()
}

// Markdown prints a report of [Files] as tables of BENCHMARKS.md: the medians of each directory, and the quotients
// of the first directory's and the others'. A column has the last name of its directory's path.
func (r *Report) Markdown(w io.Writer, dirs []string) error {
	head := []string{"row", "unit", filepath.Base(dirs[0])}
	for _, dir := range dirs[1:] {
		head = append(head, filepath.Base(dir), "ratio")
	}
	rates, costs := [][]string{head}, [][]string{head}
	for _, row := range r.Rows {
		rate := []string{row.Name, row.Unit, Figure(row.Value)}
		cost := []string{row.Name, row.costUnit(), Figure(row.Machine)}
		for _, b := range row.Beside {
			rate = append(rate, Figure(b.Value), Quotient(rate[2], Figure(b.Value)))
			cost = append(cost, Figure(b.Machine), Quotient(cost[2], Figure(b.Machine)))
		}
		rates, costs = append(rates, rate), append(costs, cost)
	}
	_, err := fmt.Fprintf(w, "Linux %s, %s, %d CPUs.\n\n%s\nProcessor time of the whole machine:\n\n%s",
		r.Kernel, r.Go, r.CPUs, MarkdownTable(rates), MarkdownTable(costs))
	return err
}

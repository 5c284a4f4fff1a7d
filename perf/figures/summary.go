package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/perf"
)

// summary is what the README and the chart take from BENCHMARKS.md.
type summary struct {
	groups          []group
	peers, failover string // Markdown
}

// group has the chosen rows of one comparison.
type group struct {
	title    string
	versions string // and the date
	ratios   []ratio
}

// ratio is Varve's speed divided by another system's.
type ratio struct {
	label, text string
	value       float64
}

func (r ratio) slower() bool { return r.value < 1 }

// marked is its cell in the README.
func (r ratio) marked() string {
	if r.slower() {
		return r.text + " (**slower**)"
	}
	return r.text
}

// cutSection splits a page around the text between two marks.
func cutSection(page, name string) (before, text, after string, err error) {
	begin, end := "<!-- make figures: "+name+" -->\n", "\n<!-- end of "+name+" -->\n"
	before, rest, _ := strings.Cut(page, begin)
	text, after, found := strings.Cut(rest, end)
	if !found {
		return "", "", "", fmt.Errorf("there is no section between %q and %q", begin, end)
	}
	return before + begin, text, end + after, nil
}

func summarize(benchmarks string, parts []part) (s summary, err error) {
	for _, p := range parts {
		_, text, _, err := cutSection(benchmarks, p.name)
		if err != nil {
			return s, err
		}
		versions, _, _ := strings.Cut(text, "\n")
		_, table, _ := strings.Cut(text, "\n\n")
		table, _, _ = strings.Cut(table, "\n\n")
		switch p.name {
		case "peers":
			s.peers, err = bestPeers(text)
		case "stages": // the README has nothing of it
		case "failover":
			s.failover = table + "\n\nMeasured with " + versions + "\n"
		default:
			g := group{title: p.title, versions: versions}
			g.ratios, err = choose(p.rows, table)
			s.groups = append(s.groups, g)
		}
		if err != nil {
			return s, fmt.Errorf("%s: %w", p.title, err)
		}
	}
	return s, nil
}

// choose takes from a comparison the headline rows, and every row in which Varve is slower.
func choose(rows []row, table string) (chosen []ratio, err error) {
	lines := strings.Split(table, "\n")
	for _, r := range rows {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "| "+r.label+" |") })
		if i < 0 {
			if r.headline {
				return nil, fmt.Errorf("the row %q is missing", r.label)
			}
			continue // the part has not been measured since it got this row
		}
		found := ratio{label: r.label}
		if cells := strings.Split(lines[i], "|")[1:]; len(cells) > ratioColumn {
			found.text = strings.TrimSpace(cells[ratioColumn])
		}
		if found.value, err = strconv.ParseFloat(found.text, 64); err != nil || found.value <= 0 {
			return nil, fmt.Errorf("the row %q has no ratio", r.label)
		}
		if r.headline || found.slower() {
			chosen = append(chosen, found)
		}
	}
	return chosen, nil
}

// ratios is the README's table, and where its figures come from.
func (s summary) ratios() string {
	table, sources := [][]string{{"workload", "Varve's speed, as a multiple of MooseFS's"}}, ""
	for _, g := range s.groups {
		for _, r := range g.ratios {
			table = append(table, []string{g.title + ": " + r.label, r.marked()})
		}
		sources += "- " + g.title + ": " + g.versions + "\n"
	}
	return perf.MarkdownTable(table) + "\n" + sources
}

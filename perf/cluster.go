package perf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// ClusterOptions say what Cluster measures. All hosts must have the same ClusterLoad.
type ClusterOptions struct {
	ClusterLoad
	Dir      string        // in the shared file system
	Mounts   []string      // Dir through other mounts on this host, for the rows in lockstep
	Name     string        // of this host
	Run      string        // names the run if a launcher has started it
	Rank     int           // of this host in such a run
	Wait     time.Duration // for the other hosts to come, and for one that is silent
	Progress func(string)
}

// ClusterLoad is the work of each host.
type ClusterLoad struct {
	Hosts    int           `json:"hosts"`
	Parts    []string      `json:"parts"`    // of ClusterParts; nil: all
	Duration time.Duration `json:"duration"` // of a row that writes
	Size     int64         `json:"size"`     // bytes that a host writes in a row at most
	Files    int           `json:"files"`    // small ones that it makes at most
	Rounds   int           `json:"rounds"`
}

// Slowest is the host with the lowest rate in a row of Cluster.
type Slowest struct {
	Host  string  `json:"host"`
	Value float64 `json:"value"`
}

// Cluster is one host's share of the workloads that several hosts run together in one shared file system. The hosts
// find each other through that. Each gets the same report, to which a host with Mounts then adds the rows in lockstep.
func Cluster(ctx context.Context, o ClusterOptions) (*Report, error) {
	rounds, err := teamRounds(ctx, o)
	if err != nil {
		return nil, err
	}
	if len(o.Mounts) > 0 {
		for i := range rounds {
			rows, err := lockstepRound(ctx, o)
			if err != nil {
				return nil, err
			}
			rounds[i] = append(rounds[i], rows...)
		}
	}
	r := newReport(fmt.Sprintf("%d hosts in %s", o.Hosts, o.Dir), "")
	for k := range rounds[0] {
		var column []Row
		for _, rows := range rounds {
			column = append(column, rows[k])
		}
		r.Rows = append(r.Rows, medianRound(column))
	}
	return r, nil
}

// teamRounds measures the rows in which all hosts take part.
func teamRounds(ctx context.Context, o ClusterOptions) (rounds [][]Row, err error) {
	t, ctx, err := joinTeam(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = t.leave(ctx, err) }()
	for round := range o.Rounds {
		w := &clusterWork{ClusterOptions: o, team: t, round: round, noise: noise(make([]byte, noiseBytes))}
		if err := w.run(ctx); err != nil {
			return nil, err
		}
		rounds = append(rounds, w.rows)
	}
	return rounds, nil
}

// medianRound is the round of a row with the median rate, and the longest call of all rounds.
func medianRound(rounds []Row) Row {
	slices.SortFunc(rounds, func(a, b Row) int { return cmp.Compare(a.Value, b.Value) })
	row := rounds[(len(rounds)-1)/2]
	for _, r := range rounds {
		row.Max = max(row.Max, r.Max)
	}
	return row
}

// share is what one host has done in a row, or, at the first step, is going to do.
type share struct {
	Host     string
	Load     *ClusterLoad
	Calls    int
	Took     time.Duration
	P99, Max float64 // microseconds
}

// sumShares makes a row of the shares of all hosts; a call is worth so many units. The sum goes by the time of the host
// that took longest. A host without calls has only looked on.
func sumShares(shares []share, worth float64) (row Row) {
	calls, took := 0, time.Duration(1)
	for _, s := range shares {
		if s.Calls == 0 {
			continue
		}
		calls, took = calls+s.Calls, max(took, s.Took)
		row.P99, row.Max = max(row.P99, s.P99), max(row.Max, s.Max)
		if own := worth * float64(s.Calls) / s.Took.Seconds(); row.Slowest == nil || own < row.Slowest.Value {
			row.Slowest = &Slowest{s.Host, own}
		}
	}
	row.Value = worth * float64(calls) / took.Seconds()
	return row
}

// clusterCells has the heading and the rows of a report of Cluster.
func (r *Report) clusterCells() [][]string {
	lines := [][]string{{"row", "unit", "sum", "slowest host", "its rate", "p99 ms", "longest ms"}}
	for _, row := range r.Rows {
		s := cmp.Or(row.Slowest, &Slowest{})
		lines = append(lines, []string{
			row.Name, row.Unit, Figure(row.Value), s.Host, Figure(s.Value), Figure(row.P99 / 1e3), Figure(row.Max / 1e3),
		})
	}
	return lines
}

// ClusterTable prints a report of Cluster for people.
func (r *Report) ClusterTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, err := fmt.Fprintf(w, "%s; Linux %s, %d CPUs, %s\n", r.What, r.Kernel, r.CPUs, r.Time.Format(time.RFC3339))
	for _, cells := range r.clusterCells() {
		fmt.Fprintln(t, strings.Join(cells, "\t")+"\t")
	}
	return errors.Join(err, t.Flush())
}

// ClusterMarkdown prints a report of Cluster as a table of Markdown.
func (r *Report) ClusterMarkdown(w io.Writer) error {
	lines := r.clusterCells()
	for _, cells := range lines {
		cells[3] = strings.ReplaceAll(cells[3], "|", `\|`)
	}
	_, err := io.WriteString(w, MarkdownTable(lines))
	return err
}

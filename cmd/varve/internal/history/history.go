// Package history implements 'varve history', and reads the time series of a wire.History for other commands.
package history

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve history'.
func Command() *cobra.Command {
	var asJSON, asCSV bool
	var span string
	c := &cobra.Command{
		Use: "history [SERVER[/DISK]]", Short: "show figures of the past: of the cluster, a chunkserver or a disk", Args: cobra.MaximumNArgs(1),
		Long: "Show figures of the past: of the cluster, of a chunkserver, or of one of its disks. The masters keep them: an hour by the second, a day by the\n" +
			"minute, a month by the half hour and two years by the day. SERVER is a host name, an address or an identity, and DISK a path, as 'varve status' lists them.\n" +
			"The table shows the newest, smallest, mean and greatest value of each figure, and its course.",
		Example: "  varve history --span day\n  varve history 192.0.2.7:9422/srv/disk1 --span month --csv > disk1.csv",
	}
	c.Flags().StringVar(&span, "span", "hour", "how far back: hour, day, month or years")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.Flags().BoolVar(&asCSV, "csv", false, "print a line for each step, for a spreadsheet; what is not known is empty")
	c.MarkFlagsMutuallyExclusive("json", "csv")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		h, err := cl.History(c.Context(), strings.Join(args, ""), span)
		switch {
		case err != nil:
			return err
		case asJSON:
			return json.NewEncoder(c.OutOrStdout()).Encode(h)
		case asCSV:
			return writeCSV(c.OutOrStdout(), h)
		}
		return printHistory(c.OutOrStdout(), h)
	}
	return c
}

// StepAt gives when the step with this number begins.
func StepAt(h *wire.History, i int) time.Time {
	step := int64(h.Step * float64(time.Second))
	return time.Unix(0, h.End-int64(len(h.Series[0].Values)-i)*step)
}

// writeCSV writes a column for each figure, from the first step on of which something is known.
func writeCSV(w io.Writer, h *wire.History) error {
	out := csv.NewWriter(w)
	head := []string{"time"}
	for _, s := range h.Series {
		head = append(head, s.Name)
	}
	_ = out.Write(head) // Error has it
	first, n := KnownSteps(h)
	for i := first; i < n; i++ {
		row := []string{StepAt(h, i).Format(time.DateTime)}
		for _, s := range h.Series {
			text := ""
			if s.Values[i] != nil {
				text = strconv.FormatFloat(*s.Values[i], 'f', -1, 64)
			}
			row = append(row, text)
		}
		_ = out.Write(row)
	}
	out.Flush()
	return out.Error()
}

// KnownSteps gives the first step of which something is known, and how many steps there are.
func KnownSteps(h *wire.History) (first, n int) {
	if len(h.Series) == 0 {
		return 0, 0
	}
	n = len(h.Series[0].Values)
	for first < n && !slices.ContainsFunc(h.Series, func(s wire.Series) bool { return s.Values[first] != nil }) {
		first++
	}
	return first, n
}

// courseWidth is how many characters the course of a figure takes.
const courseWidth = 40

func printHistory(out io.Writer, h *wire.History) error {
	first, n := KnownSteps(h)
	if first == n {
		_, err := fmt.Fprintf(out, "nothing is known of %s in this time\n", output.Printable(h.Of))
		return err
	}
	fmt.Fprintf(out, "%s, %s to %s, a value for each %s\n\n", output.Printable(h.Of), StepAt(h, first).Format(time.DateTime), StepAt(h, n).Format(time.DateTime),
		stepText(h.Step))
	w := output.Table(out)
	fmt.Fprintln(w, "FIGURE\tNOW\tLEAST\tMEAN\tMOST\tCOURSE")
	for i := range h.Series {
		s := &h.Series[i]
		now, least, mean, most, known := SumUp(s.Values)
		if !known {
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", output.Printable(s.Name), unitText(now, s.Unit), unitText(least, s.Unit), unitText(mean, s.Unit), unitText(most, s.Unit),
			course(s.Values[first:], courseWidth))
	}
	return w.Flush()
}

// stepText is how long a step is, in words.
func stepText(seconds float64) string {
	switch seconds {
	case 1:
		return "second"
	case 60:
		return "minute"
	case 1800:
		return "half hour"
	case 86400:
		return "day"
	}
	return fmt.Sprintf("%g s", seconds)
}

// SumUp gives the newest value of those that are known, the smallest, their mean and the greatest.
func SumUp(values []*float64) (now, least, mean, most float64, known bool) {
	n := 0.0
	for _, v := range values {
		if v == nil {
			continue
		}
		if now = *v; !known {
			least, most, known = now, now, true
		}
		least, most = min(least, now), max(most, now)
		mean += now
		n++
	}
	return now, least, mean / max(n, 1), most, known
}

// course draws values from 0 to the greatest one, in so many characters. Where none is known there is a space.
func course(values []*float64, width int) string {
	const blocks = "▁▂▃▄▅▆▇█"
	levels := []rune(blocks)
	_, _, _, top, _ := SumUp(values)
	var b strings.Builder
	for i := range width {
		begin := i * len(values) / width
		_, _, mean, _, known := SumUp(values[begin:max(begin+1, (i+1)*len(values)/width)])
		switch {
		case !known:
			b.WriteByte(' ')
		case top <= 0:
			b.WriteRune(levels[0])
		default:
			b.WriteRune(levels[min(int(mean/top*float64(len(levels))), len(levels)-1)])
		}
	}
	return b.String()
}

// unitText writes a value for people.
func unitText(v float64, unit string) string {
	switch unit {
	case "bytes":
		return units.Bytes(uint64(v))
	case "bytes/s":
		return units.Bytes(uint64(v)) + "/s"
	case "seconds":
		return time.Duration(v * float64(time.Second)).Round(time.Microsecond).String()
	case "share":
		return strconv.FormatFloat(100*v, 'f', 1, 64) + " %"
	}
	text := strconv.FormatFloat(v, 'f', 2, 64)
	text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	if unit == "1/s" {
		text += "/s"
	}
	return text
}

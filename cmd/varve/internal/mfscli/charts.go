package mfscli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/history"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// Charts of mfscli as text, -SMC and -SCC, from the figures of the past that the masters keep.

// chartOptions are the options of both.
type chartOptions struct {
	master, server               int // lines
	masterColumns, serverColumns string
}

// chartKind is how a column's values are written.
type chartKind int

const (
	chartPercent chartKind = iota
	chartRate
	chartSize
)

// chartColumn is a column that Varve has figures for: the sum of some series.
type chartColumn struct {
	kind   chartKind
	series []string
}

// All columns of MooseFS can be asked for; those that are not here are "-".
var (
	masterColumns = map[string]chartColumn{
		"cpu": {chartPercent, []string{"master_busy"}}, "ucpu": {chartPercent, []string{"master_busy"}},
		"memoryrss": {chartSize, []string{"master_memory_bytes"}}, "usedspace": {chartSize, []string{"used_bytes"}}, "totalspace": {chartSize, []string{"total_bytes"}},
	}
	serverColumns = map[string]chartColumn{
		"hlopr": {chartRate, []string{"read_ops_rate"}}, "hlopw": {chartRate, []string{"write_ops_rate"}},
		"csservin": {chartRate, []string{"write_bytes_rate"}}, "csservout": {chartRate, []string{"read_bytes_rate"}},
	}
	otherColumns = strings.Fields(`scpu delete replicate statfs getattr setattr lookup mkdir rmdir symlink readlink mknod unlink rename link readdir open read write
		prcvd psent brcvd bsent memoryvirt create change delete_ok delete_err replicate_ok replicate_err create_ok create_err change_ok change_err
		masterin masterout csrepin csrepout hdrbytesr hdrbytesw hdrllopr hdrllopw databytesr databytesw datallopr datallopw rtime wtime repl version duplicate
		truncate duptrunc test load movels movehs cpu ucpu memoryrss`)
	chartShort = map[string]string{"memrss": "memoryrss", "rmem": "memoryrss", "mem": "memoryrss", "memvirt": "memoryvirt", "vmem": "memoryvirt", "del": "delete", "rep": "replicate"}
)

// chartRanges are the steps that -m names: how many of which span make one.
var chartRanges = []struct {
	span  string
	steps int
}{{"day", 1}, {"day", 6}, {"month", 1}, {"years", 1}}

// chart is a column as it was asked for: [IP:[PORT:]][+]NAME.
type chart struct {
	chartColumn
	server string // identity; "": the master
	raw    bool
	values *wire.History
}

func (v *view) masterCharts(o *options) ([]table, error) {
	return v.chart("Master chart data", o, v.charts.masterColumns, v.charts.master, masterColumns)
}

func (v *view) serverCharts(o *options) ([]table, error) {
	return v.chart("Chunkserver chart data", o, v.charts.serverColumns, v.charts.server, serverColumns)
}

// parseChart reads one column.
func (v *view) parseChart(text string, known map[string]chartColumn) (c chart, err error) {
	parts := strings.Split(strings.TrimSpace(text), ":")
	name, raw := strings.CutPrefix(parts[len(parts)-1], "+")
	if long := chartShort[name]; long != "" {
		name = long
	}
	column, has := known[name]
	if !has && !slices.Contains(otherColumns, name) {
		return c, fmt.Errorf("there is no chart %q", name)
	}
	c = chart{chartColumn: column, raw: raw}
	if len(parts) == 1 {
		return c, nil
	}
	addr := parts[0] + ":9422"
	if len(parts) > 2 {
		addr = strings.Join(parts[:len(parts)-1], ":")
	}
	for i := range v.st.Servers {
		if v.st.Servers[i].Addr == addr {
			c.server = v.st.Servers[i].ID
			return c, nil
		}
	}
	return c, fmt.Errorf("there is no chunkserver %s", addr)
}

// chartSet are some charts over the same steps.
type chartSet struct {
	list  []chart
	names []string // as they were asked for
	way   int      // which of chartRanges
	ends  []int    // in the history, of the steps to show: the newest first
}

// chartsOf asks for the figures of all columns; without any there is nothing to show.
func (v *view) chartsOf(o *options, columns string, count int, known map[string]chartColumn) (*chartSet, error) {
	set := &chartSet{}
	if columns == "" {
		return set, nil
	}
	if o.mode < len(chartRanges) {
		set.way = o.mode
	}
	way := chartRanges[set.way]
	histories := map[string]*wire.History{}
	for _, text := range strings.Split(columns, ",") {
		c, err := v.parseChart(text, known)
		if err == nil && histories[c.server] == nil {
			histories[c.server], err = v.from.History(v.ctx, c.server, way.span)
		}
		if err != nil {
			return nil, err
		}
		c.values = histories[c.server]
		set.list, set.names = append(set.list, c), append(set.names, strings.TrimSpace(text))
	}
	_, steps := history.KnownSteps(set.list[0].values)
	for end := steps; end >= way.steps && (count <= 0 || len(set.ends) < count); end -= way.steps {
		set.ends = append(set.ends, end)
	}
	return set, nil
}

// begins says when the step with this end begins.
func (s *chartSet) begins(end int) time.Time {
	return history.StepAt(s.list[0].values, end-chartRanges[s.way].steps).UTC()
}

// chartMinute is how MooseFS writes the time of a step.
const chartMinute = "2006-01-02 15:04"

func (v *view) chart(title string, o *options, columns string, count int, known map[string]chartColumn) ([]table, error) {
	set, err := v.chartsOf(o, columns, count, known)
	if err != nil {
		return nil, err
	}
	t := table{title: title, heads: append([]string{"time"}, set.names...)}
	for _, end := range set.ends {
		row := []any{set.begins(end).Format(chartMinute)}
		for i := range set.list {
			row = append(row, set.list[i].text(end, set.way))
		}
		t.add(row...)
	}
	return []table{t}, nil
}

// value is the mean of the steps that make the one with this end; nil: it is not known.
func (c *chart) value(end, way int) *float64 {
	total, any := 0.0, false
	for _, name := range c.series {
		for i := range c.values.Series {
			if s := &c.values.Series[i]; s.Name == name && end <= len(s.Values) {
				_, _, mean, _, known := history.SumUp(s.Values[end-chartRanges[way].steps : end])
				total, any = total+mean, any || known
			}
		}
	}
	if !any {
		return nil
	}
	if c.kind == chartPercent {
		total *= 100
	}
	return &total
}

// text is a value as MooseFS writes it.
func (c *chart) text(end, way int) string {
	v := c.value(end, way)
	switch {
	case v == nil:
		return "-"
	case c.kind == chartPercent && c.raw:
		return fmt.Sprintf("%.8f%%", *v)
	case c.kind == chartPercent:
		return fmt.Sprintf("%.2f%%", *v)
	case c.kind == chartRate && c.raw: // how many there were
		return strconv.FormatFloat(*v*c.values.Step*float64(chartRanges[way].steps), 'f', 0, 64)
	case c.kind == chartRate:
		return fmt.Sprintf("%.3f/s", *v)
	case c.raw:
		return strconv.FormatFloat(*v, 'f', 0, 64)
	}
	return units.Bytes(uint64(*v))
}

func (v *view) masterChartsJSON(o *options, out jsonObject) (err error) {
	out["mastercharts"], err = v.chartJSON("master", o, v.charts.masterColumns, v.charts.master, masterColumns)
	return err
}

func (v *view) serverChartsJSON(o *options, out jsonObject) (err error) {
	out["cscharts"], err = v.chartJSON("chunkserver", o, v.charts.serverColumns, v.charts.server, serverColumns)
	return err
}

func (v *view) chartJSON(of string, o *options, columns string, count int, known map[string]chartColumn) ([]jsonObject, error) {
	set, err := v.chartsOf(o, columns, count, known)
	list := []jsonObject{}
	if err != nil {
		return list, err
	}
	for i := range set.list {
		c := &set.list[i]
		where, name := "leader", set.names[i]
		if colon := strings.LastIndex(name, ":"); colon >= 0 {
			where, name = name[:colon], name[colon+1:]
		}
		name = strings.TrimPrefix(name, "+")
		values := []*float64{}
		for _, end := range set.ends {
			values = append(values, c.value(end, set.way))
		}
		data := jsonObject{"data_array_1": values, "time_step": c.values.Step * float64(chartRanges[set.way].steps)}
		if len(set.ends) > 0 {
			at := set.begins(set.ends[0])
			data["timestamp"], data["shifted_timestamp"], data["timestamp_str"] = at.Unix(), at.Unix(), at.Format(chartMinute)
		}
		list = append(list, jsonObject{
			of: where, "name": name, "description": name, "raw_format": c.raw, "percent": c.kind == chartPercent, "data_ranges": jsonObject{strconv.Itoa(set.way): data},
		})
	}
	return list, nil
}

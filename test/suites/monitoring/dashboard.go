// Package monitoring makes the Grafana dashboard in packaging/monitoring from a table of panels, and tests
// it and the alert rules beside it with Prometheus.
package monitoring

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// panel is one chart or number of the dashboard.
type panel struct {
	title string
	unit  string // Grafana's name of the unit
	kind  string // timeseries, stat
	wide  int    // width in Grafana's grid of 24 columns
	shows []query
	alarm float64 // a number is red at this value and above; 0: never
	least float64 // a number is also red below this value
}

// query is one line of a chart. $job stands for the cluster.
type query struct{ expr, legend string }

// noData is the value that a number panel shows while its query has no result. Otherwise Grafana would go on showing
// the last value, in green.
const noData = -1

// current returns the query for a number panel, which gives noData if q has no result.
func (q query) current() string { return fmt.Sprintf("(%s) or vector(%d)", q.expr, noData) }

// section is a row of the dashboard that can be folded.
type section struct {
	title  string
	panels []panel
}

// quantile99 returns a query for the 99th percentile of a histogram of durations.
func quantile99(metric, by string) string {
	return fmt.Sprintf(`histogram_quantile(0.99, sum by (le, %s) (rate(%s_classic_bucket{job="$job"}[$__rate_interval])))`, by, metric)
}

func perSecond(metric, by string) string {
	return fmt.Sprintf(`sum by (%s) (rate(%s{job="$job"}[$__rate_interval]))`, by, metric)
}

// greatest returns a query with one line for each value of the label by, for a metric that only the leader exports.
func greatest(metric, by string) query {
	return query{fmt.Sprintf(`max by (%s) (%s{job="$job"})`, by, metric), "{{" + by + "}}"}
}

func number(title, unit, expr string, alarm float64) panel {
	return panel{title: title, unit: unit, kind: "stat", wide: 4, shows: []query{{expr, ""}}, alarm: alarm}
}

func (p panel) atLeast(n float64) panel {
	p.least = n
	return p
}

func chart(title, unit string, shows ...query) panel {
	return panel{title: title, unit: unit, kind: "timeseries", wide: 8, shows: shows}
}

var sections = []section{
	{"Is all data safe?", []panel{
		number("Chunks without a copy", "none", `max(varve_master_chunks_missing{job="$job"})`, 1),
		number("Chunks with too few copies", "none", `max(varve_master_chunks_under_goal{job="$job"})`, 1),
		number("Masters that lead", "none", `sum(varve_journal_leads{job="$job"})`, 2).atLeast(1),
		number("Chunkservers", "none", `max(varve_master_chunkservers{job="$job"})`, 0).atLeast(1),
		number("Failed or missing disks", "none", `max(varve_master_disks_away{job="$job"})`, 1),
		number("Space used", "percentunit", `1 - sum(varve_chunkd_disk_free_bytes{job="$job"}) / sum(varve_chunkd_disk_total_bytes{job="$job"})`, 0.9),
	}},
	{"What is it doing?", []panel{
		chart("Chunkservers read and write", "Bps", query{perSecond("varve_chunkd_read_bytes_total", "job"), "read"}, query{perSecond("varve_chunkd_write_bytes_total", "job"), "written"},
			query{perSecond("varve_chunkd_replicated_bytes_total", "job"), "copied for repair"}),
		chart("Requests to the master", "reqps", query{perSecond("varve_master_op_seconds_classic_count", "op"), "{{op}}"}),
		chart("Time of requests to the master, 99 %", "s", query{quantile99("varve_master_op_seconds", "op"), "{{op}}"}),
		chart("Copies", "none", query{`max(varve_master_chunks_under_goal{job="$job"})`, "too few"}, query{`max(varve_master_chunks_over_goal{job="$job"})`, "too many"},
			query{`max(varve_master_chunks_missing{job="$job"})`, "missing"}),
		chart("Files and chunks", "none", query{`max(varve_master_inodes{job="$job"})`, "inodes"}, query{`max(varve_master_chunks{job="$job"})`, "chunks"},
			query{`max(varve_master_trash_inodes{job="$job"})`, "in the trash"}),
		chart("Mounts, locks", "none", query{`max(varve_master_sessions{job="$job"})`, "mounts"}, query{`max(varve_master_locks{job="$job"})`, "locks held"},
			query{`max(varve_master_lock_waiters{job="$job"})`, "locks waited for"}),
	}},
	{"Where data lies, and what is moving", []panel{
		chart("Left to copy", "bytes", greatest("varve_master_copy_bytes_left", "reason")),
		chart("Speed of copying", "Bps", greatest("varve_master_copy_bytes_per_second", "reason")),
		chart("Drains", "none", greatest("varve_master_drains", "state")),
		chart("Misplaced chunks", "none", greatest("varve_master_chunks_misplaced", "cause")),
		chart("Storage classes in trouble", "none",
			query{`max(varve_master_classes_unmet{job="$job"})`, "cannot be met"},
			query{`max(varve_master_classes_full{job="$job"})`, "without room"}),
		chart("Chunkservers by rack", "none",
			query{`count by (rack) (varve_master_chunkserver_info{job="$job"})`, "{{rack}}"}),
	}},
	{"Chunkservers and disks", []panel{
		chart("Space used by disk", "percentunit", query{`1 - varve_chunkd_disk_free_bytes{job="$job"} / varve_chunkd_disk_total_bytes{job="$job"}`, "{{instance}} {{dir}}"}),
		chart("Time of reads, 99 %", "s", query{quantile99("varve_chunkd_read_seconds", "instance"), "{{instance}}"}),
		chart("Time of writes, 99 %", "s", query{quantile99("varve_chunkd_write_seconds", "instance, ack"), "{{instance}} {{ack}}"}),
		chart("Read and written by server", "Bps", query{perSecond("varve_chunkd_read_bytes_total", "instance"), "{{instance}} read"}, query{perSecond("varve_chunkd_write_bytes_total", "instance"), "{{instance}} written"}),
		chart("Slow disks, damaged copies", "none", query{`varve_chunkd_disk_slow{job="$job"}`, "{{instance}} {{dir}} slow"}, query{`varve_chunkd_disk_damaged_chunks{job="$job"}`, "{{instance}} {{dir}} damaged"}),
		chart("Errors", "reqps", query{perSecond("varve_segment_write_errors_total", "instance"), "{{instance}} writes refused"}, query{perSecond("varve_segment_corrupt_reads_total", "instance"), "{{instance}} damaged reads"}),
	}},
	{"Masters", []panel{
		chart("Busy", "percentunit", query{`varve_master_loop_busy_ratio{job="$job"}`, "{{instance}}"}),
		chart("A write to the changelog", "s", query{`rate(varve_journal_write_seconds_sum{job="$job"}[$__rate_interval]) / rate(varve_journal_write_seconds_count{job="$job"}[$__rate_interval])`, "{{instance}}"}),
		chart("Memory", "bytes", query{`process_resident_memory_bytes{job="$job", role="master"}`, "{{instance}}"}),
	}},
}

// These types are the needed part of Grafana's JSON model of a dashboard, with Grafana's field names.
type (
	datasource struct {
		Type string `json:"type"`
		UID  string `json:"uid"`
	}
	target struct {
		Expr    string `json:"expr"`
		Legend  string `json:"legendFormat"`
		RefID   string `json:"refId"`
		Instant bool   `json:"instant,omitempty"`
	}
	mapped struct {
		Text string `json:"text"`
	}
	mapping struct {
		Type    string            `json:"type"`
		Options map[string]mapped `json:"options"`
	}
	place struct {
		H int `json:"h"`
		W int `json:"w"`
		X int `json:"x"`
		Y int `json:"y"`
	}
	step struct {
		Color string   `json:"color"`
		Value *float64 `json:"value"`
	}
	thresholds struct {
		Mode  string `json:"mode"`
		Steps []step `json:"steps"`
	}
	defaults struct {
		Unit       string     `json:"unit"`
		Min        *float64   `json:"min,omitempty"`
		Thresholds thresholds `json:"thresholds"`
		Mappings   []mapping  `json:"mappings,omitempty"`
	}
	fieldConfig struct {
		Defaults  defaults   `json:"defaults"`
		Overrides []struct{} `json:"overrides"`
	}
	drawn struct {
		ID          int          `json:"id"`
		Type        string       `json:"type"`
		Title       string       `json:"title"`
		GridPos     place        `json:"gridPos"`
		Collapsed   *bool        `json:"collapsed,omitempty"`
		Datasource  *datasource  `json:"datasource,omitempty"`
		FieldConfig *fieldConfig `json:"fieldConfig,omitempty"`
		Targets     []target     `json:"targets,omitempty"`
	}
	variable struct {
		Name       string      `json:"name"`
		Label      string      `json:"label"`
		Type       string      `json:"type"`
		Query      string      `json:"query"`
		Datasource *datasource `json:"datasource,omitempty"`
		Refresh    int         `json:"refresh"`
	}
	variables struct {
		List []variable `json:"list"`
	}
	period struct {
		From string `json:"from"`
		To   string `json:"to"`
	}
	dashboard struct {
		UID           string    `json:"uid"`
		Title         string    `json:"title"`
		Tags          []string  `json:"tags"`
		SchemaVersion int       `json:"schemaVersion"`
		Refresh       string    `json:"refresh"`
		Time          period    `json:"time"`
		Templating    variables `json:"templating"`
		Panels        []drawn   `json:"panels"`
	}
)

// Dashboard returns the JSON file that Grafana imports.
func Dashboard() ([]byte, error) {
	source := &datasource{Type: "prometheus", UID: "${datasource}"}
	d := dashboard{
		UID: "varve", Title: "Varve", Tags: []string{"varve"}, SchemaVersion: 36, Refresh: "30s", Time: period{"now-3h", "now"},
		Templating: variables{[]variable{
			{Name: "datasource", Label: "Prometheus", Type: "datasource", Query: "prometheus", Refresh: 1},
			{Name: "job", Label: "Cluster", Type: "query", Query: "label_values(varve_journal_term, job)", Datasource: source, Refresh: 2},
		}},
	}
	y, open, zero := 0, false, 0.0
	for _, s := range sections {
		d.Panels = append(d.Panels, drawn{ID: len(d.Panels) + 1, Type: "row", Title: s.title, GridPos: place{1, 24, 0, y}, Collapsed: &open})
		y++
		x, high := 0, 0
		for _, p := range s.panels {
			if x+p.wide > 24 {
				x, y = 0, y+high
			}
			if high = 8; p.kind == "stat" {
				high = 4
			}
			at := drawn{ID: len(d.Panels) + 1, Type: p.kind, Title: p.title, GridPos: place{high, p.wide, x, y}, Datasource: source, FieldConfig: &fieldConfig{Overrides: []struct{}{}}}
			at.FieldConfig.Defaults = defaults{Unit: p.unit, Min: &zero, Thresholds: thresholds{"absolute", []step{{"green", nil}}}}
			for i, q := range p.shows {
				at.Targets = append(at.Targets, target{Expr: q.expr, Legend: q.legend, RefID: string(rune('A' + i))})
			}
			if p.kind == "stat" {
				p.drawNumber(&at)
			}
			d.Panels = append(d.Panels, at)
			x += p.wide
		}
		y += high
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", " ")
	err := enc.Encode(&d)
	return b.Bytes(), err
}

// drawNumber makes a panel show the current value, in red if that is bad or there is none.
func (p *panel) drawNumber(at *drawn) {
	at.Targets[0].Expr, at.Targets[0].Instant = p.shows[0].current(), true
	d := &at.FieldConfig.Defaults
	d.Mappings = []mapping{{"value", map[string]mapped{fmt.Sprint(noData): {"no data"}}}}
	d.Thresholds.Steps = []step{{"red", nil}, {"green", &p.least}}
	if p.alarm > 0 {
		d.Thresholds.Steps = append(d.Thresholds.Steps, step{"red", &p.alarm})
	}
}

// RedNumbers returns, by title, a query for each number panel that has a result only while the number is red.
func RedNumbers(job string) map[string]string {
	red := map[string]string{}
	for _, s := range sections {
		for _, p := range s.panels {
			if p.kind != "stat" {
				continue
			}
			value := "(" + strings.ReplaceAll(p.shows[0].current(), "$job", job) + ")"
			if red[p.title] = fmt.Sprintf("%s < %v", value, p.least); p.alarm > 0 {
				red[p.title] += fmt.Sprintf(" or %s >= %v", value, p.alarm)
			}
		}
	}
	return red
}

// Queries returns the queries of all panels, for a Prometheus job and the interval over which rates are taken.
func Queries(job, interval string) (list []string) {
	fill := strings.NewReplacer("$job", job, "$__rate_interval", interval)
	for _, s := range sections {
		for _, p := range s.panels {
			for _, q := range p.shows {
				list = append(list, fill.Replace(q.expr))
			}
		}
	}
	return list
}

// Package moment reads points in time as people type them in the flags of commands. It has no state.
package moment

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/conf"
)

// moments are the forms of a point in time, and how long what they name lasts. What a form leaves out is today's.
var moments = []struct {
	layout string
	lasts  time.Duration
}{
	{time.RFC3339, time.Second},
	{"2006-01-02T15:04:05", time.Second}, {"2006-01-02 15:04:05", time.Second}, {"2006-01-02 15:04", time.Minute}, {"2006-01-02", 24 * time.Hour},
	{"2006/01/02-15:04", time.Minute}, {"2006/01/02", 24 * time.Hour}, // as in MooseFS, from here on
	{"06/01/02-15:04", time.Minute}, {"06/01/02", 24 * time.Hour},
	{"01/02-15:04", time.Minute}, {"01/02", 24 * time.Hour}, {"15:04", time.Minute},
}

// Parse reads a point in time: a date, a time of today, how long ago it was, or seconds since 1970. end: it is
// the end of something, of that day or minute, too.
func Parse(text string, now time.Time, end bool) (time.Time, error) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 1e8 {
		return time.Unix(n, 0), nil
	}
	for _, m := range moments {
		t, err := time.ParseInLocation(m.layout, text, now.Location())
		if err != nil {
			continue
		}
		year, month, day := t.Date()
		if !strings.Contains(m.layout, "06") {
			year = now.Year()
		}
		if !strings.Contains(m.layout, "02") {
			_, month, day = now.Date()
		}
		t = time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), t.Location())
		if end {
			t = t.Truncate(time.Second).Add(m.lasts)
		}
		return t, nil
	}
	if ago, err := conf.ParseDuration(text); err == nil {
		return now.Add(-time.Duration(ago)), nil
	}
	return time.Time{}, fmt.Errorf("%q is no point in time; write for example 2026-12-23, '2026-12-23 15:04', 15:04 for today, or 3h for three hours ago", text)
}

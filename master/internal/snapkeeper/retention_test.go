package snapkeeper

import (
	"strings"
	"testing"
	"time"
)

func TestParseRetention(t *testing.T) {
	for text, want := range map[string]string{
		" 12W, 36 h,30 Days,": "36h,30d,12w", "24h4w": "24h,4w", "5,0d,6mo 2y": "5,6mo,2y",
	} {
		if r, err := parseRetention(text); err != nil || r.String() != want {
			t.Errorf("%q: %v, %v", text, r, err)
		}
	}
	for text, want := range map[string]string{
		"30x": "unit x", "0h,0d": "nothing", "": "nothing", "6m": "min or mo", "1h,2h": "twice", "1.5h": "whole", "-1d": "whole",
		"400h,101d": "more than 500", "99999999999999999999d": "more than 500",
	} {
		if _, err := parseRetention(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// The rule is applied after each snapshot, as a schedule does it.
func TestRetentionOverTwoYears(t *testing.T) {
	rule, _ := parseRetention("2h,2d,2w,2mo,2y")
	var times []int64
	end := time.Date(2026, 12, 30, 21, 30, 0, 0, time.UTC)
	for at := end.AddDate(-2, 0, 0); !at.After(end); at = at.Add(30 * time.Minute) {
		all := append(times, at.UnixNano())
		times = nil
		for i, kept := range rule.keeps(all) {
			if kept {
				times = append(times, all[i])
			}
		}
	}
	got := ""
	for _, at := range times {
		got += strings.TrimSuffix(timeName(time.Unix(0, at)), "-000000") + " "
	}
	if got != "2025-01-01 2026-01-01 2026-11-01 2026-12-01 2026-12-21 2026-12-28 2026-12-29 2026-12-30 "+
		"2026-12-30-200000 2026-12-30-210000 2026-12-30-213000 " {
		t.Error(got)
	}
}

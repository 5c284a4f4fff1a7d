package moment

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	zone := time.FixedZone("here", 3600)
	now := time.Date(2026, 12, 23, 16, 30, 0, 0, zone)
	at := func(month time.Month, day, hour, minute int) time.Time {
		return time.Date(2026, month, day, hour, minute, 0, 0, zone)
	}
	for _, c := range []struct {
		text       string
		begin, end time.Time
	}{
		{"2026-12-20", at(12, 20, 0, 0), at(12, 21, 0, 0)},
		{" 2026-12-20 15:04 ", at(12, 20, 15, 4), at(12, 20, 15, 5)},
		{"2026-12-20T14:04:00Z", at(12, 20, 15, 4), at(12, 20, 15, 4).Add(time.Second)},
		{"2026-12-20T14:04:00.250Z", at(12, 20, 15, 4).Add(time.Second / 4), at(12, 20, 15, 4).Add(time.Second)},
		{"26/12/20-15:04", at(12, 20, 15, 4), at(12, 20, 15, 5)},
		{"11/05", at(11, 5, 0, 0), at(11, 6, 0, 0)},
		{"15:04", at(12, 23, 15, 4), at(12, 23, 15, 5)},
		{"3h", at(12, 23, 13, 30), at(12, 23, 13, 30)},
		{"1d2h", at(12, 22, 14, 30), at(12, 22, 14, 30)},
		{"1797777000", time.Unix(1797777000, 0), time.Unix(1797777000, 0)},
	} {
		begin, err1 := Parse(c.text, now, false)
		end, err2 := Parse(c.text, now, true)
		if err1 != nil || err2 != nil || !begin.Equal(c.begin) || !end.Equal(c.end) {
			t.Errorf("%q: %v to %v, want %v to %v (%v, %v)", c.text, begin, end, c.begin, c.end, err1, err2)
		}
	}
	for _, text := range []string{"", "yesterday", "2026-13-01", "25:00"} {
		if got, err := Parse(text, now, false); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}

func TestMinutesNote(t *testing.T) {
	const six = "varve: note: 6m means 6 minutes, not months; write 6min to say so, or 180d for months\n"
	for text, want := range map[string]string{"6m": six, " 6 m": six, "1y6m": six, "6min": "", "1h6m": "", "6ms": "", "6": "", "0m": ""} {
		if got := minutesNote(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

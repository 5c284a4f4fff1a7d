package history

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// someHistory is that of a disk, with a gap.
func someHistory() *wire.History {
	v := func(list ...float64) (out []*float64) {
		for _, x := range list {
			if x < 0 {
				out = append(out, nil)
				continue
			}
			out = append(out, &x)
		}
		return out
	}
	return &wire.History{Of: "a1/srv/d", Step: 1800, End: time.Date(2026, 5, 4, 12, 0, 0, 0, time.Local).UnixNano(), Series: []wire.Series{
		{Name: "used_bytes", Unit: "bytes", Values: v(-1, 0, 1024, -1, 4096)},
		{Name: "read_seconds", Unit: "seconds", Values: v(-1, -1, 0.0015, -1, 0.25)},
		{Name: "sync_ops_rate", Unit: "1/s", Values: v(-1, -1, -1, -1, -1)},
	}}
}

func TestHistoryCSV(t *testing.T) {
	var b bytes.Buffer
	if err := writeCSV(&b, someHistory()); err != nil {
		t.Fatal(err)
	}
	want := `time,used_bytes,read_seconds,sync_ops_rate
2026-05-04 10:00:00,0,,
2026-05-04 10:30:00,1024,0.0015,
2026-05-04 11:00:00,,,
2026-05-04 11:30:00,4096,0.25,
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
}

func TestHistoryTable(t *testing.T) {
	var b bytes.Buffer
	if err := printHistory(&b, someHistory()); err != nil {
		t.Fatal(err)
	}
	course := func(parts ...string) (all string) {
		for _, p := range parts {
			all += strings.Repeat(p, courseWidth/len(parts))
		}
		return all
	}
	want := "a1/srv/d, 2026-05-04 10:00:00 to 2026-05-04 12:00:00, a value for each half hour\n\n" +
		"FIGURE        NOW      LEAST  MEAN      MOST     COURSE\n" +
		"used_bytes    4.0 KiB  0 B    1.7 KiB   4.0 KiB  " + course("▁", "▃", " ", "█") + "\n" +
		"read_seconds  250ms    1.5ms  125.75ms  250ms    " + course(" ", "▁", " ", "█") + "\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

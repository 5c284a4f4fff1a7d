package shared

import "testing"

func TestLogVerdicts(t *testing.T) {
	const a, b, c = "aaaaaaaaAA", "bbbbbbbbBB", "ccccccccCC" // c begins after the others have returned
	for name, x := range map[string]struct {
		content, read string
		right         bool
	}{
		"one order":      {a + b + c, a, true},
		"the other":      {b + a + c, b, true},
		"too early":      {a + c + b, a, false},
		"torn":           {a[:9] + b + a[9:] + c, "", false},
		"missing":        {a + b, a, false},
		"twice":          {a + b + c + c, a, false},
		"zeros behind":   {a + b + c + "\x00", a, false},
		"read misplaced": {a + b + c, b, false},
	} {
		l := &log{
			records: []extent{{data: []byte(a)}, {data: []byte(b)}, {off: 20, data: []byte(c)}},
			reads:   []extent{{data: []byte(x.read)}},
		}
		if err := l.check([]byte(x.content)); (err == nil) != x.right {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package moosefs

import (
	"testing"

	"github.com/varvefs/varve/cmd/varve/internal/quota"
)

// TestLimits: numbers as people type them, in the units of each command.
func TestLimits(t *testing.T) {
	const no = 1<<64 - 1
	for _, c := range []struct {
		text                   string
		inodes, length         uint64 // of varve quota
		mooseInodes, mooseSize uint64 // of mfssetquota
	}{
		{"0", 0, 0, 0, 0},
		{"1500", 1500, 1500, 1500, 1500},
		{" 10 k ", 10000, 10 << 10, 10000, 10000},
		{"1.5M", 1500000, 3 << 19, 1500000, 1500000},
		{"1.5m", 1500000, 3 << 19, 1500000, 1500000},
		{"2Gi", no, no, 2 << 30, 2 << 30},
		{"2GiB", no, 2 << 30, no, 2 << 30},
		{"2gb", no, 2e9, no, 2e9},
		{"7B", no, 7, no, 7},
		{"", no, no, no, no},
		{"x", no, no, no, no},
		{"-5", no, no, no, no},
		{"5i", no, no, no, no},
		{"1,5G", no, no, no, no},
		{"99999E", no, no, no, no},
		{"0x10", no, no, no, no},
		{"NaN", no, no, no, no},
	} {
		for _, f := range []struct {
			name  string
			parse func(what, text string) (uint64, error)
			what  string
			want  uint64
		}{
			{"varve", quota.ParseLimit, "inodes", c.inodes}, {"varve", quota.ParseLimit, "length", c.length},
			{"mfssetquota", parseLimit, "inodes", c.mooseInodes}, {"mfssetquota", parseLimit, "size", c.mooseSize},
		} {
			if got, err := f.parse(f.what, c.text); (err == nil) != (f.want != no) || err == nil && got != f.want {
				t.Errorf("%s: %s %q is %d, %v", f.name, f.what, c.text, got, err)
			}
		}
	}
}

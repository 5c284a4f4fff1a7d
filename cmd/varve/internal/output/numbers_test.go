package output

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// TestMooseNumbers: numbers look as those of mfsdirinfo 3.0.117 with each of its options.
func TestMooseNumbers(t *testing.T) {
	text, err := os.ReadFile("testdata/numbers")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	letters := strings.Split(lines[0], "|")
	for _, line := range lines[1:] {
		want := strings.Split(line, "|")
		v, err := strconv.ParseUint(want[0], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		for i, letter := range letters {
			if got := (NumberFormat{Letter: letter[0]}).Text(v, InBytes); got != want[i] {
				t.Errorf("%d with -%s: %q, want %q", v, letter, got, want[i])
			}
		}
	}
}

// TestMooseNumberSetting: MFSHRFORMAT is read as MooseFS does.
func TestMooseNumberSetting(t *testing.T) {
	for value, want := range map[string]string{
		"": "1500", "0": "1500", "1": "1.5Ki", "2": "1.5k", "3": "1.5Ki (1500)", "4": "1.5k (1500)", "5": "1500", "x": "1500",
		"h": "1.5Ki", "H": "1.5k", "h+": "1.5Ki (1500)", "H+": "1.5k (1500)", "hh": "1.5Ki",
	} {
		if got := NumberFormatNamed(value).Text(1500, InPieces); got != want {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}

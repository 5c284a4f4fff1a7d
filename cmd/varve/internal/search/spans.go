package search

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/varvefs/varve/wire"
)

// The numbers of find(1) are +N for more than N, -N for less, and N for exactly so many. It rounds before it compares,
// which these functions undo: they return the exact values that pass.

const day = 24 * time.Hour

var (
	sizeSyntax = regexp.MustCompile(`^([+-]?)([0-9]+)([bcwkMG]?)$`)
	ageSyntax  = regexp.MustCompile(`^([+-]?)([0-9]+\.?[0-9]*|\.[0-9]+)(d?)$`)
	sizeUnits  = map[string]int64{"": 512, "b": 512, "c": 1, "w": 2, "k": 1 << 10, "M": 1 << 20, "G": 1 << 30}
)

// sizeSpan reads the argument of -size. A size is rounded up to whole units.
func sizeSpan(text string) (wire.Span, error) {
	m := sizeSyntax.FindStringSubmatch(text)
	if m == nil {
		return wire.Span{}, errors.New("write a number with c (bytes), k, M or G, as in +100M for more or -4k for less")
	}
	unit := sizeUnits[m[3]]
	n, err := strconv.ParseInt(m[2], 10, 64)
	if err != nil || n >= math.MaxInt64/unit {
		return wire.Span{}, errors.New("no file is that large")
	}
	switch m[1] {
	case "+":
		return wire.Span{Min: n*unit + 1, Max: math.MaxInt64}, nil
	case "-":
		return wire.Span{Min: 0, Max: (n - 1) * unit}, nil
	}
	return wire.Span{Min: (n-1)*unit + 1, Max: n * unit}, nil
}

// ageSpan reads the argument of -mtime, whose unit is a day, or of -mmin, and returns times. An age in days is rounded
// down, and one in minutes up; but -N is not rounded, and for days it has a second to spare.
func ageSpan(text string, unit time.Duration, now time.Time) (wire.Span, error) {
	m := ageSyntax.FindStringSubmatch(text)
	if m == nil || m[3] != "" && unit != day {
		if unit == day {
			return wire.Span{}, errors.New("write a number of days, as in +30 for older or -7 for newer")
		}
		return wire.Span{}, errors.New("write a number of minutes, as in +90 for older or -5 for newer")
	}
	const longest = 9e18 // nanoseconds, which is 285 years
	n, _ := strconv.ParseFloat(m[2], 64)
	edge := now.UnixNano() - int64(min(n*float64(unit), longest))
	switch {
	case unit == day && m[1] == "-":
		edge -= int64(time.Second)
	case unit == day:
		edge -= int64(day)
	}
	switch m[1] {
	case "+":
		return wire.Span{Min: math.MinInt64, Max: edge - 1}, nil
	case "-":
		return wire.Span{Min: edge + 1, Max: math.MaxInt64}, nil
	}
	return wire.Span{Min: edge + 1, Max: edge + int64(unit)}, nil
}

// narrow leaves in a span, which may be nil, only what another one has, too.
func narrow(s **wire.Span, to wire.Span) {
	if *s != nil {
		to = wire.Span{Min: max((*s).Min, to.Min), Max: min((*s).Max, to.Max)}
	}
	*s = &to
}

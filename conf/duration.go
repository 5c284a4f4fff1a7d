package conf

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Duration is a time.Duration, written as 250ms, 10s, 1h30m, 7d or 1y. A plain number
// is seconds.
type Duration time.Duration

// A duration has no calendar: a year has no leap day, and months differ too much to be a unit.
const (
	day  = 24 * time.Hour
	year = 365 * day
)

var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "msecs": time.Millisecond, "millisecond": time.Millisecond, "milliseconds": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
	"y": year, "yr": year, "yrs": year, "year": year, "years": year,
}

// oldNanoseconds is the plain number from which on nanoseconds are meant: that is
// how files were read once, and as seconds it is more than thirty years.
const oldNanoseconds = 1e9

// ParseDuration reads a Duration.
func ParseDuration(text string) (Duration, error) {
	wrong := func(why string) (Duration, error) {
		return 0, fmt.Errorf("%q is not a duration%s; write for example 250ms, 10s, 5min, 1h30m or 7d", text, why)
	}
	rest := strings.TrimSpace(text)
	if v, err := time.ParseDuration(rest); err == nil && v >= 0 {
		return Duration(v), nil
	}
	if strings.HasPrefix(rest, "-") {
		return wrong(": it is negative")
	}
	if n, err := strconv.ParseFloat(rest, 64); err == nil {
		unit := time.Second
		if n >= oldNanoseconds {
			unit = time.Nanosecond
		}
		v, ok := times(n, unit)
		if !ok {
			return wrong("")
		}
		return Duration(v), nil
	}
	var sum time.Duration
	for rest != "" {
		n, unit, after := component(rest)
		if unit == "M" {
			return wrong(": M may be minutes or months")
		}
		size, known := timeUnits[strings.ToLower(unit)]
		v, ok := times(n, size)
		if sum += v; !known || !ok || sum < 0 {
			return wrong("")
		}
		rest = after
	}
	if strings.TrimSpace(text) == "" {
		return wrong("")
	}
	return Duration(sum), nil
}

// component cuts a number and its unit off the front of s. Without a number it is NaN.
func component(s string) (n float64, unit, rest string) {
	digit := func(r rune) bool { return r >= '0' && r <= '9' || r == '.' }
	end := func(s string, in func(rune) bool) int {
		if i := strings.IndexFunc(s, func(r rune) bool { return !in(r) }); i >= 0 {
			return i
		}
		return len(s)
	}
	i := end(s, digit)
	n, err := strconv.ParseFloat(s[:i], 64)
	if err != nil {
		n = math.NaN()
	}
	s = strings.TrimSpace(s[i:])
	i = end(s, func(r rune) bool { return !digit(r) && r != ' ' })
	return n, s[:i], strings.TrimSpace(s[i:])
}

// times multiplies; false: the result is no time that can be counted.
func times(n float64, unit time.Duration) (time.Duration, bool) {
	v := math.Round(n * float64(unit))
	if !(v >= 0 && v < math.MaxInt64) {
		return 0, false
	}
	return time.Duration(v), true
}

// UnmarshalText is ParseDuration.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := ParseDuration(string(b))
	if err == nil {
		*d = v
	}
	return err
}

// MarshalText is String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d Duration) String() string { return time.Duration(d).String() }

// Set and Type make a Duration a flag.
func (d *Duration) Set(text string) error { return d.UnmarshalText([]byte(text)) }

// Type names the kind of value in help texts.
func (Duration) Type() string { return "duration" }

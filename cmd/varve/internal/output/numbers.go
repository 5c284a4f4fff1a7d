package output

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// NumberFormat is how the tools with names of MooseFS print numbers: as the letter says by which they are asked for it.
type NumberFormat struct {
	Letter byte // n: as they are; h, H: with prefixes of 1024 and 1000; k, m, g: in whole KiB, MiB, GiB
	both   bool // with h and H: the number itself, too, in brackets
}

// Unit is what something is counted in.
type Unit bool

const (
	InPieces Unit = false // of which there are fewer than 2^32: their columns are narrower
	InBytes  Unit = true
)

// NumberFormatNamed is the format that the environment variable MFSHRFORMAT asks for.
func NumberFormatNamed(value string) NumberFormat {
	value = strings.TrimSpace(value)
	both := strings.Contains(value, "+") || value == "3" || value == "4"
	switch {
	case strings.HasPrefix(value, "h"), value == "1", value == "3":
		return NumberFormat{'h', both}
	case strings.HasPrefix(value, "H"), value == "2", value == "4":
		return NumberFormat{'H', both}
	}
	return NumberFormat{Letter: 'n'}
}

// Text is a number by itself.
func (f NumberFormat) Text(v uint64, unit Unit) string {
	plain := strconv.FormatUint(v, 10)
	switch f.Letter {
	case 'h', 'H':
		if f.both {
			return f.Short(v, unit) + " (" + plain + ")"
		}
		return f.Short(v, unit)
	case 'k':
		return strconv.FormatUint(v>>10, 10)
	case 'm':
		return strconv.FormatUint(v>>20, 10)
	case 'g':
		return strconv.FormatUint(v>>30, 10)
	}
	return plain
}

// Column is a number in a column of them.
func (f NumberFormat) Column(v uint64, unit Unit) string { return f.Wide(v, unit, unit == InBytes) }

// Wide is column where pieces stand among bytes.
func (f NumberFormat) Wide(v uint64, unit Unit, wide bool) string {
	width := 10
	if wide {
		width = 20
	}
	switch f.Letter {
	case 'h', 'H':
		short := 6
		if f.Letter == 'H' {
			short = 5
		}
		if f.both {
			return fmt.Sprintf("%*s (%*d)", short, f.Short(v, unit), width, v)
		}
		return fmt.Sprintf("%*s", short, f.Short(v, unit))
	case 'k':
		width -= 3
	case 'm':
		width -= 6
	case 'g':
		width -= 9
	}
	return fmt.Sprintf("%*s", width, f.Text(v, unit))
}

// Short gives a number three digits at most, with a prefix: 9.9Ki, 10Ki, 999, 1.0M. Without one it is as wide as with.
func (f NumberFormat) Short(v uint64, unit Unit) string {
	base, binary, suffix := 1000.0, "", ""
	if f.Letter == 'h' {
		base, binary = 1024, "i"
	}
	if unit == InBytes {
		suffix = "B"
	}
	if v < 1000 {
		return fmt.Sprintf("%*d", 4+len(binary), v) + suffix
	}
	const prefixes = "kMGTPE"
	size, i := base, 0
	for math.Floor(float64(v)/size+0.5) >= 1000 && i < len(prefixes)-1 {
		size *= base
		i++
	}
	prefix := prefixes[i : i+1]
	if binary != "" {
		prefix = strings.ToUpper(prefix)
	}
	digits := fmt.Sprintf("%3.0f", math.Floor(float64(v)/size+0.5))
	if tenths := math.Floor(float64(v)*10/size + 0.5); tenths < 100 {
		digits = fmt.Sprintf("%3.1f", tenths/10)
	}
	return digits + prefix + binary + suffix
}

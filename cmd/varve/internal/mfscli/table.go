package mfscli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/units"
)

// cell is a field of mfscli: for scripts, and for people where that is something else.
type cell struct{ plain, shown string }

// cells makes fields of texts and numbers.
func cells(values ...any) []cell {
	list := make([]cell, len(values))
	for i, v := range values {
		switch v := v.(type) {
		case cell:
			list[i] = v
		case string:
			list[i] = cell{plain: strings.NewReplacer("\t", " ", "\n", " ").Replace(v)}
		default:
			list[i] = cell{plain: fmt.Sprint(v)}
		}
	}
	return list
}

// sizeCell is a number of bytes.
func sizeCell(n uint64) cell { return cell{strconv.FormatUint(n, 10), units.Bytes(n)} }

// orZero is "-" instead of 0.
func orZero[N uint64 | uint32](n N) string {
	if n == 0 {
		return "-"
	}
	return strconv.FormatUint(uint64(n), 10)
}

// sortKey is what a table can be sorted by: a column, or the share that it is of another one, unless that is 0.
type sortKey struct{ column, of int }

// table is one table.
type table struct {
	title string
	heads []string
	rows  [][]cell
	lines []string        // instead of rows: as they are, with tabs
	usual sortKey         // column that it is sorted by when nothing else is asked for
	keys  map[int]sortKey // by the number that -o gives in MooseFS; nil: the rows have an order of their own
}

func (t *table) add(values ...any) { t.rows = append(t.rows, cells(values...)) }

// byColumn is a key for a column.
func byColumn(n int) sortKey { return sortKey{column: n} }

// sort puts the rows into the order that was asked for.
func (t *table) sort(o *options) {
	if t.keys == nil {
		return
	}
	key, known := t.keys[o.order]
	if !known {
		key = t.usual
	}
	slices.SortStableFunc(t.rows, func(a, b []cell) int {
		order := 0
		if key.of > 0 {
			order = cmp.Compare(share(a, key), share(b, key))
		} else {
			order = compareNatural(a[key.column].plain, b[key.column].plain)
		}
		for i := 0; i < len(a) && order == 0; i++ { // what is equal is in the order of the other columns
			order = compareNatural(a[i].plain, b[i].plain)
		}
		return order
	})
	if o.reverse {
		slices.Reverse(t.rows)
	}
}

func share(row []cell, key sortKey) float64 {
	part, _ := strconv.ParseFloat(row[key.column].plain, 64)
	all, _ := strconv.ParseFloat(row[key.of].plain, 64)
	return part / max(all, 1)
}

// compareNatural compares texts in which numbers count as such: addresses, versions, and numbers alone.
func compareNatural(a, b string) int {
	for a != "" && b != "" {
		x, restA := digits(a)
		y, restB := digits(b)
		if x != "" && y != "" {
			x, y = strings.TrimLeft(x, "0"), strings.TrimLeft(y, "0")
			if c := cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y)); c != 0 {
				return c
			}
			a, b = restA, restB
			continue
		}
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		a, b = a[1:], b[1:]
	}
	return cmp.Compare(len(a), len(b))
}

// digits splits off the number that a text begins with.
func digits(s string) (number, rest string) {
	n := len(s) - len(strings.TrimLeft(s, "0123456789"))
	return s[:n], s[n:]
}

// print writes a line for each row, which begins with the title.
func (t *table) print(out io.Writer, separator string) {
	for _, line := range t.lines {
		fmt.Fprintln(out, strings.ReplaceAll(line, "\t", separator))
	}
	for _, row := range t.rows {
		line := t.title + ":"
		for _, c := range row {
			line += separator + c.plain
		}
		fmt.Fprintln(out, line)
	}
}

// frames are the characters of -f 0..3: horizontal, vertical, and the crossings from top left to bottom right.
var frames = []string{"-|+++++++++", "━┃┏┳┓┣╋┫┗┻┛", "─│┌┬┐├┼┤└┴┘", "═║╔╦╗╠╬╣╚╩╝"}

// draw writes a table for people.
func (t *table) draw(out io.Writer, frame int) {
	if t.lines != nil {
		t.print(out, " ")
		return
	}
	if frame < 0 || frame >= len(frames) {
		frame = 0
	}
	f := []rune(frames[frame])
	lines := [][]string{t.heads}
	for _, row := range t.rows {
		line := make([]string, len(t.heads)) // some rows have fewer fields
		for i, c := range row {
			line[i] = output.Printable(cmp.Or(c.shown, c.plain))
		}
		lines = append(lines, line)
	}
	widths := make([]int, len(t.heads))
	for _, line := range lines {
		for i, text := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	rule := func(left, middle, right rune) {
		parts := make([]string, len(widths))
		for i, w := range widths {
			parts[i] = strings.Repeat(string(f[0]), w+2)
		}
		fmt.Fprintln(out, string(left)+strings.Join(parts, string(middle))+string(right))
	}
	fmt.Fprintln(out, output.Capital(t.title))
	rule(f[2], f[3], f[4])
	for i, line := range lines {
		for k, text := range line {
			fmt.Fprintf(out, "%c %s%s ", f[1], text, strings.Repeat(" ", widths[k]-utf8.RuneCountInString(text)))
		}
		fmt.Fprintln(out, string(f[1]))
		if i == 0 {
			rule(f[5], f[6], f[7])
		}
	}
	rule(f[8], f[9], f[10])
}

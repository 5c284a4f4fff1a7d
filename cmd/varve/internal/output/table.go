package output

import (
	"bytes"
	"io"
	"text/tabwriter"
)

// TableWriter aligns columns. All rows between its head and Flush must have the same number of cells, or what comes
// after a shorter one stands elsewhere.
type TableWriter struct {
	io.Writer
	columns *tabwriter.Writer
}

// Table returns a TableWriter to out. A name may have the byte that tabwriter takes for its escape, so that byte passes
// through tabwriter as NUL, which no name has.
func Table(out io.Writer) TableWriter {
	columns := tabwriter.NewWriter(byteReplacer{out, 0, tabwriter.Escape}, 0, 0, 2, ' ', 0)
	return TableWriter{byteReplacer{columns, tabwriter.Escape, 0}, columns}
}

// Flush writes the rows.
func (t TableWriter) Flush() error { return t.columns.Flush() }

// byteReplacer writes to out with one byte in place of another.
type byteReplacer struct {
	out      io.Writer
	from, to byte
}

func (r byteReplacer) Write(p []byte) (int, error) {
	return r.out.Write(bytes.ReplaceAll(p, []byte{r.from}, []byte{r.to}))
}

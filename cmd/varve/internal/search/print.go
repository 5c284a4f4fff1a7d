package search

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// format is how the paths that match are printed.
type format uint8

const (
	silent format = iota
	lines
	zeroes // a NUL ends each
	jsonLines
)

// record is a line of --json.
type record struct {
	Path  string    `json:"path"`
	Type  string    `json:"type"` // as for --type
	Size  int64     `json:"size"`
	Mode  string    `json:"mode"` // octal
	Nlink uint32    `json:"nlink"`
	Uid   uint32    `json:"uid"`
	Gid   uint32    `json:"gid"`
	Atime time.Time `json:"atime"`
	Mtime time.Time `json:"mtime"`
	Ctime time.Time `json:"ctime"`
	Class string    `json:"class"`
}

func recordOf(path string, a *wire.FindAttr) *record {
	r := &record{
		Path: path, Size: a.Size, Mode: fmt.Sprintf("%04o", a.Mode), Nlink: a.Nlink, Uid: a.Uid, Gid: a.Gid, Class: a.Class,
		Atime: time.Unix(0, a.Atime).UTC(), Mtime: time.Unix(0, a.Mtime).UTC(), Ctime: time.Unix(0, a.Ctime).UTC(),
	}
	for letter, kind := range kinds {
		if kind == a.Kind {
			r.Type = letter
		}
	}
	return r
}

// printer writes paths to standard output.
type printer struct {
	format   format
	top      string
	out      *bufio.Writer
	terminal bool
}

func newPrinter(f format, top string) *printer {
	return &printer{format: f, top: top, out: bufio.NewWriterSize(os.Stdout, 64<<10), terminal: output.IsTerminal(os.Stdout)}
}

func (p *printer) print(r *wire.FindReply) error {
	attrs, above := r.Attrs, strings.TrimSuffix(p.top, "/")+"/"
	for dir, name := range r.Paths() {
		path := append(append(append(p.out.AvailableBuffer(), above...), dir...), name...)
		if name == "" {
			path = append(path[:0], p.top...)
		}
		var err error
		switch {
		case p.format == jsonLines:
			err, attrs = json.NewEncoder(p.out).Encode(recordOf(string(path), &attrs[0])), attrs[1:]
		case p.format == zeroes:
			_, err = p.out.Write(append(path, 0))
		case p.terminal:
			_, err = fmt.Fprintln(p.out, output.Printable(string(path)))
		default:
			_, err = p.out.Write(append(path, '\n'))
		}
		if err != nil {
			return err
		}
	}
	return p.out.Flush()
}

// join continues a path as find(1) does, which cleans nothing.
func join(top, below string) string {
	if below == "" {
		return top
	}
	return strings.TrimSuffix(top, "/") + "/" + below
}

var plainWord = regexp.MustCompile(`^[\w./+,:@-]+$`)

// quote writes a path as an argument for the shell.
func quote(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	switch {
	case plainWord.MatchString(path):
		return path
	case output.Escape(path) == path && utf8.ValidString(path):
		return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	}
	var b strings.Builder
	for _, c := range []byte(path) {
		if plainWord.Match([]byte{c}) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, `\x%02x`, c)
		}
	}
	return "$'" + b.String() + "'"
}

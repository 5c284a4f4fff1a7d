package exports

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
)

// Parser parses exports files.
type Parser struct {
	// Owner finds USER or USER:GROUP, by names or by numbers.
	Owner func(text string) (auth.User, error)
	// Verifier derives the Verifier of a password.
	Verifier func(Password) Verifier
}

// Wrong is the error for a line that cannot be parsed.
type Wrong struct {
	Line  int
	Cause error
}

func (w *Wrong) Error() string { return fmt.Sprintf("line %d: %v", w.Line, w.Cause) }

// Parse reads the text of an mfsexports.cfg. Its error joins a Wrong for each bad line; neither errors nor warnings
// quote a password. An unknown option is an error, though MooseFS ignores it: a misspelt password= or disable= would
// leave the export open.
func (p Parser) Parse(text string) (t Table, warnings []string, err error) {
	f := &file{Parser: p, defaults: draft{Line: Line{ReadOnly: true, Root: nobody, Limits: auth.NoLimits}}}
	var wrong []error
	for text := range strings.Lines(strings.TrimPrefix(text, "\uFEFF")) {
		f.number++
		if err := f.line(strings.TrimSpace(text)); err != nil {
			wrong = append(wrong, &Wrong{f.number, err})
		}
	}
	switch {
	case len(wrong) > 0:
		return nil, nil, errors.Join(wrong...)
	case len(f.table) > MaxLines:
		return nil, nil, fmt.Errorf("there are %d exports, where %d are allowed", len(f.table), MaxLines)
	case len(codec.Append(nil, &f.table)) > MaxBytes:
		return nil, nil, fmt.Errorf("the exports take more than %d bytes", MaxBytes)
	}
	for _, w := range f.warnings {
		warnings = append(warnings, w.String())
	}
	return f.table, warnings, nil
}

// nobody is the user that root is mapped to if a line does not say.
var nobody = auth.User{Uid: 999, Gid: 999}

// file is the state of one call of Parse.
type file struct {
	Parser
	number   int   // of the line that is read
	defaults draft // from which each line starts
	table    Table
	warnings []warning
}

// draft is a line whose options are being read.
type draft struct {
	Line
	rootNamed bool // the line has maproot; else mapall applies to root, too
}

// warning is one text with all lines to which it applies.
type warning struct {
	text  string
	lines []string
}

func (w warning) String() string {
	const shown = 8
	switch n := len(w.lines); {
	case n == 1:
		return fmt.Sprintf("line %s: %s", w.lines[0], w.text)
	case n > shown:
		return fmt.Sprintf("lines %s and %d more: %s", strings.Join(w.lines[:shown], ", "), n-shown, w.text)
	}
	return fmt.Sprintf("lines %s: %s", strings.Join(w.lines, ", "), w.text)
}

func (f *file) warn(text string) {
	i := slices.IndexFunc(f.warnings, func(w warning) bool { return w.text == text })
	if i < 0 {
		i, f.warnings = len(f.warnings), append(f.warnings, warning{text: text})
	}
	f.warnings[i].lines = slices.Compact(append(f.warnings[i].lines, strconv.Itoa(f.number)))
}

// field cuts off the first word.
func field(text string) (word, rest string) {
	if i := strings.IndexFunc(text, unicode.IsSpace); i >= 0 {
		return text[:i], strings.TrimSpace(text[i:])
	}
	return text, ""
}

func (f *file) line(text string) (err error) {
	if text == "" || text[0] == '#' {
		return nil
	}
	if strings.Contains(text, "\r") {
		return errors.New("it has a carriage return inside; save the file with the line ends of Unix or Windows")
	}
	d := f.defaults
	address, text := field(text)
	if strings.EqualFold(address, "DEFAULTS") {
		err = f.options(&d, text)
		f.defaults = d
		return err
	}
	if strings.ContainsAny(address, "=,") || text == "" { // perhaps a wrapped password, so do not quote it
		return errors.New("a line is ADDRESS PATH [OPTION,...]")
	}
	if d.From, err = f.addresses(address); err != nil {
		return fmt.Errorf("the address %.64q: %w", address, err)
	}
	dir, text := field(text)
	if d.Path, err = parsePath(dir); err != nil {
		return err
	}
	if err := f.options(&d, text); err != nil {
		return err
	}
	f.add(&d)
	return nil
}

func (f *file) addresses(text string) (Range, error) {
	r, err := parseRange(text)
	if err != nil {
		return r, err
	}
	warning, err := checkMask(text, r)
	if warning != "" {
		f.warn(warning)
	}
	return r, err
}

func parsePath(text string) (string, error) {
	switch {
	case text == MetaPath:
		return text, nil
	case text[0] != '/' && strings.ContainsAny(text, "=,#"):
		return "", errors.New("the path is missing before the options; / is the whole file system")
	case slices.Contains(strings.Split(text, "/"), ".."):
		return "", errors.New("write the path without ..")
	case len(text) >= MaxPath:
		return "", fmt.Errorf("the path must have fewer than %d bytes", MaxPath)
	}
	return path.Clean("/" + text), nil
}

// add completes a line, appends it to the table, and warns if it is open to every host.
func (f *file) add(d *draft) {
	d.Number = uint32(f.number)
	switch {
	case d.Path == MetaPath:
		d.Line = Line{
			Number: d.Number, From: d.From, Path: d.Path, DynamicIP: d.DynamicIP, Password: d.Password,
			ReadOnly: d.ReadOnly, Limits: auth.NoLimits,
		}
	case d.Others != nil && !d.rootNamed:
		d.Root = *d.Others
	}
	f.table = append(f.table, d.Line)
	open := !d.Password.Set() && d.From.Contains(allIPv4.First) && d.From.Contains(allIPv4.Last)
	switch {
	case open && d.Path == MetaPath:
		f.warn("every host that reaches a master gets everybody's removed files; name addresses, or set a password")
	case open && (d.Root.Uid == 0 || d.Others != nil && d.Others.Uid == 0):
		f.warn("every host that reaches a master comes in as root; name addresses, or set a password")
	}
}

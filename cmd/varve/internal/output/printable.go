package output

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/varvefs/varve/status"
)

// Names may have any byte but '/' and NUL: some would steer a terminal, begin a line of their own, or turn around
// what stands beside them. Whatever the tools print for people goes through Printable, or through Message.
// Log lines and JSON have escapes of their own.

// Printable is a name as it is, or quoted if a terminal could take a part of it for something else.
func Printable(name string) string {
	if Escape(name) != name {
		return strconv.Quote(name)
	}
	return name
}

// Message is an error with the names in it escaped. The lines of several errors stay lines.
func Message(err error) string {
	text := err.Error()
	for _, e := range explained(err) {
		text = strings.Replace(text, e.Error(), e.Detail, 1)
	}
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		lines[i] = Escape(l)
	}
	return strings.Join(lines, "\n")
}

// explained finds the refusals within err whose detail says it all. The sentence of their code would stand behind
// the remedy, and mislead: "in use" is about files, and "read-only file system" is not true of a snapshot.
func explained(err error) (list []*status.Error) {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, part := range joined.Unwrap() {
			list = append(list, explained(part)...)
		}
	} else if e, ok := errors.AsType[*status.Error](err); ok &&
		(e.Code == status.Busy && e.Detail != "" || e.Code == status.ReadOnly && strings.Contains(e.Detail, "; ")) {
		list = append(list, e)
	}
	return list
}

// Escape writes as in Go what a terminal would not show as a character.
func Escape(text string) string {
	var b strings.Builder
	for i, r := range text {
		_, size := utf8.DecodeRuneInString(text[i:])
		switch alone := r == utf8.RuneError && size == 1; {
		case alone && text[i] < 0xA0: // a control character of 8-bit terminals; above are letters of old character sets
			b.WriteString(strings.Trim(strconv.Quote(text[i:i+1]), `"`))
		case alone:
			b.WriteByte(text[i])
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029':
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

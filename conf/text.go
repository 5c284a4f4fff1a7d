package conf

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// ReadText reads a text file that people write, copy and edit, however their programs save
// it: UTF-8 or UTF-16, with or without a byte-order mark, with the line ends of any system. The
// result is UTF-8 with "\n" at the ends of lines. Every text file that users make is read by it.
// A comment may have bytes of another encoding, which become U+FFFD.
func ReadText(name string) (string, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}
	return DecodeText(name, b)
}

// DecodeText is ReadText for bytes that have been read, such as standard input. Errors begin with name.
func DecodeText(name string, b []byte) (string, error) {
	text, err := decodeText(b)
	if err != nil {
		return "", fmt.Errorf("%s%w", name, err)
	}
	return text, nil
}

func decodeText(b []byte) (string, error) {
	if order := utf16Order(b); order != nil {
		if len(b)%2 != 0 {
			return "", errors.New(": half a character is missing at its end; copy the file again, or save it as UTF-8")
		}
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		b = []byte(string(utf16.Decode(units)))
	}
	if i := bytes.IndexByte(b, 0); i >= 0 {
		return "", fmt.Errorf(":%d: it has a NUL byte, so it is no text, or damaged; save it as UTF-8", 1+bytes.Count(b[:i], []byte("\n")))
	}
	const invalid = "\x00" // stands for bytes that are not UTF-8
	text := strayMarks.Replace(strings.ToValidUTF8(string(b), invalid))
	for row, line := range strings.Split(text, "\n") {
		if before, _, found := strings.Cut(line, invalid); found && !hasComment(before) {
			return "", fmt.Errorf(":%d: it is not UTF-8 but perhaps Latin-1 or Windows-1252; save it as UTF-8", row+1)
		}
	}
	return strings.TrimRight(strings.ReplaceAll(text, invalid, string(utf8.RuneError)), endOfFile+"\n") + "\n", nil
}

// hasComment reports whether a word of a line begins with #, outside of quotation marks.
func hasComment(line string) bool {
	var quote rune
	last := ' '
	for _, r := range line {
		switch {
		case quote == '"' && last == '\\':
			r = 0 // escaped, so it escapes nothing itself
		case r == quote:
			quote = 0
		case quote != 0:
		case r == '"' || r == '\'':
			quote = r
		case r == '#' && unicode.IsSpace(last):
			return true
		}
		last = r
	}
	return false
}

// endOfFile ends a text of DOS.
const endOfFile = "\x1a"

// strayMarks are line ends of other systems (old Macs, mainframes, word processors), behind which the next line
// would otherwise belong to a comment, and invisible characters that begin files or come from web pages.
var strayMarks = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\v", "\n", "\f", "\n", "\u0085", "\n", "\u2028", "\n", "\u2029", "\n",
	"\uFEFF", "", "\u200B", "")

// typographic finds in a line what word processors and web pages put in the place of plain quotation marks and spaces,
// and says what to write; empty: there is nothing of the kind.
func typographic(line string) string {
	for _, r := range line {
		plain := ""
		switch {
		case r <= unicode.MaxASCII:
			continue
		case unicode.IsSpace(r):
			plain = "a plain space"
		case strings.ContainsRune("“”„‟«»″＂", r):
			plain = `"`
		case strings.ContainsRune("‘’‚‛′＇", r):
			plain = "'"
		case r == '＝':
			plain = "="
		default:
			continue
		}
		return fmt.Sprintf("it has the character %q (%U); write %s in its place", r, r, plain)
	}
	return ""
}

// utf16Order tells whether b is UTF-16 and in which byte order; nil: it is not. Without a byte-order mark
// it shows by the zero bytes of the ASCII characters, of which our files have most.
func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(b, []byte{0xFF, 0xFE}):
		return binary.LittleEndian
	case bytes.HasPrefix(b, []byte{0xFE, 0xFF}):
		return binary.BigEndian
	}
	var zeros [2]int // at even and at odd places
	for i, c := range b {
		if c == 0 {
			zeros[i%2]++
		}
	}
	switch {
	case zeros[1] > len(b)/4 && zeros[0] == 0:
		return binary.LittleEndian
	case zeros[0] > len(b)/4 && zeros[1] == 0:
		return binary.BigEndian
	}
	return nil
}

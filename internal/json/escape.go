package json

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// While a string passes through encoding/json it is escaped into valid UTF-8: an invalid byte 0xNN is the mark
// followed by U+00NN, and the mark itself is doubled. Neither callers nor peers ever see this form.
const (
	markRune = '\ufdd0' // a noncharacter, which Unicode reserves for such internal use
	mark     = string(markRune)
)

const (
	surrogateBase = 0xdc00 // plus the byte
	escapeLen     = len(`\u0000`)
)

func escapeString(s string) string {
	if utf8.ValidString(s) && !strings.Contains(s, mark) {
		return s
	}
	var out []byte
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && n == 1 {
			out, r = append(out, mark...), rune(s[0])
		} else if r == markRune {
			out = append(out, mark...)
		}
		out, s = utf8.AppendRune(out, r), s[n:]
	}
	return string(out)
}

func unescapeString(s string) string {
	if !strings.Contains(s, mark) {
		return s
	}
	return string(unescape([]byte(s), func(out []byte, b byte) []byte { return append(out, b) }))
}

// unescapeJSON turns JSON with escaped strings into JSON with surrogates.
func unescapeJSON(text []byte) []byte {
	return unescape(text, func(out []byte, b byte) []byte { return fmt.Appendf(out, `\u%04x`, surrogateBase+int(b)) })
}

// unescape takes the marks out of text; appendByte writes each invalid byte.
func unescape(text []byte, appendByte func(out []byte, b byte) []byte) []byte {
	out := make([]byte, 0, len(text))
	for {
		before, after, found := bytes.Cut(text, []byte(mark))
		if out = append(out, before...); !found {
			return out
		}
		switch r, n := utf8.DecodeRune(after); {
		case r == markRune:
			out, text = append(out, mark...), after[n:]
		case r >= utf8.RuneSelf && r <= 0xff:
			out, text = appendByte(out, byte(r)), after[n:]
		default: // from a type that marshals itself
			out, text = append(out, mark...), after
		}
	}
}

// mayHaveSurrogates is false for most texts that have no surrogate that stands for a byte, and true for all others.
func mayHaveSurrogates(text []byte) bool {
	return bytes.Contains(text, []byte(`\ud`)) || bytes.Contains(text, []byte(`\uD`))
}

// escapeJSON turns JSON with surrogates into JSON with escaped strings. What is no JSON does not become it.
func escapeJSON(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		n := 1
		switch r := escapedRune(text); {
		case r >= surrogateBase+utf8.RuneSelf && r <= surrogateBase+0xff:
			out, text = utf8.AppendRune(append(out, mark...), r-surrogateBase), text[escapeLen:]
			continue
		case r == markRune:
			out, text = append(out, mark+mark...), text[escapeLen:]
			continue
		case r >= 0 && utf16.DecodeRune(r, escapedRune(text[escapeLen:])) != utf8.RuneError:
			n = 2 * escapeLen // a pair, whose second half is no byte
		case text[0] == '\\':
			n = min(2, len(text))
		case text[0] == mark[0] && bytes.HasPrefix(text, []byte(mark)):
			out, n = append(out, mark...), len(mark)
		}
		out, text = append(out, text[:n]...), text[n:]
	}
	return out
}

// escapedRune is the value of the \uNNNN with which text begins, or -1.
func escapedRune(text []byte) rune {
	if len(text) < escapeLen || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	r, err := strconv.ParseUint(string(text[2:escapeLen]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(r)
}

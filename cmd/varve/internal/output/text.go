// Package output writes what commands print: names that are safe for a terminal, tables, numbers, lines of JSON,
// progress bars, full-screen views and logs.
package output

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/varvefs/varve/internal/json"
)

// Capital begins a text with a capital letter.
func Capital(text string) string {
	r, n := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(r)) + text[n:]
}

// Logger writes structured lines to standard error, and waits for each. Long-running processes use daemon.Logger.
func Logger(level string) *slog.Logger {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		l = slog.LevelInfo
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: l}))
}

// Sentence makes one of a command's short description, and begins another paragraph.
func Sentence(short string) string { return strings.ToUpper(short[:1]) + short[1:] + ".\n\n" }

// JSONLine prints a struct as one line of JSON, with the path that it is about.
func JSONLine(path string, fields any) error {
	name, err := json.Marshal(path)
	if err != nil {
		return err
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	comma := ","
	if len(text) == len("{}") {
		comma = ""
	}
	fmt.Printf("{\"name\":%s%s%s\n", name, comma, text[1:])
	return nil
}

package moment

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/conf"
)

// NoteMinutes says on standard error that a time such as 6m is one of minutes. Commands call it where the user may mean
// months. They cannot refuse the unit, which released versions take.
func NoteMinutes(text string) { fmt.Fprint(os.Stderr, minutesNote(text)) }

func minutesNote(text string) string {
	number, ok := strings.CutSuffix(strings.TrimSpace(text), "m")
	if i := strings.LastIndexByte(number, 'y'); i >= 0 { // as in 1y6m
		number = number[i+1:]
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if !ok || err != nil || !(n > 0) {
		return ""
	}
	return fmt.Sprintf("varve: note: %gm means %[1]g minutes, not months; write %[1]gmin to say so, or %gd for months\n", n, 30*n)
}

// ParseSpan is conf.ParseDuration with NoteMinutes.
func ParseSpan(text string) (conf.Duration, error) {
	NoteMinutes(text)
	return conf.ParseDuration(text)
}

// SpanFlag is a duration as a flag with NoteMinutes.
type SpanFlag struct{ *conf.Duration }

// Set implements pflag.Value.
func (f SpanFlag) Set(text string) error {
	NoteMinutes(text)
	return f.Duration.Set(text)
}

// LogMinutes is NoteMinutes for a daemon's setting of how long something is kept.
func LogMinutes(log *slog.Logger, setting string, value conf.Duration) {
	if d := time.Duration(value); d > 0 && d < time.Hour && d%time.Minute == 0 {
		log.Warn("a setting is in minutes; if months are meant, write days", "setting", setting, "minutes", d.Minutes())
	}
}

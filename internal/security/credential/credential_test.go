package credential

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
)

// Only another key of the same credential replaces what was read, and each trouble is logged once.
func TestReload(t *testing.T) {
	name := filepath.Join(t.TempDir(), "credential")
	put := func(text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := func(name string) *auth.File {
		return &auth.File{Name: name, Cluster: "c", Masters: []string{"m1"}, Key: auth.NewKey()}
	}
	first, second := file("a"), file("a")
	put(first.Text())
	var log strings.Builder
	s, err := Open(name, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil || s.Last().Masters[0] != "m1:9421" {
		t.Fatal(s, err)
	}
	for i, step := range []struct {
		text  string
		want  *auth.File
		lines int
	}{{"", first, 1}, {"", first, 1}, {file("b").Text(), first, 2}, {second.Text(), second, 2}} {
		put(step.text)
		if s.Reload().Key != step.want.Key || strings.Count(log.String(), "\n") != step.lines {
			t.Errorf("step %d: %v\n%s", i, s.Last().Key, &log)
		}
	}
}

func TestUnknownLinesAreLogged(t *testing.T) {
	name := filepath.Join(t.TempDir(), "credential")
	f := &auth.File{Name: "a", Cluster: "c", Masters: []string{"m1"}, Key: auth.NewKey()}
	if err := os.WriteFile(name, []byte("# f\xfcr\nro = true\n"+f.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	_, err := Open(name, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil || !strings.Contains(log.String(), "no effect: [2]") {
		t.Error(err, &log)
	}
}

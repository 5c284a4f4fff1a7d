package source

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

func lines(from, to int) (text string) {
	for v := from; v <= to; v++ {
		text += fmt.Sprintf("%d: 5|ACCESS(1)\n", v)
	}
	return text
}

func directory(t *testing.T, files map[string]string) Directory {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Directory(dir)
}

func TestLogFollowsFilesThatOverlapAndGrow(t *testing.T) {
	d := directory(t, map[string]string{
		"metadata_ml.mfs.back": "MFSM NEW", "changelog_ml_back.0.mfs": lines(1, 4), "changelog_ml.1.mfs": lines(3, 6),
		"changelog_ml.0.mfs": lines(7, 8) + "9: 5|ACC",
	})
	var seen []uint64
	tree, log, err := d.Load(t.Context(), (*metadata.Tree).Estimate, 6, func(l metadata.Line) { seen = append(seen, l.Version) })
	if err != nil || tree.Version != 9 {
		t.Fatal(err, log)
	}
	for name, text := range map[string]string{"2": lines(3, 6), "1": lines(7, 9), "0": lines(10, 10)} { // the hour is over
		if err := os.WriteFile(fmt.Sprintf("%s/changelog_ml.%s.mfs", d, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Await(t.Context(), 11, 0); err != nil || fmt.Sprint(seen) != "[6 7 8 9 10]" {
		t.Error(err, seen)
	}
}

func TestOneFileFillsAGapInAnother(t *testing.T) {
	for _, first := range []int{1, 3} {
		tree, _, err := directory(t, map[string]string{
			"metadata_ml.mfs.back": "MFSM NEW", "changelog_ml_back.0.mfs": lines(4-first, 8), "changelog_ml.0.mfs": lines(first, 4) + lines(9, 10),
		}).Load(t.Context(), (*metadata.Tree).Estimate, 99, nil)
		if err != nil || tree.Version != 11 {
			t.Error(first, err)
		}
	}
}

func TestDirectoriesThatAreRefused(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"has none of metadata.mfs":       {"changelog.0.mfs": lines(1, 2)},
		"copy it again":                  {"metadata.mfs.back": "MFSM 2.0"},
		"lacks the changes 3 to 4":       {"metadata.mfs": "MFSM NEW", "changelog.1.mfs": lines(1, 2), "changelog.0.mfs": lines(5, 6)},
		"but of LizardFS; Varve reads":   {"metadata.mfs": "LIZM 2.9"},
		"is of SaunaFS; Varve reads":     {"metadata.sfs": ""},
		"these files are of one cluster": {"metadata.mfs": "MFSM NEW", "changelog.0.mfs": "1: 5|ACCESS(7\n"},
	} {
		if _, _, err := directory(t, files).Load(t.Context(), (*metadata.Tree).Estimate, 1, func(metadata.Line) {}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

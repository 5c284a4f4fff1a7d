package options

import (
	"cmp"
	goflag "flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/varvefs/varve/conf"
)

var rewrite = goflag.Bool("rewrite", false, "write docs/reference/settings.md")

// TestReference keeps docs/reference/settings.md equal to what conf/table.go, table.go and testdata/settings.md.tmpl
// give. It is in this package because the table of options is not exported.
func TestReference(t *testing.T) {
	const path = "../../../docs/reference/settings.md"
	page := reference{Default: Default()}
	page.addSettings()
	page.addOptions(t)
	var want strings.Builder
	if err := template.Must(template.ParseFiles("testdata/settings.md.tmpl")).Execute(&want, page); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want.String() {
		t.Error("docs/reference/settings.md is stale; renew it with 'go test ./fuse/internal/options -rewrite'")
	}
}

// reference is the data of the template. Its strings are rows of tables.
type reference struct {
	Sections                    []section
	Effective, Ignored, Refused string
	Default                     Options
}

type section struct{ Name, Rows string }

func (r *reference) addSettings() {
	for _, s := range conf.Default().Settings("") {
		if n := len(r.Sections); n == 0 || r.Sections[n-1].Name != s.Section {
			r.Sections = append(r.Sections, section{Name: s.Section})
		}
		r.Sections[len(r.Sections)-1].Rows += row(code(s.Section+"."+s.Key), code(s.Default), values(s), s.Help)
	}
}

// values describes the type and the check of a setting.
func values(s *conf.Setting) string {
	span, orZero := strings.CutPrefix(s.Check, "0,")
	low, high, isRange := strings.Cut(span, "..")
	switch {
	case strings.Contains(s.Check, "|"):
		return code(strings.Split(s.Check, "|")...)
	case !isRange:
		return s.Type()
	case orZero:
		low = "0, or " + low
	}
	if high == "" {
		return low + " or more"
	}
	return low + " to " + high
}

// notInHelp describes the options that have an effect, but that --help leaves out.
var notInHelp = map[string]string{
	"diratime":            "undoes `nodiratime` (default)",
	"symfollow":           "undoes `nosymfollow` (default)",
	"sloppy":              "ignore unknown options after this one",
	"mfsfsyncbeforeclose": "the same as `fsync_on_close`; with `=0` it has no effect",
	"mfsfsyncmintime":     "with `=SECONDS`: `fsync_on_close` for files that were open for at least that long",
	"context":             "SELinux label of all files",
	"fscontext":           "SELinux label of the file system",
	"defcontext":          "SELinux label of files that have none",
	"rootcontext":         "SELinux label of the root directory",
}

func (r *reference) addOptions(t *testing.T) {
	var names []string // of consecutive options with the same description
	for i, k := range knownOptions {
		names = append(names, k.usage())
		for _, synonym := range slices.Sorted(maps.Keys(synonyms)) {
			if synonyms[synonym] == k.name {
				names = append(names, synonym)
			}
		}
		help := cmp.Or(k.help, notInHelp[k.name])
		switch {
		case help == "":
			t.Errorf("mount option %s has no description", k.name)
		case i+1 < len(knownOptions) && knownOptions[i+1].help == help:
			continue
		case k.wrong:
			r.Refused += row(code(names...), help)
		case k.set == nil:
			r.Ignored += row(code(names...), help)
		default:
			r.Effective += row(code(names...), help)
		}
		names = nil
	}
}

func code(words ...string) string {
	if words[0] == "" {
		return "empty"
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

func row(cells ...string) (line string) {
	for _, cell := range cells {
		line += "| " + strings.ReplaceAll(cell, "|", `\|`) + " "
	}
	return line + "|\n"
}

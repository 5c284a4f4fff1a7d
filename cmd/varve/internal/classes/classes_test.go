package classes

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

func asJSON[T any](t *testing.T, value T) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDefinition(t *testing.T) {
	for line, want := range map[string]string{
		"create 2SSD":                        `{"keep":"2ssd"}`,
		"create 3 apart=rack":                `{"keep":"3 apart=rack"}`,
		"change -A - --mode S":               `{"archive":"","mode":"strict"}`,
		"change --admin-only=false":          `{"admin_only":false}`,
		"change --archive-by CTIME,mtime":    `{"archive_by":"ctime,mtime"}`,
		"create 2 -A hdd --archive-after 1w": `{"keep":"2","archive":"hdd","archive_after":604800}`,
		"create":                             "needs a rule",
		"change":                             "nothing is to be changed",
		"create 2 -K 3":                      "twice",
		"create 2 -A hdd -A ssd":             "twice",
		"change -K -":                        "names no copies",
		"create 2 --archive-after 1d":        "need --archive",
		"change --archive-after 30":          "30d or 30h",
		"change --archive-after 99999w":      "not a duration",
		"change --archive-by btime":          "write mtime",
		"create 2 -A @4+1":                   `{"keep":"2","archive":"ec(4,1)"}`,
		"create ec(1,2)":                     "the rule for keep: an erasure code has 2 to 16 data parts",
		"create 2ssd,,hdd":                   "a label is expected\n    2ssd,,hdd\n         ^",
	} {
		var def definition
		flags, words := pflag.NewFlagSet("", pflag.ContinueOnError), strings.Fields(line)
		flags.SetOutput(io.Discard)
		def.addFlags(flags)
		var update wire.ClassUpdate
		err := flags.Parse(words[1:])
		if err == nil {
			update, err = def.update(words[0], flags.Args())
		}
		got := asJSON(t, update)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", line, got, want)
		}
	}
}

const listing = `2 : 2 ; admin_only: NO ; mode: STD ; create_labels: [*] , [*] ; keep_labels: [*] , [*]
a : b : 1->2->2 ; admin_only: YES ; mode: STRICT ; create_labels: [S] ; keep_labels: [A] , [BX+BY]` +
	` ; arch_labels: [*] , [*] ; arch_delay: 30d

name: cold data
	classid: 10
	description: old ; keep_labels: none
	priority: 0 ; export_group: 3
	admin_only: NO ; labels_mode: LOOSE ; arch_mode: MCR
	create_labels: not defined - using keep settings
	keep_labels: A,B/[RACK]:STRICT
	arch_labels: 2~A ; arch_delay: 1d 12h ; arch_min_size: 524288
	trash_labels: * ; min_trashretention: 2h

name: EC4+1
	keep_labels: 2*
	arch_labels: @4+1,* ; arch_delay: 1d

name: EC4+9
	keep_labels: 2*
	arch_labels: @4+9,* ; arch_delay: 1d

name: later
	keep_labels: 2*
	colour: red
`

func TestReadListing(t *testing.T) {
	want := []Entry{
		{Name: "2", Update: updateTo(wire.ClassSpec{Keep: "2", ArchiveAfter: 86400})},
		{Name: "a : b", Update: updateTo(wire.ClassSpec{
			Write: "S", Keep: "A,B&X|B&Y", Archive: "2", ArchiveAfter: 30 * 86400, Mode: "strict", AdminOnly: true,
		})},
		{Name: "cold data", Dropped: []string{"description", "export_group"}, Update: updateTo(wire.ClassSpec{
			Keep: "A,B apart=rack mode=strict", Archive: "2~A", Trash: "1", Mode: "loose", ArchiveAfter: 36 * 3600,
			ArchiveBy: "mtime,ctime", Reversible: true, ArchiveMinSize: 524288, TrashMin: 7200,
		})},
		{Name: "EC4+1", Update: updateTo(wire.ClassSpec{Keep: "2", Archive: "ec(4,1)", ArchiveAfter: 86400})},
	}
	windows := "\uFEFF" + strings.NewReplacer("\n", " \r\n", "\t", "    ").Replace(listing)
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(windows)))
	if err != nil {
		t.Fatal(err)
	}
	for _, content := range [][]byte{[]byte(listing), []byte(windows), wide} {
		file := filepath.Join(t.TempDir(), "classes")
		if err := os.WriteFile(file, content, 0o644); err != nil {
			t.Fatal(err)
		}
		got, err := ReadEntries(file)
		if err != nil || len(got) != 6 {
			t.Fatalf("%d classes: %v", len(got), err)
		}
		if !reflect.DeepEqual(got[:4], want) {
			t.Errorf("%s\nwant %s", asJSON(t, got[:4]), asJSON(t, want))
		}
		errs := fmt.Sprint(got[4].Err, got[5].Err)
		if !strings.Contains(errs, "line 18: the rule for archive: an erasure") || !strings.Contains(errs, `"colour" is no`) {
			t.Error(errs)
		}
	}
	for _, text := range []string{"", "1\n2\ncold\n", "[]", "[{", "keep_labels: A\n"} {
		if got, err := parseEntries(text); err == nil {
			t.Errorf("%q has the classes %v", text, got)
		}
	}
}

// TestListingsComeBack: each format that lists a class is imported as the same class.
func TestListingsComeBack(t *testing.T) {
	for _, spec := range []wire.ClassSpec{
		{Keep: "2ssd apart=rack", ArchiveAfter: 86400},
		{Keep: "A,B", Archive: "C"},
		{Keep: "A,B", Archive: "C", ArchiveAfter: never},
		{
			Write: "ssd", Keep: "ssd,hdd&~old mode=strict", Archive: "2hdd apart=east,west", Trash: "1", Mode: "loose",
			AdminOnly: true, ArchiveAfter: 90061, ArchiveBy: "ctime,atime", ArchiveMinSize: 5, Reversible: true, TrashMin: 90000,
		},
	} {
		for _, text := range []string{
			"x : " + Line3(&spec), Block4(10, "x", &spec), asJSON(t, []wire.ClassInfo{{Name: "x", ClassSpec: spec}}),
		} {
			got, err := parseEntries(text)
			if want := []Entry{{Name: "x", Update: updateTo(spec)}}; err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s\nis %s (%v)", text, asJSON(t, got), err)
			}
		}
	}
}

// To MooseFS no delay means never, and only the mode F at once.
func TestImportedArchiveDelay(t *testing.T) {
	for fields, after := range map[string]uint32{
		"arch_mode: M": never, "arch_mode: MR ; arch_delay: 0": never, "arch_mode: P": never, "arch_mode: F": 0,
		"arch_mode: F ; arch_delay: 2h": 0, "arch_delay: 2": 7200,
	} {
		got, err := parseEntries("name: x\nkeep_labels: 2*\narch_labels: @8+2,2B ; " + fields)
		want := []Entry{{Name: "x", Update: updateTo(wire.ClassSpec{Keep: "2", Archive: "ec(8,2):B", ArchiveAfter: after})}}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s (%v)", fields, asJSON(t, got), err)
		}
	}
}

func FuzzListing(f *testing.F) {
	f.Add(listing)
	f.Add(`[{"name":"x","keep":"2ssd"}]`)
	f.Fuzz(func(t *testing.T, text string) {
		entries, _ := parseEntries(text)
		for _, e := range entries {
			if e.Err == nil && Rule(*e.Update.Keep) == nil {
				t.Errorf("%q: class %q has no rule", text, e.Name)
			}
		}
	})
}

func TestDescribePlan(t *testing.T) {
	keep := wire.ClassState{State: wire.StateKeep, Rule: "2ssd", Copies: 2, Can: true, Room: 1 << 30}
	unmet := wire.ClassState{State: wire.StateArchive, Rule: "2tape", Why: "no disk fits", Strict: true}
	for _, x := range []struct {
		states []wire.ClassState
		copied uint64
		want   []string // in each line
	}{
		{[]wire.ClassState{keep}, 0, []string{"can be met (keep: 2ssd), with room for 1", "no data will move"}},
		{[]wire.ClassState{keep}, 3 << 30, []string{"can be met", "GiB will be copied", "more than the class has room for"}},
		{[]wire.ClassState{keep, unmet}, 0, []string{"cannot be met (archive: 2tape): no disk fits", "inodes to change: 7"}},
	} {
		var out strings.Builder
		plan := &wire.ClassPlan{Class: wire.ClassInfo{Name: "fast", States: x.states}, Copy: x.copied}
		describePlan(&out, "d", &wire.GoalReply{Changed: 7, Plan: plan})
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		for i, want := range x.want {
			if len(lines) != len(x.want) || !strings.Contains(lines[i], want) {
				t.Errorf("%swant %q", out.String(), x.want)
				break
			}
		}
	}
}

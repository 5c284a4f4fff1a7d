package feed

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/varvefs/varve/codec"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/segment.jsonl")

const golden = "testdata/segment.jsonl"

// TestGolden holds the format still. The file may only get further fields and lines.
func TestGolden(t *testing.T) {
	const at = 1799476675245595351
	when := time.Unix(0, at).UTC()
	lines := []Line{
		{Cursor: Cursor{51, at - 1}, Checkpoint: &Checkpoint{Format: 1, Of: "/p", Seq: 50, Index: 900, Time: at - 2, Leap: 7}},
		{
			Cursor: Cursor{52, at}, Time: when, Kind: Rename, Path: "/p/M\xfcller\n", From: "/p/\"ä\ufffd", Type: "file",
			Inode: 1<<53 - 1, Size: new(uint64(0)), Mode: "0644", Owner: new(uint32(0)), Group: new(uint32(100)),
			Host: "ws7", Mount: "/mnt/varve", Credential: "lab", Uid: new(uint32(0)), Pid: 7619, Command: "mv",
		},
		{Cursor: Cursor{53, at}, Time: when, Kind: Gap, Reason: "why"},
		{Cursor: Cursor{54, at}, Time: when, Kind: Rename, Below: "/p/a", FromBelow: "/p/b"},
	}
	var text []byte
	for i := range lines {
		text = Append(text, &lines[i])
	}
	if *rewrite {
		check(t, os.WriteFile(golden, text, 0o644))
	}
	stored, err := os.ReadFile(golden)
	if check(t, err); string(stored) != string(text) {
		t.Errorf("wrote\n%s", text)
	}
	s, err := openSegment(fstest.MapFS{SegmentName(1): {Data: stored}}, 1)
	check(t, err)
	for _, want := range lines {
		if got, err := s.next(); err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("read %+v, %v; want %+v", got, err, want)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// text writes a segment in short: "h2" is a checkpoint behind record 2, "3" record 3, "g4" a gap, and "x3" record 3 of
// another history. "~" is half a line, and "!" one of zeros.
func text(words string) (b []byte) {
	for word := range strings.FieldsSeq(words) {
		l := Line{Kind: Create}
		_, _ = fmt.Sscan(strings.TrimLeft(word, "hgx"), &l.Cursor.Seq)
		switch {
		case word == "~":
			b = append(b, `{"cursor":"9`...)
			continue
		case word == "!":
			b = append(b, "\x00\x00\n"...)
			continue
		case word[0] == 'h':
			l.Kind, l.Checkpoint = "", &Checkpoint{Format: Format, Seq: l.Cursor.Seq}
		case word[0] == 'g':
			l.Kind = Gap
		}
		if strings.Contains(word, "x") {
			l.Cursor.Time = 1
		}
		b = Append(b, &l)
	}
	return b
}

// drain returns the numbers of the next records, and then what has ended them.
func drain(r *Reader) string {
	var words []string
	for {
		rec, _, err := r.Next()
		if rec != nil {
			words = append(words, fmt.Sprint(rec.Cursor.Seq))
		}
		if err != nil {
			return strings.Join(append(words, outcome(err)), " ")
		}
	}
}

func outcome(err error) string {
	for word, is := range map[string]error{"end": io.EOF, "gap": ErrGap, "damage": ErrDamaged, "none": ErrNoFeed} {
		if errors.Is(err, is) {
			return word
		}
	}
	return err.Error()
}

func TestReader(t *testing.T) {
	for _, c := range []struct {
		name, segments string
		after          *Cursor
		want           string
	}{
		{"all", "h0 1 2 h2|h2 3", nil, "1 2 3 end"},
		{"what has not expired", "h2 3|h3 4", nil, "3 4 end"},
		{"from the beginning", "h0 1", &Cursor{}, "1 end"},
		{"behind a cursor", "h0 1 2|h2 3|h3 4", &Cursor{Seq: 1}, "2 3 4 end"},
		{"behind the last of what has expired", "h2 3", &Cursor{Seq: 2}, "3 end"},
		{"behind the newest", "h0 1 2", &Cursor{Seq: 2}, "end"},
		{"killed recorders", "h0 1 ~||~|h1 2 ~", nil, "1 2 end"},
		{"a recorder without the lock", "h0 1 2 3|h1 2 3 4", nil, "1 2 3 4 end"},
		{"its successor is not as far yet", "h0 1 2 3|h1 2", nil, "1 2 3 end"},
		{"behind a cursor that only it has written", "h0 1 2 3|h1 2", &Cursor{Seq: 3}, "end"},
		{"behind a cursor that neither has", "h0 1 2 3|h1 2", &Cursor{Seq: 4}, "gap"},
		{"a backup takes back what was read", "h0 1 2 3|h1 gx2", nil, "1 2 3 gap"},
		{"behind an earlier gap", "h0 g1 2 3", &Cursor{Seq: 2}, "3 end"},
		{"damage that was written again", "h0 1 ! 3|h1 2 3", nil, "1 2 3 end"},
		{"damage", "h0 1 ! 3", nil, "1 damage"},
		{"damage before the cursor", "h0 1 ! 3", &Cursor{Seq: 3}, "damage"},
		{"a line is missing", "h0 1 3", nil, "1 damage"},
		{"damage in an older segment", "h0 1 ! 3|h3 4", nil, "1 gap"},
		{"a segment is missing", "h0 1|h2 3", nil, "1 gap"},
		{"a gap", "h0 1 g2 3", nil, "1 2 gap"},
		{"behind a gap", "h0 1 g2 3", &Cursor{Seq: 2}, "3 end"},
		{"expired", "h2 3", &Cursor{Seq: 1}, "gap"},
		{"a cursor behind the end", "h0 1", &Cursor{Seq: 2}, "gap"},
		{"a cursor of another history", "h0 1 x2 x3", &Cursor{Seq: 2}, "gap"},
		{"a segment of another history", "h0 1 2|hx2 x3", &Cursor{Seq: 2}, "gap"},
		{"no line yet", "~", nil, "none"},
	} {
		dir := fstest.MapFS{"lock": {}}
		for i, words := range strings.Split(c.segments, "|") {
			dir[SegmentName(uint64(i+1))] = &fstest.MapFile{Data: text(words)}
		}
		var got string
		if r, err := Open(dir, c.after); err != nil {
			got = outcome(err)
		} else {
			got = drain(r)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestReaderFollows(t *testing.T) {
	dir := t.TempDir()
	name := func(number uint64) string { return filepath.Join(dir, SegmentName(number)) }
	long := Append(nil, &Line{Cursor: Cursor{Seq: 2}, Kind: Create, Path: strings.Repeat("/deep", 100_000)})
	whole := slices.Concat(text("h0 1"), long)
	check(t, os.WriteFile(name(1), whole[:len(whole)-9], 0o600))
	r, err := Open(os.DirFS(dir), nil)
	check(t, err)
	defer r.Close()
	expect := func(want string) {
		t.Helper()
		if got := drain(r); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect("1 end")
	check(t, os.WriteFile(name(1), whole, 0o600))
	check(t, os.WriteFile(name(2), nil, 0o600))
	expect("2 end")
	check(t, os.WriteFile(name(2), text("h2 3"), 0o600))
	expect("3 end")
	check(t, os.Remove(name(2))) // as a restored backup does
	expect("gap")
	check(t, os.WriteFile(name(2), text("h0"), 0o600))
	expect("gap")
}

// listed counts the listings of a directory.
type listed struct {
	fstest.MapFS
	times int
}

func (l *listed) ReadDir(name string) ([]fs.DirEntry, error) {
	l.times++
	return l.MapFS.ReadDir(name)
}

func TestWaitingReaderSeldomLists(t *testing.T) {
	dir := &listed{MapFS: fstest.MapFS{SegmentName(1): {Data: text("h0")}}}
	r, err := Open(dir, nil)
	check(t, err)
	drain(r)
	dir.times, dir.MapFS[SegmentName(3)] = 0, &fstest.MapFile{Data: text("h0 1")}
	for range listEvery {
		drain(r)
	}
	if dir.times != 0 {
		t.Errorf("%d listings", dir.times)
	}
	if got := drain(r); got != "1 end" {
		t.Errorf("behind a number that is left out: %q", got)
	}
}

func TestEndOf(t *testing.T) {
	dir := fstest.MapFS{SegmentName(4): {Data: text("h0 1 h1 2 ~")}, SegmentName(5): {}}
	if end, err := EndOf(dir); err != nil || end != (End{Cursor{Seq: 2}, Checkpoint{Format: Format, Seq: 1}, 5, 4}) {
		t.Errorf("%+v, %v", end, err)
	}
	dir[SegmentName(6)] = &fstest.MapFile{Data: []byte(`{"cursor":"2-0","checkpoint":{"format":2}}` + "\n")}
	if _, err := EndOf(dir); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("a newer format: %v", err)
	}
}

// FuzzReader: whatever the files have, a reader ends, and returns only consecutive records.
func FuzzReader(f *testing.F) {
	stored, _ := os.ReadFile(golden)
	f.Add(stored, text("h54 55"))
	f.Add(text("h0 1 2 ! ~"), text("h1 2 g3 4"))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		dir := fstest.MapFS{SegmentName(1): {Data: first}, SegmentName(2): {Data: second}}
		_, _ = EndOf(dir)
		r, err := Open(dir, nil)
		for last := (*Record)(nil); err == nil; {
			var rec *Record
			if rec, _, err = r.Next(); rec != nil && last != nil && rec.Cursor.Seq != last.Cursor.Seq+1 {
				t.Fatalf("%s follows %s", rec.Cursor, last.Cursor)
			}
			last = rec
		}
	})
}

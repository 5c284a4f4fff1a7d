package stream

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
)

var header = delta.Header{
	Base: delta.Snap{UUID: delta.UUID{1}, Name: "sunday", Time: 1}, Snap: delta.Snap{UUID: delta.UUID{2}, Name: "monday", Time: 2},
	Start: delta.Position{Delta: delta.UUID{3}},
}

func data(off uint64, text string) delta.Extent {
	e := zip.Pack([]byte(text))
	e.ID, e.Off = 7, off
	return e
}

var firstChunk = delta.Record{Op: delta.Chunk, ID: 7, Size: 20000, Common: 9000}

// example has each kind of item and record.
var example = []any{
	header,
	delta.Record{Op: delta.Remove, Name: "old"},
	delta.Record{Op: delta.Bind, ID: 7, Name: "old"},
	delta.Record{Op: delta.Make, ID: 8, Name: "d\xff", Kind: inode.Dir},
	delta.Record{Op: delta.Set, ID: 8, Attr: delta.Attr{Mode: 0o2750, Uid: 1, Gid: 2, Extra: 128, Atime: 3, Mtime: -4, Ctime: 5, Btime: 6}},
	delta.Record{Op: delta.Xattr, ID: 8, Name: "user.a", Value: strings.Repeat("v", 900)},
	delta.Record{Op: delta.Link, ID: 7, Dir: 8, Name: "new"},
	delta.Position{Delta: delta.UUID{3}, Records: 5, Cursor: []byte{9}, Skip: 2},
	delta.Record{Op: delta.Truncate, ID: 7, Size: 9000},
	firstChunk, data(1, "plain"), delta.Extent{ID: 7, Off: 4096, Len: 4096}, data(8192, strings.Repeat("packed", 500)),
	delta.Record{Op: delta.Lose, ID: 7, Value: "a chunk is missing"},
	delta.Record{Op: delta.Make, ID: 9, Dir: 8, Name: "l", Kind: inode.Symlink, Value: "../x"},
	delta.Record{Op: delta.Make, ID: 10, Dir: 8, Name: "null", Kind: inode.CharDev, Rdev: 259},
	uint64(9),
}

// frames collects what a writer writes at once.
type frames [][]byte

func (f *frames) Write(b []byte) (int, error) {
	*f = append(*f, slices.Clone(b))
	return len(b), nil
}

// encode checks nothing.
func encode(items ...any) (f frames) {
	w := &writer{out: &f}
	for _, item := range items {
		switch v := item.(type) {
		case delta.Header:
			_ = w.Begin(v)
		case delta.Record:
			_ = w.Record(v)
		case delta.Extent:
			_ = w.Extent(v)
		case delta.Position:
			_ = w.Checkpoint(v)
		case uint64:
			_ = w.End(v)
		}
	}
	return f
}

func dump(parts ...[]byte) (string, error) {
	var text strings.Builder
	err := Read(bytes.NewReader(slices.Concat(parts...)), &Summary{Dump: &text})
	return text.String(), err
}

// TestGolden reads a stored stream, which must never be written anew. zstd may pack the same items differently.
func TestGolden(t *testing.T) {
	stored, err1 := os.ReadFile("testdata/format1.varve")
	want, err2 := os.ReadFile("testdata/format1.txt")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	for _, f := range []frames{{stored}, {stored, make([]byte, 5000)}, encode(example...)} {
		if got, err := dump(f...); err != nil || got != string(want) {
			t.Errorf("%v:\n%s", err, got)
		}
	}
}

func TestDamageReachesNoSink(t *testing.T) {
	f := encode(example...)
	whole, _ := dump(f...)
	refused := func(cause string, parts ...[]byte) {
		t.Helper()
		got, err := dump(parts...)
		if err == nil || !strings.Contains(err.Error(), cause) || got == whole || !strings.HasPrefix(whole, got) {
			t.Fatalf("want %q, got %v after\n%s", cause, err, got)
		}
	}
	b := slices.Concat(f...)
	for i := range b {
		refused("cut short", b[:i])
		cause := [...]string{"not the beginning", "not the beginning", "of format", "damaged"}[min(i/4, 3)]
		refused(cause, b[:i], []byte{b[i] ^ 1<<(i%8)}, b[i+1:])
	}
	refused("frame 2 stands in place of 1", f[0], f[2], f[1])
	refused("frame 1 stands in place of 2", f[0], f[1], f[1], f[2])
	refused("one stream at a time", b, b)
	other := header
	other.Snap.Time++
	refused("another stream", encode(other)[0], f[1], f[2])
	refused("claims", new(chain).appendFrame(nil, make([]byte, maxFrame+1)))
}

func TestWrongItems(t *testing.T) {
	bomb, wrongSum := data(0, strings.Repeat("x", delta.MaxExtent)), data(0, "x")
	bomb.Len, wrongSum.Sum = 4096, 1
	for _, c := range [][]any{
		{"outside its directory", delta.Record{Op: delta.Bind, ID: 1, Name: ".."}},
		{"outside its directory", delta.Record{Op: delta.Remove, Name: "/etc"}},
		{"top directory", delta.Record{Op: delta.Link, Name: "a"}},
		{"wrong ACL", delta.Record{Op: delta.Xattr, Name: inode.XattrAccess, Value: "a"}},
		{"unknown", delta.Record{Op: 77}},
		{"header is not in its place", header},
		{"no chunk that was announced", data(0, "x")},
		{"no chunk that was announced", firstChunk, data(19999, "xy")},
		{"no chunk that was announced", firstChunk, data(chunk.Size<<32, "x")},
		{"among the chunks", firstChunk, delta.Record{Op: delta.Set, ID: 8}},
		{"compressed data", firstChunk, bomb},
		{"checksum", firstChunk, wrongSum},
		{"checkpoint", delta.Position{Delta: delta.UUID{3}, Records: 1}},
		{"not in its place", delta.Record{Op: delta.Set}},
	} {
		_, err := dump(encode(slices.Concat([]any{header}, c[1:], []any{uint64(0)})...)...)
		if err == nil || !strings.Contains(err.Error(), c[0].(string)) {
			t.Errorf("want %q, got %v", c[0], err)
		}
	}
}

func TestParts(t *testing.T) {
	prefix, want := filepath.Join(t.TempDir(), "s"), "0123456789ab"
	w := &splitter{prefix: prefix, size: 4, parts: 9998}
	if _, err := io.WriteString(w, want); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	names, _ := filepath.Glob(prefix + "*") // 10000 comes before 9999
	in, size, err := Join(names)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(in); string(got) != want || err != nil || size != 12 || len(names) != 3 {
		t.Errorf("%q have %d bytes: %q, %v", names, size, got, err)
	}
	if _, err := io.WriteString(&splitter{prefix: prefix, size: 4, parts: 9998}, want); !errors.Is(err, os.ErrExist) {
		t.Errorf("over old parts: %v", err)
	}
}

// Read is that of a tape, with a block for each frame.
func (f *frames) Read(b []byte) (n int, err error) {
	switch {
	case len(*f) == 0:
		return 0, io.EOF
	case len(b) < len((*f)[0]):
		return 0, io.ErrShortBuffer
	}
	n, *f = copy(b, (*f)[0]), (*f)[1:]
	return n, nil
}

func TestTape(t *testing.T) {
	tape, count := encode(example...), new(atomic.Int64)
	size := len(slices.Concat(tape...))
	if err := Read(Input(t.Context(), &tape, count), &Summary{}); err != nil || count.Load() != int64(size) {
		t.Errorf("%v after %d of %d bytes", err, count.Load(), size)
	}
}

func TestToken(t *testing.T) {
	token := (&delta.Position{Records: 5, Cursor: []byte("cursor")}).Token()
	if p, err := delta.ParseToken(" " + token[:9] + "\r\n" + token[9:]); err != nil || p.Token() != token {
		t.Errorf("%+v, %v", p, err)
	}
	if _, err := delta.ParseToken(strings.Replace(token, "A", "B", 1)); err == nil {
		t.Error("a mistyped token was taken")
	}
}

// FuzzRead takes its input as a stream, and as the items of a frame with right sums.
func FuzzRead(f *testing.F) {
	whole := slices.Concat(encode(example...)...)
	r, all := frameReader{in: bytes.NewReader(whole)}, []byte{}
	for err := r.begin(); err == nil; {
		var items []byte
		items, err = r.next()
		all = append(all, items...)
	}
	f.Add(whole)
	f.Add(all)
	f.Add(codec.Append([]byte{tagHeader}, &header))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, b := range [][]byte{b, new(chain).appendFrame(nil, b)} {
			var saved salvaged
			failure := Salvage(bytes.NewReader(b), &saved)
			if want, err := dump(b); err == nil {
				if failure != nil || slices.Contains(saved, "gap") {
					t.Fatalf("a sound stream gives %v, %v", saved, failure)
				}
				var again frames
				err := Read(bytes.NewReader(b), NewWriter(&again))
				if got, _ := dump(again...); got != want {
					t.Fatalf("%v: a copy has\n%s, want\n%s", err, got, want)
				}
			}
		}
	})
}

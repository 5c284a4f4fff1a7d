package stream

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// salvaged has the names in the records, and the gaps.
type salvaged []string

func (s *salvaged) Record(r delta.Record) error { *s = append(*s, r.Name); return nil }
func (s *salvaged) Extent(delta.Extent) error   { return nil }
func (s *salvaged) Gap(error)                   { *s = append(*s, "gap") }

func TestSalvage(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	noise := func(n int) []byte {
		b := make([]byte, n)
		_, _ = random.Read(b)
		return b
	}
	made := func(name string) delta.Record {
		return delta.Record{Op: delta.Make, ID: 7, Name: name, Kind: inode.File}
	}
	// Each frame has one file, which is itself a stream with all numbers of frames.
	items := []any{header}
	for i := range 10 {
		inner := []any{header}
		for range 12 {
			inner = append(inner, made("inner"), data(0, string(noise(fullFrame/10))), header.Start)
		}
		items = append(items, made(fmt.Sprint(i+1)), data(0, string(slices.Concat(encode(inner...)...))))
	}
	f := encode(append(items, uint64(0))...)
	whole := slices.Concat(f...)
	at := func(frame int) int { return len(slices.Concat(f[:frame]...)) }
	flipped := func(places ...int) []byte {
		b := slices.Clone(whole)
		for _, i := range places {
			b[i] ^= 1
		}
		return b
	}
	for want, b := range map[string][]byte{
		"[1 2 3 4 5 6 7 8 9 10]":     flipped(0, 11),
		"[gap 1 2 3 4 5 6 7 8 9 10]": flipped(40),
		"[1 gap 3 gap 5 6 7 8 9 10]": flipped(at(2)+99, at(4)+99),
		"[1 2 gap 4 5 6 7 8 9 10]":   flipped(at(3) + 9),
		"[1 2 gap 5 6 7 8 9 10]":     flipped(at(4) - 1),
		"[1 2 3 4 5 6 7 8 gap 10]":   append(flipped(at(9)), make([]byte, 9<<20)...),
		"[1 2 gap]":                  whole[:at(4)-32],
		"[gap 3 4 5 6 7 8 9 10]":     whole[at(2)+7:],
		"[1 gap 6 7 8 9 10]":         slices.Concat(whole[:at(2)+99], noise(7<<20), whole[at(5)+99:]),
		"[1 2 3 gap]":                slices.Concat(whole[:at(4)], whole),
	} {
		var got salvaged
		if err := Salvage(bytes.NewReader(b), &got); (err == nil) != bytes.HasPrefix(b, whole[:12]) || fmt.Sprint(got) != want {
			t.Errorf("got %v, %v, want %s", got, err, want)
		}
	}
	if err := Salvage(random, new(salvaged)); err == nil {
		t.Error("endless noise is taken for a stream")
	}
}

func TestChain(t *testing.T) {
	t.Chdir(t.TempDir())
	day := func(n byte) []byte {
		return encode(delta.Header{Base: delta.Snap{UUID: delta.UUID{n - 1}}, Snap: delta.Snap{UUID: delta.UUID{n}}})[0]
	}
	for name, b := range map[string][]byte{
		"sun.0001": day(1)[:30], "sun.0002": day(1)[30:], "sun.sha256": nil, "sun.bad": nil, "mon": day(2), "xaa": day(3)[:30], "xab": day(3)[30:],
	} {
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	chain, err := Chain([]string{"xaa", "xab", "sun.0002", "mon", "sun.0001", "sun.sha256"})
	if len(chain) != 3 || fmt.Sprint(chain[0].Parts, chain[1].Parts, chain[2].Parts) != "[sun.0001 sun.0002] [mon] [xaa xab]" {
		t.Error(chain, err)
	}
	if chain, err := Chain([]string{"sun.0001", "sun.0002", "sun.bad"}); len(chain) != 2 {
		t.Error("a damaged stream is taken for a sidecar:", chain, err)
	}
	if _, err := Chain([]string{"sun.0001", "sun.0002", "xaa", "xab"}); err == nil {
		t.Error("a chain without its second stream is taken")
	}
}

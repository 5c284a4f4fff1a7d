package stripe

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/parts.txt")

// sample makes bytes that depend on no library.
func sample(n int) []byte {
	p := make([]byte, n+8)
	for i, x := 0, uint64(1); i < n; i += 8 {
		x = x*6364136223846793005 + 1442695040888963407
		binary.LittleEndian.PutUint64(p[i:], x^x>>32)
	}
	return p[:n]
}

// code returns the parts of a chunk, in whole blocks, and its Sums.
func code(g Geometry, p []byte) ([][]byte, Sums) {
	p = append(slices.Clone(p), make([]byte, -len(p)&(chunk.Block-1))...)
	size := g.Offset(0, uint32(len(p)))
	shards, sums := make([][]byte, g.Parts()), g.NewSums(0, size)
	for i := range shards {
		if shards[i] = make([]byte, size); i < int(g.K) {
			g.Split(shards[i], 0, i, p, 0)
		}
	}
	for off := 0; off < len(p); off += chunk.Block {
		sums.Set(uint32(off), chunk.Sum(p[off:][:chunk.Block]))
	}
	g.Encode(shards)
	return shards, sums
}

func geometries() (all []Geometry) {
	for k := uint8(MinK); k <= MaxK; k++ {
		for m := uint8(MinM); m <= MaxM; m++ {
			all = append(all, Geometry{k, m})
		}
	}
	return all
}

func TestGolden(t *testing.T) {
	var b strings.Builder
	p := sample(MinLength + Unit + 777)
	for _, g := range geometries() {
		shards, sums := code(g, p)
		at, _ := g.SumsRange(0, 1)
		fmt.Fprintf(&b, "%v data %.8x parity", g, sha256.Sum256(bytes.Join(shards[:g.K], nil)))
		for _, s := range shards[g.K:] {
			fmt.Fprintf(&b, " %.8x", sha256.Sum256(s))
		}
		fmt.Fprintf(&b, " sums %.8x at %d\n", sha256.Sum256(sums.Bytes), at)
	}
	const file = "testdata/parts.txt"
	if *rewrite {
		if err := os.WriteFile(file, []byte(b.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != b.String() {
		t.Fatalf("stored stripes cannot be read any more (%v); the parts are now:\n%s", err, b.String())
	}
}

// times multiplies in GF(2^8).
func times(a, b byte) (product byte) {
	for ; b != 0; b >>= 1 {
		product ^= a * (b & 1)
		a = a<<1 ^ 0x1d*(a>>7)
	}
	return product
}

func TestParityByDefinition(t *testing.T) {
	var inverse [256]byte
	for i := range 1 << 16 {
		if a, b := byte(i), byte(i>>8); times(a, b) == 1 {
			inverse[a] = b
		}
	}
	p := sample(MinLength)
	for _, g := range geometries() {
		shards, _ := code(g, p)
		for i := range g.M {
			for x := 0; x < Unit; x += 251 {
				var want byte
				for j := range g.K {
					want ^= times(p[int(j)*Unit+x], inverse[(g.K+i)^j])
				}
				if got := shards[g.K+i][x]; got != want {
					t.Fatalf("%v: byte %d of parity part %d is %#x, not %#x", g, x, i, got, want)
				}
			}
		}
	}
}

func TestEveryLoss(t *testing.T) {
	for _, g := range []Geometry{{2, 1}, {4, 2}, {8, 3}, {3, 4}, {16, 4}} {
		whole, sums := code(g, sample(int(g.Row())))
		for lost := range uint32(1) << g.Parts() {
			if bits.OnesCount32(lost) > int(g.M)+1 {
				continue
			}
			shards := make([][]byte, g.Parts())
			for i := range shards {
				if lost>>i&1 == 0 {
					shards[i] = whole[i][chunk.Block:][:chunk.Block]
				}
			}
			err := g.Decode(shards)
			if errors.Is(err, ErrTooFew) != (bits.OnesCount32(lost) > int(g.M)) {
				t.Fatalf("%v without parts %b: %v", g, lost, err)
			}
			for i := 0; err == nil && i < int(g.K); i++ {
				if !bytes.Equal(shards[i], whole[i][chunk.Block:][:chunk.Block]) || !g.Check(sums, i, chunk.Block, shards[i]) {
					t.Fatalf("%v without parts %b: part %d is wrong", g, lost, i)
				}
			}
		}
	}
}

func TestWrongPartIsNoticed(t *testing.T) {
	g := Geometry{4, 2}
	for wrong := 1; wrong <= 4; wrong++ {
		shards, sums := code(g, sample(MinLength))
		shards[wrong][Unit+5] ^= 1
		shards[0], shards[5] = nil, nil
		if err := g.Decode(shards); err != nil || g.Check(sums, 0, 0, shards[0]) {
			t.Errorf("what was computed from a wrong part %d passes (%v)", wrong, err)
		}
	}
}

func TestSplitAndJoin(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	p := sample(3 << 20)
	for _, g := range geometries() {
		off := chunk.Size - uint32(len(p)) + rng.Uint32N(1<<20)
		want := p[:rng.Uint32N(chunk.Size-off+1)]
		got, end, moved := make([]byte, len(want)), off+uint32(len(want)), 0
		for part := range int(g.K) {
			at := g.Offset(part, off)
			shard := make([]byte, g.Offset(part, end)-at)
			g.Split(shard, at, part, want, off)
			g.Join(got, off, part, shard, at)
			moved += len(shard)
			if back, there := g.Locate(g.Origin(part, at)); back != part || there != at {
				t.Fatalf("%v: byte %d of part %d is found at %d of part %d", g, at, part, there, back)
			}
		}
		if moved != len(want) || !bytes.Equal(got, want) {
			t.Fatalf("%v: bytes %d..%d have changed", g, off, end)
		}
		last := g.PartSize() - chunk.Block
		if !g.Check(g.NewSums(last, g.PartSize()), int(g.K)-1, last, make([]byte, chunk.Block)) {
			t.Fatalf("%v: the end of the last row is not zeros", g)
		}
	}
}

func TestVisible(t *testing.T) {
	var got []uint32
	for from, to := range Hidden(nil).With(1, 3).With(4, 5).Visible(10, 5*Unit+7) {
		got = append(got, from, to)
	}
	if want := []uint32{10, Unit, 3 * Unit, 4 * Unit, 5 * Unit, 5*Unit + 7}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func BenchmarkEncode(b *testing.B) {
	g := Geometry{4, 2}
	shards, _ := code(g, sample(4<<20))
	b.SetBytes(4 << 20)
	for b.Loop() {
		g.Encode(shards)
	}
}

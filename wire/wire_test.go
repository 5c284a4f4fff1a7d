package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// TestGolden holds the bytes of every message without features: they may change only together with Version.
func TestGolden(t *testing.T) {
	var b strings.Builder
	fmt.Fprintf(&b, "# Every message of protocol version %d, its fields filled with 1, 2, 3, ...,\n# as a frame with id 7 and no data. Made by: go test ./wire -run TestGolden -rewrite\n", Version)
	for _, m := range messages() {
		h := Header{Kind: m.Kind(), ID: 7}
		if _, isError := m.(*Detail); isError {
			h.Flags, h.Status = FlagReply, status.NoChunk
		}
		dump(&b, m, Features(0).AppendFrame(nil, h, counted(m, 0), 0))
	}
	compare(t, "testdata/messages.txt", &b)
}

// TestGoldenFeatures holds, for each feature, the bytes of the messages that have grown by it.
func TestGoldenFeatures(t *testing.T) {
	var b strings.Builder
	b.WriteString("# As messages.txt: the messages that have grown by a feature, with that one and all before it.\n")
	for f := Features(1); f < endOfFeatures; f <<= 1 {
		heading := fmt.Sprintf("\n# feature %#x\n", uint64(f))
		for _, m := range messages() {
			with := f<<1 - 1
			if m = counted(m, with); m.Kind() != m.Kind().Current() || bytes.Equal(with.encode(m), (f-1).encode(m)) {
				continue
			}
			b.WriteString(heading)
			heading = ""
			dump(&b, m, with.appendFrame(nil, Header{Kind: m.Kind(), ID: 7}, m, 0))
		}
	}
	compare(t, "testdata/features.txt", &b)
}

func dump(b *strings.Builder, m Message, frame []byte) {
	fmt.Fprintf(b, "\n%04x %T\n", uint16(m.Kind()), m)
	for line := range slices.Chunk(frame, 32) {
		fmt.Fprintf(b, "  %x\n", line)
	}
}

func compare(t *testing.T, golden string, b *strings.Builder) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(golden, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got := b.String(); got != string(want) {
		g, w := strings.Split(got, "\n"), strings.Split(string(want), "\n")
		for i := range min(len(g), len(w)) {
			if g[i] != w[i] {
				t.Fatalf("%s line %d: bytes on the wire have changed without -rewrite:\nhave %s\nwant %s", golden, i+1, g[i], w[i])
			}
		}
		t.Fatalf("%s has %d lines, the messages make %d", golden, len(w), len(g))
	}
}

// TestEveryKind: the test's list knows all kinds.
func TestEveryKind(t *testing.T) {
	seen := map[Kind]bool{}
	for _, m := range messages() {
		seen[m.Kind()] = true
	}
	for _, r := range []struct{ from, to Kind }{
		{KindHello, KindIntroduction}, {KindSessionOpen, KindStatDirReply}, {KindRegister, KindClone}, {KindWrite, KindNotedWrite},
		{KindTool, KindToolReply},
	} {
		for k := r.from; k <= r.to; k++ {
			if !seen[k] {
				t.Errorf("no message of kind %#x is tested", uint16(k))
			}
		}
	}
}

// TestRoundTrip: every field of every message survives, and no other bytes decode.
func TestRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for i := range 50 * len(forms) {
		f := forms[i%len(forms)]
		for _, m := range messages() {
			m = random(m, f, rng)
			b := f.encode(m)
			got := blank(m)
			if err := f.decode(b, got); err != nil {
				t.Fatalf("%T: %v", m, err)
			}
			if !reflect.DeepEqual(m, got) {
				t.Fatalf("%T changed on its way:\nsent %+v\ncame %+v", m, m, got)
			}
			if f.decode(append(b, 0), blank(m)) == nil {
				t.Fatalf("%T: a byte too many went unnoticed", m)
			}
			if len(b) > 0 && f.decode(b[:rng.IntN(len(b))], blank(m)) == nil {
				t.Fatalf("%T: missing bytes went unnoticed", m)
			}
		}
	}
}

// TestZero: a message with nothing set survives, too.
func TestZero(t *testing.T) {
	for _, f := range forms {
		for _, m := range messages() {
			got := counted(m, f)
			if e, ok := got.(*EntryReply); ok {
				*e = EntryReply{} // attributes that are absent are not touched
			}
			if err := f.decode(f.encode(m), got); err != nil {
				t.Fatalf("%T: %v", m, err)
			}
			if !bytes.Equal(f.encode(got), f.encode(m)) {
				t.Fatalf("%T: zero became %+v", m, got)
			}
		}
	}
}

// TestListBombs: a length that the bytes cannot hold is refused before anything
// is allocated for it.
func TestListBombs(t *testing.T) {
	for _, f := range []Features{0, Supported} {
		for _, m := range messages() {
			b := f.encode(random(m, f, rand.New(rand.NewPCG(1, 1))))
			for i := 0; i+4 <= len(b); i++ {
				bomb := bytes.Clone(b)
				copy(bomb[i:], "\xff\xff\xff\x7f")
				allocs := testing.AllocsPerRun(1, func() { _ = f.decode(bomb, blank(m)) })
				if allocs > 500 {
					t.Fatalf("%T: %v allocations for %d bytes with a length at %d", m, allocs, len(b), i)
				}
			}
		}
	}
}

func TestFrame(t *testing.T) {
	m := &Read{Chunk: 5, Min: 1, Version: 2, Off: 3, Len: 4, Token: []byte("t")}
	h := Header{Flags: FlagReply, Kind: m.Kind(), Status: status.Stale, ID: 1 << 60}
	b := AppendFrame([]byte("before"), h, m, 77)[6:]
	got, err := DecodeHeader(b)
	if err != nil {
		t.Fatal(err)
	}
	h.Body, h.Data = uint32(len(b)-HeaderSize), 77
	if got != h {
		t.Fatalf("sent %+v, came %+v", h, got)
	}
	if err := CheckBody(b[:HeaderSize], b[HeaderSize:]); err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(b) {
		bad := bytes.Clone(b)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, err := DecodeHeader(bad); err == nil && CheckBody(bad[:HeaderSize], bad[HeaderSize:]) == nil {
			t.Fatalf("bit %d flipped unnoticed", bit)
		}
	}
	for what, change := range map[string]func(b []byte){
		"magic":   func(b []byte) { b[0] = 'G' },
		"body":    func(b []byte) { b[18] = 0x41 },
		"data":    func(b []byte) { b[23] = 1 },
		"version": func(b []byte) { b[2]++ },
	} {
		bad := bytes.Clone(b)
		change(bad)
		_, err := DecodeHeader(bad)
		want := status.BadMessage
		if what == "version" {
			want = status.BadVersion
		}
		if !errors.Is(err, want) {
			t.Errorf("wrong %s: %v", what, err)
		}
	}
	if _, err := DecodeHeader(b[:31]); !errors.Is(err, status.BadMessage) {
		t.Errorf("short header: %v", err)
	}
}

func TestToken(t *testing.T) {
	key := []byte("key")
	tok := Token{Write: true, Chunk: 7, Min: 3, Version: 4, Epoch: 5, Expiry: time.Now().Unix()}
	b := tok.Sign(key)
	if len(b) > 64 {
		t.Fatalf("a token has %d bytes, the messages of releases carry 64", len(b))
	}
	got, err := OpenToken(key, b)
	if err != nil || got != tok {
		t.Fatal(got, err)
	}
	if _, err := OpenToken([]byte("kez"), b); !errors.Is(err, status.BadToken) {
		t.Fatalf("another key: %v", err)
	}
	for bit := range 8 * len(b) {
		bad := bytes.Clone(b)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, err := OpenToken(key, bad); !errors.Is(err, status.BadToken) {
			t.Fatalf("bit %d flipped: %v", bit, err)
		}
	}
	for n := range len(b) {
		if _, err := OpenToken(key, b[:n]); !errors.Is(err, status.BadToken) {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}
}

// TestSigner: chunkservers of all versions check these bytes, whatever was signed before.
func TestSigner(t *testing.T) {
	const want = "01010700000000000000030000000400000005000000000000000600000000000000a613d0be5c8fa605b7c0f6f1b6eda840"
	s := NewSigner([]byte("key"))
	for range 3 {
		b := s.Sign(&Token{Write: true, Chunk: 7, Min: 3, Version: 4, Epoch: 5, Expiry: 6})
		s.Sign(&Token{Chunk: 8})
		if got := hex.EncodeToString(b); got != want {
			t.Fatalf("token %s, want %s", got, want)
		}
	}
}

// TestPiecesFit: the checksums of the largest data fit into a message.
func TestPiecesFit(t *testing.T) {
	for off := range uint32(chunk.Block) {
		if n := chunk.Pieces(off, MaxData); n > maxPieces {
			t.Fatalf("%d pieces at offset %d, messages carry %d", n, off, maxPieces)
		}
	}
}

// FuzzDecode: under any features no bytes make a message's decoder panic, nor its translation from a legacy form; what
// decodes encodes to bytes that decode to the same.
func FuzzDecode(f *testing.F) {
	rng := rand.New(rand.NewPCG(5, 6))
	for i, m := range messages() {
		for _, with := range []Features{Legacy, Supported} {
			f.Add(uint8(i), uint64(with), with.encode(random(m, with, rng)))
		}
		f.Add(uint8(i), uint64(0), []byte{})
	}
	f.Fuzz(func(t *testing.T, which uint8, features uint64, b []byte) {
		all, with := messages(), Features(features)
		m := all[int(which)%len(all)]
		current := all[slices.IndexFunc(all, func(c Message) bool { return c.Kind() == m.Kind().Current() })]
		_ = with.DecodeBody(m.Kind(), b, blank(current))
		if with.decode(b, m) != nil {
			return
		}
		again := blank(m)
		if err := with.decode(with.encode(m), again); err != nil {
			t.Fatalf("%T: %v", m, err)
		}
		if !reflect.DeepEqual(m, again) {
			t.Fatalf("%T: %+v became %+v", m, m, again)
		}
	})
}

// FuzzHeader: no bytes make the header's decoder panic or exceed the limits.
func FuzzHeader(f *testing.F) {
	f.Add(AppendFrame(nil, Header{Kind: KindRead, ID: 3}, &Read{}, 10))
	f.Add(AppendFrame(nil, Supported.HelloHeader(), &Hello{Nonce: Supported.Nonce()}, 0))
	f.Add([]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := DecodeHeader(b)
		if err == nil && (h.Body > MaxBody || h.Data > MaxData) {
			t.Fatalf("%+v", h)
		}
		if len(b) >= HeaderSize {
			_ = CheckBody(b[:HeaderSize], b[HeaderSize:])
			_ = Supported.Agree(h, b[HeaderSize:])
		}
	})
}

// FuzzToken: no bytes make the token's decoder panic, none but signed ones open.
func FuzzToken(f *testing.F) {
	key := []byte("0123456789abcdef0123456789abcdef")
	good := (&Token{Chunk: 3, Version: 1}).Sign(key)
	f.Add(good)
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := OpenToken(key, b); err == nil && !bytes.Equal(b, good) {
			t.Fatalf("%x opens", b)
		}
	})
}

func TestLapsed(t *testing.T) {
	held := []Held{{Ino: 1<<32 | 7}, {Ino: 1}}
	if d := LapsedOf(held); d != 0 {
		t.Errorf("%v of a mount whose lease lasts", d)
	}
	for _, d := range []time.Duration{time.Millisecond, time.Hour, 49 * 24 * time.Hour} {
		if got := LapsedOf(append(held, Lapsed(d))); got != d {
			t.Errorf("%v, want %v", got, d)
		}
	}
}

package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

func boundExample() (*Signer, Token, Binding) {
	loc := ChunkLoc{Replicas: []Replica{{1, "a:1"}, {2, "b:22"}}, Disks: []uint64{8, 9}}
	key := auth.PublicKey{0: 0xaa, 31: 0xbb}
	return NewSigner([]byte("key")), Token{Write: true, Chunk: 7, Min: 3, Version: 4, Epoch: 5, Expiry: 6},
		Binding{
			Key: key, Generation: 2, Root: 10, Serial: 11, Cut: Range{12, 13},
			Encrypt: true, Strict: true, Targets: TargetsOf(&loc),
		}
}

func TestBoundToken(t *testing.T) {
	s, tok, to := boundExample()
	b := s.SignBound(&tok, &to)
	const golden = "02010700000000000000030000000400000005000000000000000600000000000000aa00000000000000000000" +
		"0000000000000000000000000000000000000000bb020000000a000000000000000b000000000000000c000000" +
		"0d000000050201000000000000000300613a3102000000000000000400623a3232080000000000000009000000" +
		"0000000048c515c855b741a247c2a6e728cc9373"
	if got := hex.EncodeToString(b); got != golden {
		t.Errorf("token %s, want %s", got, golden)
	}
	gotTok, gotTo, err := s.OpenBound(b)
	if err != nil || gotTok != tok || !reflect.DeepEqual(gotTo, to) {
		t.Fatalf("opened as %+v, %+v: %v", gotTok, gotTo, err)
	}
	if addr, ok := gotTo.Targets.Addr(2); !ok || string(addr) != "b:22" {
		t.Errorf("server 2 is at %q", addr)
	}
	if _, ok := gotTo.Targets.Addr(8); ok || !slices.Equal(gotTo.Targets.AppendDisks(nil), []uint64{8, 9}) {
		t.Errorf("the disks are %v; one is a server: %t", gotTo.Targets.AppendDisks(nil), ok)
	}
	if _, err := s.Open(b); !errors.Is(err, status.BadToken) {
		t.Errorf("it opens as a key holder's: %v", err)
	}
	bad := [][]byte{s.Sign(&tok), NewSigner([]byte("kez")).SignBound(&tok, &to)}
	for i := range b {
		flipped := bytes.Clone(b)
		flipped[i] ^= 1
		bad = append(bad, flipped, b[:i])
	}
	for _, b := range bad {
		if _, _, err := s.OpenBound(b); !errors.Is(err, status.BadToken) {
			t.Fatalf("%x: %v", b, err)
		}
	}
	if n := testing.AllocsPerRun(10, func() { _, _, _ = s.OpenBound(b) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestLargestBoundTokenTravels(t *testing.T) {
	s, tok, to := boundExample()
	far := Replica{1, strings.Repeat("a", maxText)}
	loc := ChunkLoc{Replicas: slices.Repeat([]Replica{far}, maxReplicas), Disks: make([]uint64, maxItems)}
	to.Targets = TargetsOf(&loc)
	sent, got := &Write{Token: s.SignBound(&tok, &to)}, &Write{}
	if err := Supported.decode(Supported.encode(sent), got); err != nil || !bytes.Equal(got.Token, sent.Token) {
		t.Fatalf("a token of %d bytes: %v", len(sent.Token), err)
	}
}

func FuzzBoundToken(f *testing.F) {
	s, tok, to := boundExample()
	good := s.SignBound(&tok, &to)
	f.Add(good)
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, _, err := s.OpenBound(b); err == nil && !bytes.Equal(b, good) {
			t.Fatalf("%x opens", b)
		}
	})
}

func BenchmarkOpenToken(b *testing.B) {
	s, tok, to := boundExample()
	plain, bound := s.Sign(&tok), s.SignBound(&tok, &to)
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			_, _ = s.Open(plain)
		}
	})
	b.Run("bound", func(b *testing.B) {
		for b.Loop() {
			_, _, _ = s.OpenBound(bound)
		}
	})
}

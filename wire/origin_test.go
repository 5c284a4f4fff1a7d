package wire

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
)

var sampleOrigin = Origin{
	Ino: 2, Index: 3, Time: 4, Replaces: []Replaced{{5, 6, true}}, Valid: 7, K: 1, Length: 8, Parts: []chunk.ID{9, 10},
	Over: 11,
}

// Chunkservers store these bytes.
func TestOriginFormat(t *testing.T) {
	want := strings.Join([]string{
		"0200000000000000", "03000000", "0400000000000000", "01000000", "0500000000000000", "06000000", "01",
		"07000000", "01", "08000000", "02000000", "0900000000000000", "0a00000000000000", "0b00000000000000",
	}, "")
	stored := sampleOrigin.Encode()
	if have := hex.EncodeToString([]byte(stored)); have != want {
		t.Errorf("%s, want %s", have, want)
	}
	if o, err := DecodeOrigin(stored + "a later field"); err != nil || !reflect.DeepEqual(o, sampleOrigin) {
		t.Errorf("%+v, %v", o, err)
	}
	largest := Origin{Replaces: make([]Replaced, MaxReplaced), Parts: make([]chunk.ID, maxParts)}
	if n := len(largest.Encode()); n > MaxOrigin {
		t.Errorf("the largest has %d bytes", n)
	}
}

func FuzzOrigin(f *testing.F) {
	f.Add(sampleOrigin.Encode())
	f.Fuzz(func(t *testing.T, stored string) {
		if o, err := DecodeOrigin(stored); err == nil && !strings.HasPrefix(stored, o.Encode()) {
			t.Errorf("%x is read as %+v", stored, o)
		}
	})
}

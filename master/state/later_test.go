package state

import (
	"errors"
	"testing"

	"github.com/varvefs/varve/codec"
)

// What a later release has written is not taken for damage.
func TestDataOfLaterRelease(t *testing.T) {
	entry := append([]byte{0x3f, 0x3f}, make([]byte, 32)...)
	if err := codec.Decode(entry, &Entry{}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("an unknown operation: %v", err)
	}
	block := codec.Append(nil, &outline{layout: layout, tables: []tableLen{{"novel", 1}}})
	if err := NewLoader().Block(sectionState, block); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("an unknown table: %v", err)
	}
}

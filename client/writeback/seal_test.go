package writeback

import (
	"math"
	"testing"
)

// Until the seal the parts belong to no file, however safely they are stored.
func TestCodedBytesAreDurableOnlyWhenSealed(t *testing.T) {
	f, w := codableFile()
	writeBlocks(f, 1, 0, 2)
	f.Push()
	s := beginParts(t, w, simCode)
	if len(w.coding.frozen) == 0 || len(w.dirty)+len(w.sent) > 0 {
		t.Fatal("not all bytes are being coded")
	}
	before := f.Durable(math.MaxUint64)
	finishParts(t, w, s)
	if after := f.Durable(math.MaxUint64); before || !after {
		t.Errorf("durable before the seal: %v; after it: %v", before, after)
	}
}

package enginetest

import (
	"bytes"
	"errors"
	"testing"

	"github.com/varvefs/varve/engine"
)

// testTrim: what is trimmed can be written again; its neighbours stay.
func testTrim(t *testing.T, p Place) {
	const size = 64 << 10
	f := create(t, open(t, p), "file", size)
	trimmer, ok := f.(engine.Trimmer)
	if !ok {
		t.Skip("this backend does not trim")
	}
	must(t, engine.Do(f, engine.WriteSync, pattern(size, 0, 1), 0))
	err := trimmer.Trim(8192, 16384)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this file system or device does not trim")
	}
	must(t, err)
	must(t, engine.Do(f, engine.WriteSync, pattern(16384, 8192, 2), 8192))
	want, got := pattern(size, 0, 1), engine.Alloc(size)
	defer engine.Free(got)
	copy(want[8192:], pattern(16384, 8192, 2))
	if must(t, f.ReadAt(got, 0)); !bytes.Equal(got, want) {
		t.Error("the file reads wrong")
	}
	if trimmer.Trim(size-4096, 8192) == nil || trimmer.Trim(100, 4096) == nil {
		t.Error("what is not in the file was trimmed")
	}
}

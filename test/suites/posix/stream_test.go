package posix_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// TestStreamLeavesNoPages: a stream goes around the page cache, and readers beside it and after it get its bytes.
func TestStreamLeavesNoPages(t *testing.T) {
	if !kernel(t).btime {
		t.Skip("needs Linux 6.6")
	}
	const block = 1 << 20
	dir := rig.Start(t, rig.Options{Servers: 1}).Mount(t)
	data := aligned(3 * block)
	copy(data, noise(1, len(data)))

	k := &keptFile{T: t, b: filepath.Join(dir, "stream")}
	must(t, os.WriteFile(k.b, data, 0o644))
	if k.resident() {
		t.Error("the stream has filled the page cache")
	}
	wantText(t, k.b, string(data))

	name := filepath.Join(dir, "followed")
	writer := open(t, name, os.O_WRONLY|os.O_CREATE)
	reader, got, size := open(t, name, os.O_RDONLY), make([]byte, len(data)), 0
	for _, n := range []int{block, 100, 5000, block} {
		_, err := writer.Write(data[size : size+n])
		must(t, err)
		size += n
		if n, err = unix.Pread(int(reader.Fd()), got, 0); err != nil || !bytes.Equal(got[:n], data[:size]) {
			t.Fatalf("the reader gets %d of %d bytes, or others: %v", n, size, err)
		}
	}
}

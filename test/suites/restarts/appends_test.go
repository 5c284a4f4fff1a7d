package restarts

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// Each record takes four requests, and several files are appended to without a pause. So there is hardly a moment
// at which no append is half done.
func TestSplitAppendsAcrossReloads(t *testing.T) {
	const files, buffers, size, reloads = 4, 1024, 8192, 4
	c := rig.Start(t, rig.Options{Servers: 1})
	m, other := c.MountWith(t, rig.MountOptions{Program: program(t)}), c.Mount(t)
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var written [files][2]int
	for i := range files {
		for on, dir := range []string{m.Dir, other} {
			f := open(t, fmt.Sprint(dir, "/", i), os.O_CREATE|os.O_WRONLY|i%2*os.O_APPEND)
			record := slices.Repeat([][]byte{bytes.Repeat([]byte{byte('a' + on)}, size/buffers)}, buffers)
			writers.Go(func() {
				for ; ctx.Err() == nil; written[i][on] += size {
					if n, err := unix.Pwritev2(int(f.Fd()), record, 0, unix.RWF_APPEND); n != size {
						t.Errorf("an append to %s gave %d, %v", f.Name(), n, err)
						return
					}
				}
			})
		}
	}
	for range reloads {
		must(t, m.Reload())
	}
	stop()
	writers.Wait()
	for i, want := range written {
		text, err := os.ReadFile(fmt.Sprint(other, "/", i))
		must(t, err)
		var whole [2]int
		for record := range slices.Chunk(text, size) {
			if record[0] == 0 || bytes.Count(record, record[:1]) != size {
				t.Fatalf("file %d has a torn record: %q", i, slices.Compact(record))
			}
			whole[record[0]-'a'] += size
		}
		if whole != want || slices.Contains(want[:], 0) {
			t.Errorf("file %d has %v bytes of the two mounts, which have written %v", i, whole, want)
		}
	}
}

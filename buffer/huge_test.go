package buffer

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestABlockGivesItsSlackBack: the pages around the aligned part read as new ones, and nothing else is touched.
func TestABlockGivesItsSlackBack(t *testing.T) {
	const guard = 1<<20 + Align/2 // not at the border of a page
	arena := bytes.Repeat([]byte{1}, guard+2*hugePage+guard)
	block := hugePages(arena[guard:][:2*hugePage])
	for _, kept := range [][]byte{arena[:guard], block, arena[len(arena)-guard:]} {
		if bytes.IndexByte(kept, 0) >= 0 {
			t.Error("bytes are lost")
		}
	}
	if given := bytes.Count(arena, []byte{0}); len(block) != hugePage || given < hugePage-2*unix.Getpagesize() {
		t.Errorf("%d bytes are given back around a block of %d", given, len(block))
	}
}

// advisedHuge says whether the kernel is to use huge pages at an address.
func advisedHuge(t *testing.T, at uintptr) bool {
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	inside := false
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x ", &from, &to); n == 2 {
			inside = from <= at && at < to
		} else if inside && strings.HasPrefix(line, "VmFlags:") {
			return strings.Contains(line, " hg")
		}
	}
	return false
}

func TestHugePagesEndWithTheirBlock(t *testing.T) {
	all := make([]byte, 2*hugePage)
	time.Sleep(100 * time.Millisecond) // for the cleanups of blocks that have been there
	block := hugePages(all)
	at := uintptr(unsafe.Pointer(&block[0]))
	if !advisedHuge(t, at) {
		t.Skip("the kernel has no huge pages")
	}
	runtime.KeepAlive(block)
	for end := time.Now().Add(time.Minute); advisedHuge(t, at); runtime.GC() {
		if time.Now().After(end) {
			t.Fatal("the advice stays")
		}
	}
}

package client

import (
	"fmt"
	"testing"
)

func TestWalkFetchesEntriesInBatches(t *testing.T) {
	maker, walker := startCluster(t, 2, false).connectTwo()
	const files = 3 * walkPage
	for i := range files {
		f := create(t, maker, fmt.Sprint(2*i)) // no series
		write(t, f, []byte("small"), 0)
		_ = f.Close()
	}
	if err := maker.Close(bg); err != nil {
		t.Fatal(err)
	}
	root := walker.begin(walker.Root())
	defer root.unpin()
	for i := range files {
		root.mu.Lock()
		for root.dir.walk.busy {
			_ = root.await(bg)
		}
		root.dir.walk.last = walker.now() + 1e12 // a busy machine is no pause of the program
		root.mu.Unlock()
		found, err := walker.Lookup(bg, walker.Root(), fmt.Sprint(2*i))
		if err != nil || found.Attr.Size != 5 {
			t.Fatalf("file %d: size %d, %v", i, found.Attr.Size, err)
		}
		n := walker.table.get(found.Attr.Ino)
		n.mu.Lock()
		_, located, _ := n.file().layout.Lookup(0)
		n.mu.Unlock()
		if n.unpin(); !located {
			t.Fatalf("the place of file %d is not known", i)
		}
	}
	if asked := walker.met.entryMiss.Get() + walker.met.attrMisses.Get(); asked > 4*walkMisses {
		t.Errorf("%d requests for %d files", asked, files)
	}
}

package client

import (
	"fmt"
	"slices"
	"testing"
)

func TestExpectedSizes(t *testing.T) {
	var s newFiles
	file := func(size uint64) {
		s.made(1)
		s.closed(1, size)
	}
	want := func(when string, small bool) {
		t.Helper()
		if s.expectsSmall() != small {
			t.Errorf("%s: small files expected: %v", when, !small)
		}
	}
	file(0)
	want("after an empty file", false)
	for range 20 {
		file(5000)
	}
	file(1 << 20)
	want("in a source tree", true)
	for range unfinished {
		s.made(1)
	}
	want("when several files stay open", false)
	for range 5 {
		file(30 << 20)
		file(500)
		want("between large files", false)
	}
}

// TestSmallFilesLieTogether: the master places small files that follow each other on the same chunkservers.
func TestSmallFilesLieTogether(t *testing.T) {
	a := startCluster(t, 4, false).connect(nil)
	last, same := "", 0
	for i := 0; same < 20; i++ {
		if i == 100 {
			t.Fatal("the files are spread over the chunkservers")
		}
		f := create(t, a, fmt.Sprint(i))
		write(t, f, []byte("text"), 0)
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		var servers []string
		locs, err := f.n.layout(bg, 0, 1)
		for _, r := range locs[0].Replicas {
			servers = append(servers, r.Addr)
		}
		if err != nil || len(servers) == 0 || len(servers) == 4 || f.Close() != nil {
			t.Fatal(servers, err)
		}
		slices.Sort(servers)
		if same++; fmt.Sprint(servers) != last {
			last, same = fmt.Sprint(servers), 0
		}
	}
}

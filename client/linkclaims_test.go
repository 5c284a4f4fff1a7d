package client

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// linkedDirs makes directories with the same n files, named by their index, by a mount that then ends.
func linkedDirs(t *testing.T, cl *cluster, dirs, n int) (ds, files []inode.Ino) {
	t.Helper()
	c := cl.connect(nil)
	for i := range dirs {
		ds = append(ds, alone(t, c, fmt.Sprint("d", i)))
	}
	for i := range n {
		f, err := c.Make(bg, wire.Make{Parent: ds[0], Name: fmt.Sprint(i), What: inode.File, Mode: 0o600})
		for _, d := range ds[1:] {
			if err == nil {
				_, err = c.Link(bg, f.Attr.Ino, d, fmt.Sprint(i))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f.Attr.Ino)
	}
	if err := c.Close(bg); err != nil {
		t.Fatal(err)
	}
	return ds, files
}

// TestLinksAreRemovedEarly is rm -rf of a copy by cp -al, of which another mount knows the original: no removal waits
// for the changelog, and the other mount never sees an old count.
func TestLinksAreRemovedEarly(t *testing.T) {
	const n = 60
	cl := startCluster(t, 1, false)
	dirs, files := linkedDirs(t, cl, 2, n)
	a, b := cl.connect(nil), cl.connect(nil)
	list(t, b, dirs[0])
	list(t, a, dirs[1])
	attr(t, a, dirs[1])
	for i := range n {
		before := a.met.early.Get()
		if err := a.Remove(bg, dirs[1], fmt.Sprint(i), false); err != nil || a.met.early.Get() == before {
			t.Fatalf("removal %d has waited for the master: %v", i, err)
		}
		if i%3 != 0 {
			continue
		}
		got, want := attr(t, b, files[i]), attr(t, a, files[i])
		want.Gen = got.Gen // the master counts it, and its answer to the removal may be on its way; stat(2) lacks it
		if got != want || got.Nlink != 1 {
			t.Errorf("file %d: the other mount sees %+v, want one link and %+v", i, got, want)
		}
	}
}

// TestMountsRemoveLinksOfOneFile: each needs W on the files that the other has, while its queue holds what must wait.
func TestMountsRemoveLinksOfOneFile(t *testing.T) {
	const n = 40
	cl := startCluster(t, 1, false)
	dirs, files := linkedDirs(t, cl, 3, n)
	var all sync.WaitGroup
	mounts := []*Client{cl.connect(nil), cl.connect(nil)}
	for k, c := range mounts {
		d := dirs[k+1]
		list(t, c, d)
		attr(t, c, d)
		all.Go(func() {
			for i := range n {
				name := fmt.Sprint(i)
				err := c.Remove(bg, d, name, false)
				_, made := c.Make(bg, wire.Make{Parent: d, Name: name, What: inode.FIFO})
				seen, asked := mounts[1-k].GetAttr(bg, files[i])
				if err = errors.Join(err, made, asked); err != nil || seen.Attr.Nlink > 2 {
					t.Errorf("file %d has %d links after a removal: %v", i, seen.Attr.Nlink, err)
				}
			}
		})
	}
	all.Wait()
	for i, ino := range files {
		if a := attr(t, mounts[i%2], ino); a.Nlink != 1 {
			t.Errorf("file %d has %d links at the end", i, a.Nlink)
		}
	}
}

package state

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestFreedData(t *testing.T) {
	c := newScene(t, true)
	file := func(name string) inode.Ino {
		c.make("/" + name)
		c.write(c.at("/"+name), codedSize)
		return c.at("/" + name)
	}
	frees := func(what string, op Op, bytes uint64) {
		t.Helper()
		var want []ClassBytes
		if bytes > 0 {
			want = []ClassBytes{{2, bytes}}
		}
		if got := c.do(op).Effects.FreedData; !slices.Equal(got, want) {
			t.Errorf("%s frees %v, want %v", what, got, want)
		}
	}
	remove := func(name string) Op { return &Remove{Parent: inode.Root, Name: name} }
	resize := func(ino inode.Ino, size uint64) Op { return &SetAttr{Ino: ino, Valid: inode.SetSize, Size: size} }

	cut := file("cut")
	frees("a truncation", resize(cut, codedSize-100), 100)
	frees("one to nothing", resize(cut, 0), codedSize-100)
	frees("an extension", resize(cut, 1<<40), 0)
	frees("the truncation of a hole", resize(cut, 0), 0)

	coded := file("coded")
	if r := c.encode(coded); r.Effects.FreedData != nil {
		t.Errorf("coding frees %v", r.Effects.FreedData)
	}
	c.duplicate(coded, "/clone")
	frees("a file with a clone", remove("coded"), 0)
	frees("the last one", remove("clone"), codedSize)

	file("kept")
	c.takeSnap("/")
	frees("a file in a snapshot", remove("kept"), 0)
}

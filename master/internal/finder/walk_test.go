package finder

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// chain is a tree without an end, in which directory n has only directory n+1. The tests of package master and of the
// system have real ones.
type chain struct {
	Host
	posted []func()
}

func (*chain) Check() error                             { return nil }
func (*chain) Overdue() bool                            { return false }
func (*chain) Charge() bool                             { return true }
func (*chain) Preempts(bool) bool                       { return false }
func (c *chain) Post(f func())                          { c.posted = append(c.posted, f) }
func (c *chain) Waits() *wait.Table                     { return wait.New(c.Post) }
func (*chain) Lookup(dir inode.Ino, _ string) inode.Ino { return dir + 1 }
func (*chain) Permits(inode.Ino, uint32) bool           { return true }
func (*chain) Kind(inode.Ino) inode.Kind                { return inode.Dir }
func (*chain) Look(*wait.Group, inode.Ino)              {}
func (*chain) Stat(inode.Ino) wire.FindAttr             { return wire.FindAttr{Kind: inode.Dir, Size: 1} }

func (*chain) ReadDir(dir inode.Ino, cookie uint64, fn func(string, uint64, inode.Ino) bool) {
	if cookie == 0 {
		fn("d", 1, dir+1)
	}
}

// An answer that is too long for one reply comes in parts, and a search ends at the greatest depth.
func TestDeepTree(t *testing.T) {
	tree, args := &chain{}, wire.FindArgs{Ino: 1, Paths: true, MinDepth: maxDepth - 199}
	var parts, found, failed int
	for ; parts == 0 || len(args.From) > 0; parts++ {
		Find(tree, &args, func(r *wire.FindReply, err error) {
			if err != nil || len(r.Found) > partBytes/maxDepth {
				t.Fatalf("a part that is too long, or %v", err)
			}
			args.From, found, failed = r.Rest, found+len(r.Found), failed+len(r.Failures)
		})
		for ; len(tree.posted) > 0; tree.posted = tree.posted[1:] {
			tree.posted[0]()
		}
	}
	if parts < 3 || found != 200 || failed != 1 {
		t.Errorf("%d paths and %d failures in %d parts", found, failed, parts)
	}
}

// slowChain is a chain whose inode 2 has a writer, which answers when the part is overdue.
type slowChain struct {
	chain
	answer func()
}

func (c *slowChain) Overdue() bool { return c.answer != nil }

func (c *slowChain) Look(g *wait.Group, ino inode.Ino) {
	if ino == 2 && c.answer == nil {
		c.answer = g.Add()
	}
}

// A part visits the name for which it has waited, even if that is a whole step's work. The next part would wait again.
func TestWaitIsNotInVain(t *testing.T) {
	tree, seen := &slowChain{}, uint64(0)
	args := wire.FindArgs{Ino: 1, From: []wire.FindPlace{{Ino: 1}}, Exclude: []string{strings.Repeat("x", 4080)}}
	Find(tree, &args, func(r *wire.FindReply, err error) {
		if err != nil {
			t.Fatal(err)
		}
		seen = r.Seen
	})
	for tree.answer(); len(tree.posted) > 0; tree.posted = tree.posted[1:] {
		tree.posted[0]()
	}
	if seen != 1 {
		t.Errorf("the part has visited %d names", seen)
	}
}

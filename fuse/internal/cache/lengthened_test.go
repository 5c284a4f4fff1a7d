package cache

import (
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/varvefs/varve/inode"
)

// A program may write as soon as the kernel has the answer to a READ, which is before the mount knows that.
func TestLastPageIsKnownBeforeItsAnswer(t *testing.T) {
	o := &Inode{}
	o.doubtSize()
	read := &PageIO{Span: Span{0, PageSize}, open: o}
	if !read.Fetched() {
		t.Fatal("the READ is not answered")
	}
	if s, may := o.Cleared(3 * PageSize); !may || s != read.Span {
		t.Errorf("%v, %v", s, may)
	}
}

// stat is answered with an older size than the bytes of a READ beside it, and the kernel clears those.
func TestPageOfAnEarlierSizeIsDropped(t *testing.T) {
	o, page := &Inode{}, Span{PageSize, 2 * PageSize}
	o.doubtSize()
	o.answer(PageSize + 100)
	read := o.BeginRead(page, nil)
	if reads := o.readsAtEnd(PageSize + 100); len(reads) != 0 {
		t.Error("a size that the kernel has waits for a READ")
	}
	if reads := o.readsAtEnd(PageSize + 200); len(reads) != 1 {
		t.Error("a new size does not wait for the READ of its page")
	}
	read.Fetched()
	read.Arrived()
	o.answer(PageSize + 200)
	if _, may := o.uncovered(PageSize + 200); may {
		t.Error("the same size uncovers something")
	}
	if s, may := o.uncovered(PageSize + 300); !may || s.Rounded(PageSize) != page {
		t.Errorf("a larger size drops %v, %v", s, may)
	}
	o.doubtSize()
	if _, may := o.uncovered(PageSize + 400); may {
		t.Error("a page is dropped that was not read")
	}
}

// The kernel has written a mapped page up to its own size, and cleared the rest. No larger size may reach it before that
// page is dropped.
func TestLargerSizeAwaitsClearedPage(t *testing.T) {
	const ino, invalidation = 5, 2
	end, size := PageSize+100, PageSize+200
	for name, enlarge := range map[string]func(*Invalidator, *Inode){
		"a raise":   func(n *Invalidator, _ *Inode) { n.RaiseOnly(t.Context(), n.Inodes.Question(ino), size, true) },
		"an answer": func(n *Invalidator, o *Inode) { n.Uncover(o, &inode.Attr{Size: uint64(size)}, true, func() {}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, dropped := NewInvalidator(), make(chan struct{})
				n.Attach(func(b []byte) error {
					if binary.NativeEndian.Uint32(b[4:]) == invalidation {
						<-dropped
					}
					return nil
				}, func() inode.Ino { return 1 }, slog.New(slog.DiscardHandler))
				o := n.Inodes.Open(ino, true)
				write := o.BeginWrite(Span{PageSize, end}, true)
				var enlarged atomic.Bool
				go func() {
					enlarge(n, o)
					enlarged.Store(true)
				}()
				expect := func(want bool, when string) {
					if synctest.Wait(); enlarged.Load() != want {
						t.Errorf("%s the size is on its way: %v", when, !want)
					}
				}
				expect(false, "while the page is written")
				n.DropCleared(o, end)
				write.CarriedOut()
				write.Answered()
				expect(false, "while the page is dropped")
				close(dropped)
				expect(true, "after the drop")
			})
		})
	}
}

func TestMayBeShortened(t *testing.T) {
	o := newInodes().Open(1, true)
	if !o.MayBeShortened(100) {
		t.Error("the kernel's size is not known, and is taken for small enough")
	}
	if o.Opened(200); o.MayBeShortened(100) {
		t.Error("no other mount has had the file")
	}
	if o.doubtSize(); !o.MayBeShortened(100) || o.MayBeShortened(200) {
		t.Error("after another mount's turn only a size below the kernel's is in doubt")
	}
}

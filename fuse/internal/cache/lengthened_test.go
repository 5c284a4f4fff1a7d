package cache

import "testing"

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

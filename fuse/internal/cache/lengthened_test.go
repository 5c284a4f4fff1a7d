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

package fuse

import "testing"

// A program may write as soon as the kernel has the answer to a READ, which is before the mount knows that.
func TestLastPageIsKnownBeforeItsAnswer(t *testing.T) {
	o := &openInode{}
	o.doubtSize()
	read := &pageIO{span: span{0, pageSize}, open: o}
	if !read.fetched() {
		t.Fatal("the READ is not answered")
	}
	if s, may := o.cleared(3 * pageSize); !may || s != read.span {
		t.Errorf("%v, %v", s, may)
	}
}

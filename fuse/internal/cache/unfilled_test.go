package cache

import (
	"math"
	"slices"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

func TestAroundUnfilled(t *testing.T) {
	page, o := PageSize, newInodes().Open(1)
	want := func(when string, parts ...Span) {
		t.Helper()
		if got, some := o.aroundUnfilled(WholeInode); some != (parts != nil) || some && !slices.Equal(got, parts) {
			t.Errorf("%s: %v, %v", when, got, some)
		}
	}
	write := func(s Span, when string, parts ...Span) {
		t.Helper()
		w := o.BeginWrite(s, false)
		want(when, parts...)
		w.CarriedOut()
		w.Answered()
	}
	write(Span{0, 10}, "an earlier open may have left the page")
	o.endDrop(o.beginDrop(WholeInode), WholeInode)
	write(Span{10, 2*page + 10}, "a part of a page", Span{0, 2 * page}, Span{3 * page, math.MaxInt64})
	write(Span{page, page + 10}, "a part of a page that a write has filled")
	write(Span{3 * page, 4 * page}, "a whole page")

	r := o.BeginRead(Span{5 * page, 7 * page}, &gofuse.ReadIn{}, func() {})
	r.Fetching()
	want("a READ that fetches", Span{0, 5 * page}, Span{7 * page, math.MaxInt64})
	begun := o.beginDrop(WholeInode)
	r.Fetched(1 << 30)
	want("a READ that is answered")
	r.Arrived()
	o.endDrop(begun, WholeInode)
	write(Span{6 * page, 6*page + 10}, "a page that was read after a drop began")
}

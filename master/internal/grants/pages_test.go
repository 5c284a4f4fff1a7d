package grants

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
)

// A chmod and a reader both revoke W from a mount that has the file open. Neither makes it drop its pages, in whatever
// order they come and are answered, so the next writer has to.
func TestPagesOutlastOverlappingRevocations(t *testing.T) {
	chmod := func(f *fixture) { f.m.RevokeAttrs(nil, b, f.file, func(uint64) bool { return true }) }
	read := func(f *fixture) { f.m.RevokeWriter(nil, c, f.file) }
	for name, causes := range map[string][]func(*fixture){"chmod first": {chmod, read}, "reader first": {read, chmod}} {
		for _, overtaken := range []bool{false, true} {
			f := newFixture(t)
			f.m.Grant(a, f.file, rw)
			var sent [][]*caps.Revocation
			for _, cause := range causes {
				cause(f)
				f.m.Send(func(_ uint64, list []*caps.Revocation) bool {
					sent = append(sent, list)
					return true
				})
			}
			if overtaken {
				slices.Reverse(sent)
			}
			for _, list := range sent {
				f.m.KeepPages(a, list, []inode.Ino{f.file})
				f.m.Answered(a, list, []inode.Ino{f.file})
			}
			if f.m.RevokeOthers(nil, d, f.file, rw); f.answer() != 1 {
				t.Errorf("%s, answers reversed: %t: the next writer leaves the mount its pages", name, overtaken)
			}
		}
	}
}

package state

import (
	"encoding/hex"
	"testing"

	"github.com/varvefs/varve/inode"
)

// TestGoldenCheckedOps holds the bytes and the lines of the ops for rights and holes.
func TestGoldenCheckedOps(t *testing.T) {
	for _, c := range []struct {
		op          Op
		line, bytes string
	}{
		{&CheckedSnapshot{Snapshot{Source: 2, Parent: 3, Name: ".", How: CopyReplace, Gid: 5, Groups: []uint32{6}, Time: 7, Most: 8}, 1 << 27},
			"CHECKED(SNAPSHOT(2,3,.,r,0000,0,5,[6],7,8),0x8000000)",
			"4300000000000000000000000000000000000000000000000000000000000000000002000000000000000300000000000000010000002e0400000000000000000500000001000000060000000700000000000000080000000000000800000000"},
		{&SparseLease{Lease{Ino: 2, First: 3, Count: 4}},
			"SPARSE(WRITE(2,3,4))",
			"4400000000000000000000000000000000000000000000000000000000000000000002000000000000000300000004000000"},
		{&SparseSetAttr{SetAttr{Ino: 2, Valid: inode.SetSize, Size: 3}},
			"SPARSE(ATTR(2,0x8,0000,0,0,3,0,0,0,0))",
			"4500000000000000000000000000000000000000000000000000000000000000000002000000000000000800000000000000000000000000000003000000000000000000000000000000000000000000000000000000000000000000000000"},
	} {
		if line, bytes := c.op.String(), hex.EncodeToString(AppendEntry(nil, &Entry{Op: c.op})); line != c.line || bytes != c.bytes {
			t.Errorf("got %s %s", line, bytes)
		}
	}
}

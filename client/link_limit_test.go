package client

import (
	"errors"
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The mount acknowledges no link that the master then refuses: "ln f g && rm f" would lose both names.
func TestAcknowledgedLinksAreStored(t *testing.T) {
	cl := startCluster(t, 1, false)
	c := cl.connect(nil)
	d := alone(t, c, "d")
	limit(t, c, d, wire.QuotaOfDir, 0, map[string]uint64{"inodes": 1})
	f, err := createIn(c, d, "1")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for i := 2; i <= inode.LinksPerInode; i++ {
		_, err := c.Link(bg, f.Ino(), d, fmt.Sprint(i))
		if fits := i < inode.LinksPerInode; fits && err != nil || !fits && !errors.Is(err, status.QuotaExceeded) {
			t.Fatalf("link %d: %v", i, err)
		}
	}
	if _, err := cl.connect(nil).Lookup(bg, d, fmt.Sprint(inode.LinksPerInode-1)); err != nil {
		t.Error(err)
	}
}

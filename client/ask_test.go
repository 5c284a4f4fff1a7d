package client

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/wire"
)

// The master answers by the modes of the directories above an inode, too.
func TestToolWaitsForAsyncOperations(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	top := alone(t, c, "top")
	inner := mkdir(t, c, top, "inner")
	for mode := range uint32(20) {
		_, err := c.SetAttr(bg, top, wire.SetAttr{Valid: wire.SetMode, Mode: 0o700 + mode})
		noError(t, err)
		asked := c.now()
		_, err = c.Ask(bg, inner, wire.AskPaths, fmt.Appendf(nil, `{"ino":%d}`, inner))
		noError(t, err)
		if _, open := c.early.progress(); open > 0 && c.now()-asked < int64(tellPatience) {
			t.Fatalf("the question has overtaken %d operations", open)
		}
	}
}

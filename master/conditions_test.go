package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Two changes that wait for one revocation go on in the same turn, so the first is not applied when the second decides.
func TestConditionSeesLoggedChanges(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, writer := newMount(t, m), newMount(t, m)
	ino := writer.mkfile(inode.Root, "f").Ino
	writer.must(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o2666}, &wire.AttrReply{})
	writer.acquire(ino, inode.W)
	writer.keepWriting()
	chmod := a.start(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o2600}, &wire.AttrReply{})
	eventually(t, "W is revoked", func() bool { return writer.recalled(ino) > 0 })
	req := wire.ClearingIDs(0o2666)
	req.Ino = ino
	cleared := a.start(&req, &wire.AttrReply{})
	waits(t, "clearing", cleared)
	writer.letGo()
	comes(t, "chmod", chmod)
	comes(t, "clearing", cleared)
	if mode := a.getattr(ino).Attr.Mode; mode != 0o600 {
		t.Errorf("mode %o", mode)
	}
}

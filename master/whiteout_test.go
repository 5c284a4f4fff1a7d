package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestWhiteoutOfOlderMount(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	newMount(t, m).mkfile(inode.Root, "f")
	old := dialMountWithout(t, m, wire.Release6)
	old.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &old.session)
	old.fails(&wire.Rename{
		Parent: inode.Root, Name: "f", NewParent: inode.Root, NewName: "g", Flags: wire.RenameWhiteout, By: &wire.Remover{},
	}, status.Invalid)
}

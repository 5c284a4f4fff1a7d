package client

import (
	"syscall"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestChunksAreSharedWhereRootIsMapped(t *testing.T) {
	cl := startCluster(t, 1, false)
	file := cl.credentialFor("a")
	_, err := cl.admin().ChangeCredential(bg, wire.CredentialArgs{Name: "a", Mapping: &wire.Mapping{Who: wire.MapRoot, Uid: 9, Gid: 9}})
	succeed(t, err)
	c := cl.confined(file, nil)
	open := func(name string, uid uint32) *File {
		_, f, err := c.Create(bg, wire.Make{Parent: c.Root(), Name: name, Mode: 0o640, Uid: uid, Gid: uid}, syscall.O_RDWR)
		succeed(t, err)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	from := open("from", 1000)
	write(t, from, make([]byte, shareLeast), 0)
	for name, uid := range map[string]uint32{"own": 1000, "colleague's": 1001, "": 1000} {
		if n := c.shareRange(bg, from, 0, open(name, uid), 0, shareLeast); n != shareLeast {
			t.Errorf("the file %q shares %d bytes", name, n)
		}
	}
}

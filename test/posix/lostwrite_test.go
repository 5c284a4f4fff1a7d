package posix_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// wantForgotten checks that a file whose last write has failed reads as before, here and on another mount.
func wantForgotten(t *testing.T, f *os.File, elsewhere, old string) {
	t.Helper()
	got := make([]byte, len(old))
	_, err := f.ReadAt(got, 0)
	must(t, err)
	if string(got) != old {
		t.Errorf("the descriptor that wrote reads %.20q, want %.20q", got, old)
	}
	wantText(t, f.Name(), old)
	wantText(t, elsewhere, old)
}

// A mount gives up a write when the chunkserver stays away. The kernel has its bytes, and must not go on showing them.
func TestLostWriteLeavesThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := c.MountWith(t, rig.MountOptions{Timeout: time.Second}).Dir, c.Mount(t)
	old := strings.Repeat("old ", 4096)
	write(t, a+"/f", old)
	f := open(t, a+"/f", os.O_RDWR)
	must(t, f.Sync())
	wantText(t, a+"/f", old)

	c.KillServer(0)
	_, err := f.WriteAt([]byte(strings.Repeat("new ", 2048)), 0)
	must(t, err)
	if f.Sync() == nil {
		t.Fatal("fsync succeeds without a chunkserver")
	}
	c.StartServer(0)
	c.AwaitServers(1)
	wantForgotten(t, f, b+"/f", old)
}

// A quota refuses a page that was changed through a mapping. The kernel takes it for written all the same.
func TestRefusedPageLeavesThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := c.Mount(t), c.Mount(t)
	must(t, os.Mkdir(a+"/d", 0o755))
	hole := strings.Repeat("\x00", 16384)
	f := open(t, a+"/d/f", os.O_RDWR|os.O_CREATE)
	must(t, f.Truncate(int64(len(hole))))
	limit := uint64(1)
	args := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"size": &limit}}
	must(t, askMount(open(t, a+"/d", os.O_RDONLY), wire.Tool{What: wire.AskSetQuota}, args, &wire.QuotaInfo{}))
	page, err := unix.Mmap(int(f.Fd()), 0, len(hole), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(page)) }()

	copy(page, "new ")
	if unix.Msync(page, unix.MS_SYNC) == nil {
		t.Fatal("msync succeeds beyond the quota")
	}
	rig.Eventually(t, "the page is dropped, behind the answer", func() bool { return page[0] == 0 })
	wantForgotten(t, f, b+"/d/f", hole)
}

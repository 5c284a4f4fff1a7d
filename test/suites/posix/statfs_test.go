package posix_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func statfs(t *testing.T, dir string) (st unix.Statfs_t) {
	t.Helper()
	must(t, unix.Statfs(dir, &st))
	return st
}

// TestRemoveUntilThereIsRoom: a recorder gives up its oldest files until statfs shows enough room.
func TestRemoveUntilThereIsRoom(t *testing.T) {
	const files, size, needed = 12, 1 << 20, 3
	name := func(dir string, i int) string { return fmt.Sprint(dir, "/", i) }
	quota := func(t *testing.T, dir string) {
		hard := map[string]*uint64{"size": new(uint64(2 * files * size))}
		_, err := target(t, dir).SetQuota(t.Context(), admin.QuotaOf{}, wire.QuotaArgs{Hard: hard})
		must(t, err)
	}
	coded := func(t *testing.T, dir string) {
		at, update := target(t, dir), wire.ClassUpdate{Keep: new("ec(2,1)")}
		_, err := at.EditClass(t.Context(), wire.EditClassArgs{Action: wire.ClassCreate, Name: "ec", Update: update})
		must(t, err)
		_, err = at.SetClass(t.Context(), wire.ClassTreeArgs{Class: "ec"}, nil)
		must(t, err)
	}
	replace := func(path string) error {
		return errors.Join(os.WriteFile(path+"~", nil, 0o644), os.Rename(path+"~", path))
	}
	cases := []struct {
		name    string
		prepare func(t *testing.T, dir string)
		tenant  bool
		giveUp  func(path string) error
	}{
		{name: "unlink", giveUp: os.Remove},
		{name: "rename", giveUp: replace},
		{name: "truncate", giveUp: func(path string) error { return os.Truncate(path, 1) }},
		{name: "O_TRUNC", giveUp: func(path string) error { return os.WriteFile(path, nil, 0o644) }},
		{name: "quota", prepare: quota, giveUp: os.Remove},
		{name: "coded", prepare: coded, giveUp: os.Remove},
		{name: "tenant", tenant: true, giveUp: os.Remove},
	}
	for _, trash := range []time.Duration{0, time.Hour} {
		t.Run(fmt.Sprint("trash ", trash), func(t *testing.T) {
			c := rig.Start(t, rig.Options{Trash: trash, Light: true, StripeDelay: time.Hour})
			mnt := c.Mount(t)
			dirs := make([]string, len(cases))
			for k, row := range cases {
				dirs[k] = mnt + "/" + row.name
				if must(t, os.Mkdir(dirs[k], 0o755)); row.prepare != nil {
					row.prepare(t, dirs[k])
				}
				if row.tenant {
					credential := c.AddCredential(t, wire.CredentialArgs{Name: "tenant", Path: new("/" + row.name)})
					dirs[k] = c.MountWith(t, rig.MountOptions{Credential: credential}).Dir
				}
				for i := range files {
					must(t, os.WriteFile(name(dirs[k], i), noise(1, size), 0o644))
				}
				must(t, open(t, dirs[k], os.O_RDONLY).Sync()) // the tenant's root
			}
			must(t, open(t, mnt, os.O_RDONLY).Sync())
			rig.Eventually(t, "the chunkservers have reported the files", func() bool {
				st := statfs(t, mnt)
				return int(st.Blocks-st.Bfree)*int(st.Frsize) >= (len(cases)*files-needed-1)*size
			})
			for k, row := range cases {
				before, gone := statfs(t, dirs[k]), 0
				goal := before.Bavail + (needed*size-size/2)/uint64(before.Frsize)
				for ; gone < files && statfs(t, dirs[k]).Bavail < goal; gone++ {
					must(t, row.giveUp(name(dirs[k], gone)))
				}
				if gone > 3*needed { // on a busy machine statfs may stop waiting for a removal
					t.Errorf("%s: %d files were given up for the room of %d", row.name, gone, needed)
				}
			}
		})
	}
}

// The trash is free space for as long as nothing else has its data.
func TestStatfsOfTheTrash(t *testing.T) {
	const size = 8 << 20
	mnt := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour, Light: true}).Mount(t)
	uses := func(what string, files int) {
		t.Helper()
		rig.Eventually(t, what, func() bool {
			st := statfs(t, mnt)
			return (int(st.Blocks-st.Bfree)*int(st.Frsize)+size/2)/size == files
		})
	}
	inodes := func() uint64 { st := statfs(t, mnt); return st.Files - st.Ffree }
	must(t, errors.Join(os.WriteFile(mnt+"/old", noise(1, size), 0o644), open(t, mnt, os.O_RDONLY).Sync()))
	snap, err := target(t, mnt).CreateSnap(t.Context(), "s")
	must(t, err)
	must(t, errors.Join(os.WriteFile(mnt+"/new", noise(2, size), 0o644), open(t, mnt, os.O_RDONLY).Sync()))
	uses("both files count", 2)
	want(t, "inodes", inodes(), 3)
	must(t, errors.Join(os.Remove(mnt+"/old"), os.Remove(mnt+"/new")))
	uses("the file that the snapshot has counts", 1)
	rig.Eventually(t, "only the root counts as an inode", func() bool { return inodes() == 1 })
	must(t, target(t, mnt).RemoveSnaps(t.Context(), snap.ID))
	uses("nothing counts", 0)
}

// Sync programs ask for the free space before each file that they write.
func TestStatfsCostsNoSync(t *testing.T) {
	const files = 200
	set := metrics.NewSet()
	tune := func(cfg *chunkd.Config) { cfg.Metrics = set }
	mnt := rig.Start(t, rig.Options{Servers: 1, LocalServers: true, Tune: tune, Light: true}).Mount(t)
	began := time.Now()
	for i := range files {
		statfs(t, mnt)
		write(t, fmt.Sprint(mnt, "/", i), "text")
	}
	must(t, open(t, mnt, os.O_RDONLY).Sync())
	var text bytes.Buffer
	set.WritePrometheus(&text)
	_, count, _ := strings.Cut(text.String(), "varve_chunkd_sync_seconds_count ")
	syncs, most := 0, 20+int(time.Since(began)/(50*time.Millisecond)) // write-back syncs up to ten times a second
	if _, err := fmt.Sscan(count, &syncs); err != nil || syncs > most {
		t.Errorf("%d syncs for %d files, want at most %d (%v)", syncs, files, most, err)
	}
}

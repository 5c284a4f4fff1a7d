package posix_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// TestTrashTools asks the mount what was removed, brings it back and purges it.
func TestTrashTools(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 2, Trash: time.Hour})
	mnt := c.Mount(t)
	dir := filepath.Join(mnt, "d")
	must(t, os.Mkdir(dir, 0o777))
	growTree(t, filepath.Join(dir, "tree"), 100)
	was := survey(t, filepath.Join(dir, "tree"))
	for i := range 3 {
		write(t, filepath.Join(dir, fmt.Sprint(i, ".c")), "text")
		must(t, os.Remove(filepath.Join(dir, fmt.Sprint(i, ".c"))))
	}
	must(t, os.RemoveAll(filepath.Join(dir, "tree")))

	ctx := t.Context()
	target, err := admin.OpenPath(ctx, dir)
	must(t, err)
	defer target.Close()
	list := func(args wire.TrashListArgs) (all []wire.TrashEntry) {
		t.Helper()
		for {
			r, err := target.TrashList(ctx, args)
			must(t, err)
			all = append(all, r.Entries...)
			if args.From = r.Next; len(r.Next) == 0 {
				return all
			}
		}
	}
	paths := func(list []wire.TrashEntry) (all []string) {
		for _, e := range list {
			all = append(all, e.Path)
		}
		slices.Sort(all)
		return all
	}
	want(t, "removed", fmt.Sprint(paths(list(wire.TrashListArgs{}))), "[0.c 1.c 2.c tree]")
	want(t, "by name", fmt.Sprint(paths(list(wire.TrashListArgs{Name: "[12].c"}))), "[1.c 2.c]")
	want(t, "directories", fmt.Sprint(paths(list(wire.TrashListArgs{Kind: "directory"}))), "[tree]")
	want(t, "one", fmt.Sprint(paths(list(wire.TrashListArgs{Path: "1.c"}))), "[1.c]")
	inside := list(wire.TrashListArgs{Inside: true})
	want(t, "in pages", fmt.Sprint(paths(list(wire.TrashListArgs{Inside: true, Max: 7}))), fmt.Sprint(paths(inside)))
	want(t, "everything", len(inside), 104)

	work(t, target.TrashRestore, wire.TrashWorkArgs{Paths: []string{"tree", "1.c"}}, "")
	wantTree(t, filepath.Join(dir, "tree"), was)
	wantText(t, filepath.Join(dir, "1.c"), "text")
	work(t, target.TrashRestore, wire.TrashWorkArgs{Paths: []string{"tree"}}, "no such file or directory")

	must(t, os.Mkdir(filepath.Join(mnt, "else"), 0o755))
	to, err := admin.OpenPath(ctx, filepath.Join(mnt, "else"))
	must(t, err)
	defer to.Close()
	work(t, to.TrashRestore, wire.TrashWorkArgs{Into: true, Inos: []uint64{list(wire.TrashListArgs{Name: "0.c"})[0].Ino}}, "")
	wantText(t, filepath.Join(mnt, "else", "0.c"), "text")

	must(t, os.RemoveAll(dir)) // its present files join the earlier ones in the trash
	must(t, os.Mkdir(dir, 0o755))
	root, err := admin.OpenPath(ctx, mnt)
	must(t, err)
	defer root.Close()
	work(t, root.TrashRestore, wire.TrashWorkArgs{All: true}, "")
	wantTree(t, filepath.Join(mnt, "d (1)", "tree"), was)
	must(t, os.RemoveAll(filepath.Join(mnt, "d (1)")))
	work(t, root.TrashPurge, wire.TrashWorkArgs{All: true}, "")
	want(t, "left", c.Status().Trash.Inodes, 0)
}

// TestQuestionThroughReadOnlyBindMount: the mount itself refuses, not only the tool.
func TestQuestionThroughReadOnlyBindMount(t *testing.T) {
	mnt, bound := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour}).Mount(t), t.TempDir()
	must(t, unix.Mkfifo(filepath.Join(mnt, "f"), 0o600))
	must(t, os.Remove(filepath.Join(mnt, "f")))
	must(t, unix.Mount(mnt, bound, "", unix.MS_BIND, ""))
	defer unix.Unmount(bound, unix.MNT_DETACH)
	must(t, unix.Mount("", bound, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	purge := func(dir string) error {
		f, err := os.Open(dir)
		must(t, err)
		defer f.Close()
		q := &wire.Tool{What: wire.AskTrashPurge, Args: []byte(`{"all":true}`)}
		frame := wire.AppendFrame(make([]byte, 0, wire.ToolBuffer), wire.Header{Kind: q.Kind(), ID: 1}, q, 0)[:wire.ToolBuffer]
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), wire.ToolIoctl, uintptr(unsafe.Pointer(&frame[0]))); errno != 0 {
			return errno
		}
		_, err = wire.DecodeToolReply(frame, 1)
		return err
	}
	want(t, "through the bind mount", status.CodeOf(purge(bound)), status.ReadOnly)
	wantNames(t, filepath.Join(mnt, ".trash"), "f")
	must(t, purge(mnt))
	wantNames(t, filepath.Join(mnt, ".trash"))
}

// work runs a restore or purge, and checks that the error text of its items is problem, or empty for none.
func work(t *testing.T, do func(context.Context, wire.TrashWorkArgs, func(*wire.TrashWorkReply)) error, args wire.TrashWorkArgs, problem string) {
	t.Helper()
	got := ""
	must(t, do(t.Context(), args, func(r *wire.TrashWorkReply) {
		for _, item := range r.Items {
			got += item.Error
		}
	}))
	want(t, fmt.Sprintf("problems of %+v", args), got, problem)
}

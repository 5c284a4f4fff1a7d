package posix_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// TestTrash: removed files appear in .trash of every mount, and can be restored.
func TestTrash(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 2, Trash: time.Hour})
	a, b := c.Mount(t), c.Mount(t)
	for name, test := range map[string]func(*testing.T, pair){
		"Tree":      testTrashTree,
		"Unwritten": testTrashUnwritten,
		"Open":      testTrashOpen,
		"Frozen":    testTrashFrozen,
		"Versions":  testTrashVersions,
		"Journal":   testTrashJournal,
		"Link":      testTrashLink,
		"Large":     testTrashLarge,
	} {
		t.Run(name, func(t *testing.T) {
			p := pair{filepath.Join(a, name), filepath.Join(b, name)}
			must(t, os.Mkdir(p.a, 0o777))
			finishes(t, func() { test(t, p) })
		})
	}
	t.Run("NotHidden", func(t *testing.T) {
		dir := filepath.Join(a, "NotHidden")
		must(t, os.Mkdir(dir, 0o755))
		if err := unix.Rename(dir, filepath.Join(a, ".trash")); !errors.Is(err, syscall.EROFS) {
			t.Errorf("a rename over the trash: %v", err)
		}
	})
	t.Run("Part", func(t *testing.T) {
		must(t, os.MkdirAll(filepath.Join(a, "Part/in"), 0o755))
		write(t, filepath.Join(a, "Part/in/f"), "x")
		write(t, filepath.Join(a, "Part/g"), "y")
		in := c.MountWith(t, rig.MountOptions{Path: "/Part/in"}).Dir
		wantNames(t, filepath.Join(in, ".trash"))
		must(t, os.Remove(filepath.Join(a, "Part/in/f")))
		must(t, os.Remove(filepath.Join(a, "Part/g")))
		wantNames(t, filepath.Join(in, ".trash"), "f")
		wantNames(t, in)
	})
}

// wantNames compares a listing.
func wantNames(t testing.TB, dir string, want ...string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	must(t, err)
	var got []string
	for _, e := range list {
		got = append(got, e.Name())
	}
	if strings.Join(got, "|") != strings.Join(want, "|") {
		t.Errorf("%s has %q, want %q", dir, got, want)
	}
}

// trashOf is where a mount shows what was removed as path.
func trashOf(path string) string {
	return filepath.Join(filepath.Dir(filepath.Dir(path)), ".trash", filepath.Base(filepath.Dir(path)), filepath.Base(path))
}

// growTree makes a tree with every property that a restore must bring back.
func growTree(t testing.TB, top string, files int) {
	t.Helper()
	rnd := rand.New(rand.NewPCG(1, 2))
	must(t, os.Mkdir(top, 0o755))
	dirs, made := []string{top}, []string(nil)
	for i := range files {
		path := filepath.Join(dirs[rnd.IntN(len(dirs))], fmt.Sprintf("n%d", i))
		switch k := rnd.IntN(10); {
		case k == 0:
			must(t, os.Mkdir(path, 0o755))
			dirs = append(dirs, path)
		case k == 1:
			must(t, os.Symlink("n0", path))
			continue
		case k == 2 && len(made) > 0:
			must(t, os.Link(made[rnd.IntN(len(made))], path))
			continue
		case k == 3:
			must(t, unix.Mkfifo(path, 0o600))
		default:
			write(t, path, strings.Repeat(fmt.Sprint(i), rnd.IntN(3000)))
			made = append(made, path)
		}
		must(t, os.Chown(path, i, i+1))
		must(t, os.Chmod(path, fs.FileMode(rnd.IntN(0o1000))|0o400))
		if rnd.IntN(3) == 0 && path != "" {
			if err := unix.Lsetxattr(path, "trusted.n", []byte(path), 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, dir := range dirs { // creating their entries has changed the directories' times
		at := time.Unix(int64(1e9+i), 123)
		must(t, os.Chtimes(dir, at, at))
	}
}

// survey describes a tree by all properties that a restore must bring back.
func survey(t testing.TB, top string) string {
	t.Helper()
	var b strings.Builder
	first := map[uint64]string{}
	must(t, filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(top, path)
		var st unix.Stat_t
		if err := unix.Lstat(path, &st); err != nil {
			return err
		}
		if first[st.Ino] == "" {
			first[st.Ino] = rel
		}
		value := make([]byte, 1000)
		n, _ := unix.Lgetxattr(path, "trusted.n", value)
		fmt.Fprintf(&b, "%s = %s %o %d:%d links=%d %d.%09d %q", rel, first[st.Ino], st.Mode, st.Uid, st.Gid, st.Nlink, st.Mtim.Sec, st.Mtim.Nsec, value[:max(n, 0)])
		switch {
		case d.Type().IsRegular():
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&b, " %d %x", len(text), sha256.Sum256(text))
		case d.Type() == fs.ModeSymlink:
			to, _ := os.Readlink(path)
			fmt.Fprintf(&b, " -> %s", to)
		}
		b.WriteByte('\n')
		return nil
	}))
	return b.String()
}

// wantTree compares a tree with what survey said.
func wantTree(t testing.TB, top, want string) {
	t.Helper()
	got := survey(t, top)
	if got == want {
		return
	}
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			t.Fatalf("%s: line %d of %d is\n%s\nand was, of %d,\n%s", top, i, len(g), g[i], len(w), w[i])
		}
	}
	t.Fatalf("%s has %d lines, and had %d", top, len(g), len(w))
}

func testTrashTree(t *testing.T, p pair) {
	a, b := p.at("tree")
	growTree(t, a, 300)
	was := survey(t, b)
	must(t, os.RemoveAll(a))
	exists(t, b, false)
	must(t, os.Rename(trashOf(b), b))
	wantTree(t, a, was)
	wantTree(t, b, was)
	wantNames(t, filepath.Dir(trashOf(a)))
}

// testTrashUnwritten removes files that no chunkserver has seen yet.
func testTrashUnwritten(t *testing.T, p pair) {
	for i, size := range []int{1, 5000, 3 << 20} {
		a, b := p.at(fmt.Sprint(i))
		text := strings.Repeat("z", size)
		write(t, a, text)
		must(t, os.Remove(a))
		rig.Eventually(t, "the trash has all of it", func() bool {
			got, err := os.ReadFile(trashOf(b))
			return err == nil && string(got) == text
		})
	}
}

// testTrashOpen: a file that is removed while open has no links, can still be written, and is complete in the trash.
func testTrashOpen(t *testing.T, p pair) {
	a, b := p.at("f")
	write(t, a, "old ")
	f := open(t, a, os.O_RDWR|os.O_APPEND)
	must(t, os.Remove(b))
	st, err := f.Stat()
	must(t, err)
	want(t, "links", st.Sys().(*syscall.Stat_t).Nlink, 0)
	_, err = f.WriteString("new")
	must(t, err)
	must(t, f.Close())
	rig.Eventually(t, "the trash has all of it", func() bool {
		got, err := os.ReadFile(trashOf(b))
		return err == nil && string(got) == "old new"
	})
	must(t, os.Rename(trashOf(b), b))
	wantText(t, a, "old new")
	write(t, a, "again")
	wantText(t, b, "again")
}

// testTrashFrozen: in the trash nothing can be made or changed, but all can be purged.
func testTrashFrozen(t *testing.T, p pair) {
	a, b := p.at("d")
	must(t, os.Mkdir(a, 0o755))
	write(t, filepath.Join(a, "f"), "x")
	must(t, os.RemoveAll(a))
	for _, at := range []string{trashOf(a), trashOf(b)} {
		f := filepath.Join(at, "f")
		for what, err := range map[string]error{
			"mkdir": os.Mkdir(filepath.Join(at, "new"), 0o755), "write": os.WriteFile(f, nil, 0o644), "chmod": os.Chmod(f, 0o777),
			"create": os.WriteFile(filepath.Join(at, "g"), nil, 0o644), "truncate": os.Truncate(f, 0), "rename": os.Rename(f, f+"2"),
		} {
			if !errors.Is(err, syscall.EROFS) {
				t.Errorf("%s in %s: %v", what, at, err)
			}
		}
		wantText(t, f, "x")
		reader := open(t, f, os.O_RDONLY)
		wantErrno(t, "fchmod", reader.Chmod(0o777), unix.EROFS)
		wantErrno(t, "write beside a reader", os.WriteFile(f, nil, 0o644), unix.EROFS)
		// While mount a has the file open, it has no links, which gives ENOENT.
		if err := os.Link(f, a); !errors.Is(err, unix.EXDEV) && !errors.Is(err, unix.ENOENT) {
			t.Errorf("link: %v", err)
		}
		must(t, reader.Close())
		byPath := open(t, f, unix.O_PATH)
		wantText(t, fmt.Sprint("/proc/self/fd/", byPath.Fd()), "x")
		wantErrno(t, "chmod by O_PATH", os.Chmod(fmt.Sprint("/proc/self/fd/", byPath.Fd()), 0o777), unix.EROFS)
	}
	must(t, os.RemoveAll(trashOf(b)))
	exists(t, trashOf(a), false)
}

// testTrashVersions: of several removed files with one name, the last one has that name in the trash.
func testTrashVersions(t *testing.T, p pair) {
	a, b := p.at("f.txt")
	for _, text := range []string{"1", "2", "3"} {
		write(t, a+"~", text)
		must(t, os.Rename(a+"~", a))
	}
	wantText(t, trashOf(b), "2")
	list, err := os.ReadDir(filepath.Dir(trashOf(b)))
	must(t, err)
	want(t, "versions", len(list), 2)
}

// testTrashJournal: a process commits as SQLite does, and removes the directory in the same moment. The directory is
// restored without the journal, which would roll the commit back.
func testTrashJournal(t *testing.T, p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	a, b := p.at("app")
	must(t, os.Mkdir(a, 0o755))
	write(t, filepath.Join(a, "old"), "x")
	must(t, exec.Command("rm", filepath.Join(a, "old")).Run())
	db := open(t, filepath.Join(a, "db"), os.O_RDWR|os.O_CREATE)
	for range 2 {
		write(t, filepath.Join(a, "db-journal"), "before")
		must(t, unix.FcntlFlock(db.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
		must(t, os.Remove(filepath.Join(a, "db-journal")))
		must(t, unix.FcntlFlock(db.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}))
	}
	must(t, db.Close())
	must(t, os.RemoveAll(a))
	must(t, os.Rename(trashOf(b), b))
	wantNames(t, a, "db")
	wantNames(t, b, "db")
	wantText(t, filepath.Join(trashOf(a), "db-journal"), "before")
}

// testTrashLink: a removed hard link of a file that still exists shows the contents at its removal, or an error; never
// later writes.
func testTrashLink(t *testing.T, p pair) {
	file, _ := p.at("file")
	write(t, file, "old")
	for _, name := range []string{"read", "unread"} {
		a, _ := p.at(name)
		must(t, os.Link(file, a))
		must(t, os.Remove(a))
	}
	a, b := p.at("read")
	wantText(t, trashOf(a), "old")
	wantText(t, trashOf(b), "old")
	if err := os.WriteFile(trashOf(b), nil, 0); !errors.Is(err, syscall.EROFS) {
		t.Errorf("writing through the trash: %v", err)
	}
	_, err := open(t, file, os.O_WRONLY).WriteAt([]byte("new"), 0)
	must(t, err)
	wantText(t, trashOf(a), "old")
	a, b = p.at("unread")
	if text, err := os.ReadFile(trashOf(b)); err == nil {
		t.Errorf("the trash shows %q", text)
	}
	must(t, os.Rename(trashOf(b), b))
	wantText(t, b, "new")
	wantText(t, a, "new")
}

// testTrashLarge: no mount sees a directory while a restore is still filling it.
func testTrashLarge(t *testing.T, p pair) {
	const files = 3000
	a, b := p.at("d")
	must(t, os.Mkdir(a, 0o755))
	for i := range files {
		must(t, unix.Mknod(filepath.Join(a, fmt.Sprint(i)), unix.S_IFREG|0o644, 0))
	}
	must(t, os.RemoveAll(a))
	must(t, os.Rename(trashOf(a), a))
	for _, dir := range []string{a, b} {
		list, err := os.ReadDir(dir)
		must(t, err)
		want(t, "names in "+dir, len(list), files)
	}
}

// TestTrashAfterCrashes kills the mount and the master while a tree is removed.
func TestTrashAfterCrashes(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 2, Trash: time.Hour})
	m := c.MountWith(t, rig.MountOptions{})
	other := c.Mount(t)
	top := filepath.Join(m.Dir, "dir", "tree")
	must(t, os.Mkdir(filepath.Dir(top), 0o755))
	growTree(t, top, 400)
	was := survey(t, filepath.Join(other, "dir", "tree"))
	var all []string
	must(t, filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
		all = append(all, path)
		return err
	}))
	slices.Reverse(all)
	for i, path := range all {
		must(t, os.Remove(path))
		switch i {
		case len(all) / 4, len(all) / 2:
			m.Kill()
			m.Start()
		case len(all) / 3, len(all) * 2 / 3:
			c.KillMaster()
			c.StartMaster()
		}
	}
	gone := filepath.Join(other, ".trash", "dir", "tree")
	must(t, os.Rename(gone, filepath.Join(other, "dir", "tree")))
	wantTree(t, filepath.Join(other, "dir", "tree"), was)
}

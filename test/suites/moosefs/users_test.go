package moosefs

import (
	_ "embed"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

//go:embed corners.sh
var corners string

const (
	chunkSize = 64 << 20
	maxNames  = 250
)

// users change a tree at random. Many of their calls fail, which does not matter.
type users struct {
	*rand.Rand
	cluster          *cluster
	root, meta       string
	dirs, files, all []string
	held             *os.File
	snapshots        [][2]string // the source and the target directory of each
}

func newUsers(c *cluster, root string, seed uint64) *users {
	for _, class := range []string{"-C 2 -K A+B,* -A 1 -d 7 -m l cold", "-K 2 -a 1 guarded", "-K 1 scratch"} {
		c.makeClass(class)
	}
	if c.is4 {
		for _, class := range []string{"-K 1 1", "-K 2 2", "-K 3 3", "-K ~A&(B|C),*/[IP]:l -A @8+1,A -T @4+1 -t 2d -o ma -d 36h -s 1M odd"} {
			c.makeClass(class)
		}
		must(c, "mfscreatepattern", "-M", c.users, "-n", "h", "-c", "scratch", "-t", "2h", "-f", "+nodatacache")
	}
	return &users{Rand: rand.New(rand.NewPCG(seed, 0)), cluster: c, root: root, meta: c.meta}
}

func (c *cluster) makeClass(options string) {
	command := []string{"mfsscadmin", c.users, "create"}
	if c.is4 {
		command = []string{"mfscreatesclass", "-M", c.users}
	}
	must(c, append(command, strings.Fields(options)...)...)
}

func pick[T any](u *users, from ...T) (none T) {
	if len(from) == 0 {
		return none
	}
	return from[u.IntN(len(from))]
}

func (u *users) look() {
	u.dirs, u.files, u.all = nil, nil, nil
	_ = filepath.WalkDir(u.root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return nil
		case d.IsDir():
			u.dirs = append(u.dirs, path)
		case d.Type().IsRegular():
			u.files = append(u.files, path)
		}
		if path != u.root {
			u.all = append(u.all, path)
		}
		return nil
	})
}

func (u *users) run(steps int) {
	for i := range steps {
		if i%30 == 0 {
			u.look()
		}
		if len(u.all) > maxNames && i%3 == 0 {
			_ = os.RemoveAll(pick(u, u.all...))
		}
		if step := pick(u, u.makeName, u.makeName, u.makeName, u.changeName, u.changeData, u.changeData, u.changeAttr, nil, nil); step == nil {
			u.useTool()
		} else if u.IntN(4) == 0 {
			asUser(pick(u, 7, 8), step)
		} else {
			step()
		}
	}
	_ = u.held.Close()
}

// asUser runs work as the given user, on a thread that ends afterwards.
func asUser(id int, work func()) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() {
		runtime.LockOSThread()
		_, _ = unix.Setfsgid(id), unix.Setfsuid(id) // they cannot fail for root
		work()
	})
}

// writeAndDie overwrites some files on a mount that is then killed, so that their times do not change.
func (u *users) writeAndDie() {
	u.look()
	u.cluster.onDoomedMount(func(dir string) {
		for range 5 {
			if f, info := u.open(dir + strings.TrimPrefix(u.file(), u.cluster.users)); f != nil {
				b := u.bytes()
				_, _ = f.WriteAt(b[:min(int64(len(b)), info.Size())], 0)
				_ = f.Sync()
				u.cluster.Cleanup(func() { _ = f.Close() })
			}
		}
	})
}

// corners makes the corner cases that random changes would seldom reach.
func (u *users) corners(t *testing.T) {
	dir := u.root + "/corners"
	must(t, "mfsdelquota", "-a", u.root)
	must(t, "mfsdeleattr", "-f", "immutable", u.root)
	ok(t, os.Mkdir(dir, 0o777))
	cmd := exec.Command("sh")
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(corners)
	_ = cmd.Run()
}

func (u *users) name() string {
	return pick(u, u.dirs...) + "/" + pick(u, "a", "b", "c", "d", "e", "f", "g", "h", "\xff\xfe", "sp ace", "(a,b)%41", "new\nline",
		"-", "ünï", strings.Repeat("n", 255), fmt.Sprint(u.IntN(1000)), fmt.Sprint(u.IntN(1000)))
}

func (u *users) file() string { return pick(u, u.files...) }

// object returns a random file or directory, but no symbolic link, since the tools follow those.
func (u *users) object() string { return pick(u, u.file(), pick(u, u.dirs...)) }

func (u *users) mode() uint32 {
	return pick[uint32](u, 0o644, 0o755, 0o777, 0o777, 0o700, 0o2775, 0o1777, 0o4755, u.Uint32N(0o10000))
}

func (u *users) makeName() {
	switch name := u.name(); u.IntN(10) {
	case 0, 1, 2:
		_ = syscall.Mkdir(name, u.mode())
	case 3:
		_ = os.Symlink(pick(u, "nowhere", "no/\xff,(x)", strings.Repeat("t/", 1000)), name)
	case 4:
		kind := pick[uint32](u, unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR, unix.S_IFBLK)
		_ = unix.Mknod(name, kind|u.mode(), int(unix.Mkdev(4000+u.Uint32N(90), u.Uint32N(100000))))
	case 5:
		_ = os.Link(pick(u, u.all...), name)
	default:
		if fd, err := syscall.Open(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY|syscall.O_CLOEXEC, u.mode()); err == nil {
			_, _ = syscall.Write(fd, u.bytes())
			_ = syscall.Close(fd)
		}
	}
}

func (u *users) changeName() {
	trash, _ := filepath.Glob(u.meta + "/trash/*|*")
	switch u.IntN(10) {
	case 0, 1, 2:
		_ = syscall.Rename(pick(u, u.all...), u.name())
	case 3:
		how := pick[uint](u, 0, 0, unix.RENAME_EXCHANGE, unix.RENAME_NOREPLACE)
		_ = unix.Renameat2(unix.AT_FDCWD, pick(u, u.all...), unix.AT_FDCWD, pick(u, u.all...), how)
	case 4, 5:
		_ = os.Remove(pick(u, u.all...))
	case 6:
		_ = u.held.Close()
		if u.held, _ = u.open(u.file()); u.held != nil {
			_ = os.Remove(u.held.Name())
		}
	case 7:
		_ = os.Remove(pick(u, trash...))
	case 8:
		_ = os.WriteFile(pick(u, trash...), []byte(fmt.Sprintf("back/%d/%d\n", u.IntN(9), u.IntN(99))), 0)
	case 9:
		_ = syscall.Rename(pick(u, trash...), u.meta+"/trash/undel/x")
	}
}

func (u *users) bytes() []byte {
	b := make([]byte, pick(u, 0, 1, u.IntN(5000), u.IntN(5000), u.IntN(300_000), 65536))
	for i := range b {
		b[i] = byte(u.Uint32())
	}
	return b
}

// open opens path if it is still a regular file, and otherwise returns nil.
func (u *users) open(path string) (*os.File, fs.FileInfo) {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	f, _ := os.OpenFile(path, os.O_RDWR, 0)
	return f, info
}

func (u *users) changeData() {
	f, info := u.open(u.file())
	if f == nil {
		return
	}
	defer f.Close()
	place := pick(u, 0, info.Size(), u.Int64N(info.Size()+1), u.Int64N(1<<20))
	if u.IntN(40) == 0 {
		place = pick[int64](u, chunkSize-100, chunkSize, 2*chunkSize+5)
	}
	switch u.IntN(5) {
	case 0:
		_ = f.Truncate(place)
	case 1: // an overwrite that leaves size and mtime as they were
		b := u.bytes()
		_, _ = f.WriteAt(b[:min(int64(len(b)), info.Size())], 0)
		_ = f.Sync()
		_ = os.Chtimes(f.Name(), time.Time{}, info.ModTime())
	case 2:
		_, _ = f.Read(make([]byte, 10))
	default:
		_, _ = f.WriteAt(u.bytes(), place)
	}
}

func (u *users) changeAttr() {
	switch path := pick(u, u.all...); u.IntN(8) {
	case 0:
		_ = syscall.Chmod(u.object(), u.mode())
	case 1:
		_ = os.Lchown(path, pick(u, 0, 7, 7, 8, 1<<31+5), pick(u, 0, 7, 9))
	case 2:
		_ = unix.Lutimes(path, []unix.Timeval{{Sec: u.Int64N(1 << 30)}, {Sec: pick(u, u.Int64N(1<<31), 1<<31+5)}})
	case 3, 4:
		value := u.bytes()
		_ = unix.Lsetxattr(path, pick(u, "user.a", "user.\xff,", "trusted.t", "security.s"), value[:min(len(value), 300)], 0)
	case 5:
		_ = unix.Lremovexattr(path, pick(u, "user.a", "trusted.t"))
	default:
		u.tool("setfacl", pick(u, "-m u:7:rw,g:9:r", "-m u:8:rx,u:7:-", "-m m::r", "-d -m u:7:rwx", "-d -m o::-", "-d -m m::rx", "-b", "-k"), u.object())
	}
}

func (u *users) useTool() {
	deep := pick(u, "", "", "-r ")
	switch u.IntN(20) {
	case 0:
		if u.cluster.is4 {
			u.tool("mfssetsclass", deep+pick(u, "1", "2", "3CP", "EC4+1", "odd"), u.object())
		} else {
			u.tool("mfssetgoal", deep+pick(u, "1", "2", "3", "2+", "2-"), u.object())
		}
	case 1:
		u.tool("mfssetsclass", deep+pick(u, "cold", "guarded", "scratch"), u.object())
	case 2:
		u.tool("mfsxchgsclass", "-r "+pick(u, "cold 2", "2 scratch"), u.object())
	case 3:
		u.tool("mfssettrashtime", deep+pick(u, "0", "0", "7300", "90000+", "3600-"), u.object())
	case 4:
		u.tool("mfsseteattr", deep+"-f "+pick(u, "noowner", "noattrcache", "noentrycache", "nodatacache", "snapshot"), u.object())
	case 5:
		u.tool(pick(u, "mfsseteattr", "mfsdeleattr"), "-f "+pick(u, "undeletable", "appendonly", "immutable"), u.object())
	case 6:
		u.tool("mfsdeleattr", "-r -f undeletable -f appendonly -f immutable -f "+pick(u, "noowner", "snapshot"), u.object())
	case 7:
		u.tool("mfssetquota", pick(u, "-i 100000 -I 200000", "-l 1T -S 3T", "-L 5T -s 2T -r 7T -R 9T -p 1000"), pick(u, u.dirs...))
		// These quotas are small enough to refuse some calls.
		u.tool("mfssetquota", pick(u, "-I 12", "-L 65M", "-S 2M"), pick(u, u.dirs[1:]...))
	case 8:
		u.tool(pick(u, "mfsdelquota -a", "mfsdelquota -i", "mfssetarchive", "mfsclrarchive"), "", u.object())
	case 9:
		if to, from := u.name(), u.file(); u.IntN(4) == 0 {
			if _, err := os.Lstat(to); err != nil {
				u.tool("mfsappendchunks", pick(u, "", "-s 0:1", "-s 1:"), to, from, from)
			}
		}
	default:
		u.snapshot()
	}
}

// snapshot makes a MooseFS snapshot, or often overwrites or removes an earlier one.
func (u *users) snapshot() {
	earlier := pick(u, u.snapshots[max(0, len(u.snapshots)-6):]...)
	switch u.IntN(5) {
	case 0:
		u.tool("mfsrmsnapshot", pick(u, "", "-f"), earlier[1]+"/"+filepath.Base(earlier[0]))
	case 1, 2:
		u.tool("mfsmakesnapshot", pick(u, "-o", "-o", "-o -c", "-o -p"), earlier[0], earlier[1])
	default:
		from, into := pick(u, pick(u, u.dirs...), pick(u, u.dirs...), pick(u, u.all...)), pick(u, u.dirs...)
		u.snapshots = append(u.snapshots, [2]string{from, into})
		u.tool("mfsmakesnapshot", pick(u, "", "", "-p", "-c", "-o"), from, into)
	}
}

// tool runs a MooseFS tool, at random as root or as another user, and under either export.
func (u *users) tool(name, options string, paths ...string) {
	args := append(strings.Fields(name+" "+options), paths...)
	if u.IntN(3) == 0 {
		for i := range args {
			args[i] = strings.Replace(args[i], u.cluster.users, u.cluster.plain, 1)
		}
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = u.root
	if u.IntN(4) == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 7, Gid: 9, Groups: []uint32{7}}}
	}
	_ = cmd.Run()
}

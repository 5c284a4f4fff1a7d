package fuse

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A bind mount, as containers get it, may be read-only and may show only a subdirectory; a chroot shows one, too. The
// kernel holds ordinary calls to that, but passes every ioctl on, and does not say through which mount it came. /proc
// does, where the mount may read it. Otherwise a tool has to prove that its route is writable: see wire.ToolRouteXattr.

// confinement is what a tool's process sees of the mount. The zero value is all of it.
type confinement struct {
	root inode.Ino
	// assumed: the root could not be found out, and is the open inode. Ordinary calls reach what is below that for sure.
	assumed bool
	needs   wire.Features // of the master that is to hold the question to root
}

// confine finds out what the process sees of the mount, and refuses what it cannot be held to.
func (q *toolQuestion) confine(row toolRow) error {
	if row.reach == inodeOnly {
		return nil
	}
	q.ctx.Waits()
	changes := !row.reads
	via, err := q.f.routeOf(q.who.Pid, q.ino)
	switch q.via = via; {
	case err != nil:
		return err
	case changes && via.readOnly():
		return status.ReadOnly
	case via.chroot != 0:
		q.sees.root = via.chroot
	case via.listed && via.mount.root == "/":
	case via.listed:
		q.sees.root = q.resolve(via.mount.root)
		q.sees.assumed = q.sees.root == 0
	default:
		q.sees.assumed = !q.privileged()
	}
	if changes && !via.listed && (q.who.Pid == 0 || !q.privileged()) && !q.f.proofs.use(q.ino, q.now.ID) {
		return status.Errorf(status.ReadOnly, "%s: use a varve command of the mount's version", wire.ToolRouteUnknown)
	}
	if q.sees.root == q.f.client.Root() {
		q.sees.root = 0
	}
	if q.sees.assumed || q.sees.root != 0 && !q.isBelow(q.sees.root) {
		q.sees = confinement{root: q.ino, assumed: true}
	}
	if q.sees.root != 0 && q.sees.root != q.f.client.Root() && row.reach == wholeMount {
		q.sees.needs = wire.BindRoots
	}
	return nil
}

// privileged says whether the process could mount the whole file system itself. The capabilities of a process
// outside the mount's PID namespace are unknown.
func (q *toolQuestion) privileged() bool {
	if q.who.Uid == 0 {
		return q.who.Pid != 0 && droppedBy(&q.who)&(1<<unix.CAP_SYS_ADMIN) == 0
	}
	return int(q.who.Uid) == os.Geteuid()
}

// resolve finds the root of a bind mount by the path that the kernel has for it; 0: it was removed, or renamed by
// another mount.
func (q *toolQuestion) resolve(path string) inode.Ino {
	if strings.HasSuffix(path, "//deleted") {
		return 0
	}
	ino := q.f.client.Root()
	for name := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		n, err := q.f.client.Lookup(q.ctx, ino, name)
		if err != nil {
			return 0
		}
		ino = n.Attr.Ino
	}
	return ino
}

// isBelow says whether the open inode is root or has a name below it. It has none if it was moved out, was opened before a
// chroot, or if the kernel's path of the bind mount is outdated and leads to another directory now.
func (q *toolQuestion) isBelow(root inode.Ino) bool {
	if root == q.ino {
		return true
	}
	args, err := json.Marshal(wire.PathsArgs{Ino: uint64(q.ino), Below: uint64(root)})
	if err == nil {
		_, err = q.f.client.Ask(q.ctx, q.ino, wire.AskPaths, args)
	}
	return err == nil
}

// proofLife is how long a proof of a writable route is good.
const proofLife = 10 * time.Second

// proofs are the latest of these. Each is good for one question.
type proofs struct {
	mu   sync.Mutex
	ring [256]proof
	next uint8
}

type proof struct {
	ino  inode.Ino
	tool uint64
	at   time.Time
}

func (p *proofs) add(ino inode.Ino, tool uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ring[p.next] = proof{ino, tool, time.Now()}
	p.next++
}

func (p *proofs) use(ino inode.Ino, tool uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, have := range &p.ring {
		if have.ino == ino && have.tool == tool && time.Since(have.at) < proofLife {
			p.ring[i] = proof{}
			return true
		}
	}
	return false
}

// route is how an ioctl has come.
type route struct {
	listed bool // /proc shows the descriptor and its mount
	mount  mountInfo
	chroot inode.Ino // the thread's root directory, if it is on the same mount

	link    string // the descriptor in /proc
	mountID string
	viewer  string // the directory in /proc whose table has what is mounted on that mount; "": none
}

func (r *route) readOnly() bool { return slices.Contains(strings.Split(r.mount.flags, ","), "ro") }

// routeOf looks at a thread that waits in ioctl(2) on an inode.
func (f *fileSystem) routeOf(thread uint32, ino inode.Ino) (r route, err error) {
	minor := f.store.Mount.Connection
	nr, args, ok := proc.ParseCall(proc.SyscallOf(thread))
	if !ok || nr != unix.SYS_IOCTL {
		return r, nil
	}
	r.link = fmt.Sprintf("/proc/%d/fd/%d", thread, uint32(args[0]))
	open, err := targetOf(r.link, minor)
	if os.IsPermission(err) {
		return r, nil
	}
	if err != nil || !f.numbering.MayShow(ino, open.number) || minor != 0 && open.device != unix.Mkdev(0, minor) {
		return r, status.Errorf(status.Stale, "the descriptor was closed or replaced during the question")
	}
	r.mountID = open.mount
	if root, err := targetOf(fmt.Sprintf("/proc/%d/root", thread), minor); err == nil && root.mount == open.mount {
		r.viewer = fmt.Sprint("/proc/", thread)
		r.chroot = inode.Ino(root.number) // this directory or no inode, for which confine assumes a root
		if root.node != 0 {
			r.chroot = f.nodes.Ino(root.node)
		}
	}
	// The thread's table lacks the mounts above its root directory.
	for _, process := range []string{fmt.Sprint(thread), "self"} {
		table, _ := os.ReadFile("/proc/" + process + "/mountinfo")
		for line := range strings.Lines(string(table)) {
			if strings.HasPrefix(line, open.mount+" ") {
				r.mount, r.listed = parseMountInfo(line)
				r.viewer = "/proc/" + process
				return r, nil
			}
		}
	}
	return r, nil
}

// covered lists the names below the open directory on which the thread finds other mounts, by their relative paths.
func (r *route) covered() (paths []string, known bool) {
	if r.viewer == "" {
		return nil, false
	}
	// Links give paths from our root, and a table from that of its process.
	root, err1 := os.Readlink(r.viewer + "/root")
	open, err2 := os.Readlink(r.link)
	table, err3 := os.ReadFile(r.viewer + "/mountinfo")
	dir, inRoot := strings.CutPrefix(withSlash(open), withSlash(root))
	if dir = "/" + dir; cmp.Or(err1, err2, err3) != nil || !inRoot || !strings.HasPrefix(dir, withSlash(r.mount.point)) {
		return nil, false
	}
	for line := range strings.Lines(string(table)) {
		if _, rest, _ := strings.Cut(line, " "); !strings.HasPrefix(rest, r.mountID+" ") { // the ID of its parent
			continue
		}
		m, ok := parseMountInfo(line)
		if !ok {
			return nil, false
		}
		if path, ok := strings.CutPrefix(m.point, dir); ok && path != "" {
			paths = append(paths, path)
		}
	}
	return paths, true
}

func withSlash(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }

// linkTarget is what a link of /proc/PID leads to.
type linkTarget struct {
	mount  string // its ID
	device uint64
	number uint64 // st_ino
	node   uint64 // 0: not known, or not on the device with the given minor number
}

// targetOf follows such a link, without a request to the file system behind it.
func targetOf(link string, minor uint32) (linkTarget, error) {
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return linkTarget{}, err
	}
	defer func() { _ = unix.Close(fd) }()
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &st); err != nil {
		return linkTarget{}, err
	}
	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	_, id, _ := strings.Cut(string(info), "\nmnt_id:\t")
	id, _, _ = strings.Cut(id, "\n")
	to := linkTarget{mount: id, device: unix.Mkdev(st.Dev_major, st.Dev_minor), number: st.Ino}
	if st.Dev_major == 0 && st.Dev_minor == minor {
		to.node = nodeOf(fd)
	}
	return to, err
}

// nodeOf takes the node ID from the file handle, which FUSE makes without a request: the high half, then the low one.
func nodeOf(fd int) uint64 {
	handle, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH)
	if err != nil || handle.Size() < 8 {
		return 0
	}
	return uint64(binary.NativeEndian.Uint32(handle.Bytes()))<<32 | uint64(binary.NativeEndian.Uint32(handle.Bytes()[4:]))
}

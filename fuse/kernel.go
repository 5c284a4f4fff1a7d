package fuse

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// feature is something that not every kernel can do. The kernel says at INIT what it can;
// distributions have features in older kernels than the ones named here.
type feature struct {
	flag  uint64 // of INIT
	since string // version of Linux
	must  string // why nothing is mounted without it; "": something is
	lack  string // what is different without it
}

// features are those that matter to users. One more cannot be asked for: see probeAbsent.
var features = []feature{
	{flag: gofuse.CAP_EXPLICIT_INVAL_DATA, since: "5.2", must: "leaves it to the file system which cached data is valid"},
	{flag: gofuse.CAP_POSIX_ACL, since: "4.9", must: "enforces access control lists"},
	{flag: gofuse.CAP_HANDLE_KILLPRIV_V2, since: "5.11", lack: "each write(2) costs one more request"},
	// An older kernel drops the whole tree below a name, with working directories and mounts in
	// it, where it should only look the name up again. So its names are waited out.
	{flag: gofuse.CAP_HAS_EXPIRE_ONLY, since: "6.5", lack: "the kernel caches names only briefly"},
	{flag: gofuse.CAP_DIRECT_IO_ALLOW_MMAP, since: "6.6", lack: "appends to a file that is open for reading go through the page cache"},
}

// suits says what a kernel that announces these flags lacks; the error, that it is too old.
func suits(flags uint64) (lacks []string, err error) {
	for _, f := range features {
		switch {
		case flags&f.flag != 0:
		case f.must != "":
			return nil, fmt.Errorf("this kernel (Linux %s) is too old: Varve needs Linux %s or newer, which %s", release(), f.since, f.must)
		default:
			lacks = append(lacks, fmt.Sprintf("%s (before Linux %s)", f.lack, f.since))
		}
	}
	return lacks, nil
}

// Negotiate is transport.Handler's.
func (f *fileSystem) Negotiate(init []byte) error {
	flags := announced(init)
	lacks, err := suits(flags)
	if err != nil {
		return err
	}
	if len(lacks) > 0 {
		f.log.Info("the mount is slower than with a newer kernel", "linux", release(), "why", strings.Join(lacks, "; "))
	}
	f.killsIDs = flags&gofuse.CAP_HANDLE_KILLPRIV_V2 == 0
	f.mapsDirect = flags&gofuse.CAP_DIRECT_IO_ALLOW_MMAP != 0
	timed := flags&gofuse.CAP_HAS_EXPIRE_ONLY == 0
	if f.dirs.Timed.Store(timed); timed || !proc.SeesCallers() {
		f.dirs.Shorten(!timed && f.store.Mount.Root.Load() != 0)
	}
	return nil
}

// announced reads the flags of an INIT. Kernels before 5.17 have no second half of them.
func announced(init []byte) uint64 {
	in := abi.As[gofuse.InitIn](init)
	return in.Flags64()
}

// release is the kernel's version.
func release() string {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return "?"
	}
	return unix.ByteSliceToString(u.Release[:])
}

// absentProbe is a name that does not exist while probeAbsent runs.
const absentProbe = ".varve-absent"

// probeAbsent finds out whether the kernel, when it is told that a name has changed, forgets
// that there was none. Linux 6.19 and some after it do not, and announce nothing: a file made
// elsewhere would be missing here until the TTL is over. They say that they do not know
// the name. Unless the kernel passes, it gets no absent names to keep.
func (s *Server) probeAbsent() {
	d := s.fs.notify.Dirs
	s.fs.probing.Store(true)
	n := notify.NewNotice(func(*notify.Sender) {
		defer s.fs.probing.Store(false)
		for range 3 { // the kernel may drop a name at any time, for want of memory
			var st unix.Stat_t
			if err := unix.Lstat(filepath.Join(s.dir, absentProbe), &st); !errors.Is(err, unix.ENOENT) {
				return
			}
			if s.channel.Tell(notify.EncodeEntry(gofuse.FUSE_ROOT_ID, absentProbe, notify.ExpireOnly)) == nil {
				d.Absent.Store(true)
				s.fs.store.Mount.Absent = true
				return
			}
		}
		s.log.Info("this kernel does not forget that a name was absent: it caches no absent names", "linux", release())
	})
	timeout.Within(cache.Patience, n.Done) // the root's attributes may have to come from a master
}

// probeRaise tries notify.WithSize, which no kernel promises to obey, on the empty pollFile.
func (s *Server) probeRaise(file self.File) {
	err := notify.WithSize(^uint64(0), 1, func(b []byte) { _ = s.channel.Tell(b) })
	if a, _ := file.Cached(); err != nil || a.Size != 1 {
		s.fs.inodes.NoRaise.Store(true)
		s.log.Warn("this kernel takes no size from a notification: files that other mounts append to are slower to follow",
			"linux", release())
	}
}

// isProbe says whether a name is looked up for probeAbsent.
func (f *fileSystem) isProbe(name string) bool { return name == absentProbe && f.probing.Load() }

// lookupDot answers a LOOKUP of "." or "..", with which the kernel asks for an inode, or for the
// directory of one, of which it knows nothing but the number: somebody has a handle from before
// a remount, an NFS server for example. Numbers are never used again.
func (f *fileSystem) lookupDot(ctx *transport.Request, h *gofuse.InHeader, ino inode.Ino, name string, out *gofuse.EntryOut) gofuse.Status {
	if name == ".." && ino != f.nodes.Root() {
		dir, err := f.client.OpenDir(ctx, ino)
		if err != nil {
			return abi.StatusOfInode(err)
		}
		defer dir.Close()
		if ino.IsSnapDir() {
			f.climbers.Add(h.Pid, dir.Parent())
		}
		ino = f.nodes.Parent(h.NodeId, dir.Parent())
	}
	if ino == inode.Root && f.nodes.Root() != inode.Root {
		return gofuse.Status(unix.ESTALE) // above what is mounted
	}
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	if n.Attr.Flags&inode.Trashed != 0 || n.Attr.Nlink == 0 || state.InTrash(h.NodeId) {
		return errStale // see byhandle.go
	}
	if n.Attr.Kind == inode.Dir {
		f.aliases.Answered(ino, state.EntryName{})
	}
	f.fillEntry(out, h, &n, false)
	return gofuse.OK
}

package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"golang.org/x/sys/unix"
)

// With these errors Read says that only this file is concerned.
var (
	ErrGone       = refresh.ErrGone
	ErrReplaced   = errors.New("the chunk was replaced or cut")
	ErrUnreadable = errors.New("MooseFS cannot read it")
)

const (
	sessionMapAll = 0x10
	maxIdle       = 64
)

// Mount is a directory on a mount of MooseFS.
type Mount struct {
	root   string // the mount point
	path   string
	master string
	dir    *os.File
	device uint64
	idle   chan net.Conn
	waits  bool

	subfolder bool         // the mount point is not the top of MooseFS
	rootIno   metadata.Ino // then its number, once Top has found it
	major     int          // of the master's version
}

// OpenMount refuses a mount through which root cannot read all files as they are.
func OpenMount(dir string) (m *Mount, err error) {
	abs, err := filepath.Abs(dir)
	if err == nil {
		abs, err = filepath.EvalSymlinks(abs)
	}
	var st, up unix.Stat_t
	if err == nil {
		err = unix.Stat(abs, &st)
	}
	if err != nil {
		return nil, fmt.Errorf("--from %s: %w; name a directory on a mount of MooseFS", dir, err)
	}
	m = &Mount{root: abs, device: st.Dev, idle: make(chan net.Conn, maxIdle)}
	for m.root != "/" && unix.Stat(filepath.Dir(m.root), &up) == nil && up.Dev == st.Dev {
		m.root = filepath.Dir(m.root)
	}
	if err = m.readParams(strings.TrimPrefix(abs, m.root)); err == nil {
		m.dir, err = os.OpenFile(abs, unix.O_PATH|unix.O_DIRECTORY, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("--from %s: %w", dir, err)
	}
	return m, nil
}

func (m *Mount) readParams(below string) error {
	text, err := os.ReadFile(filepath.Join(m.root, ".params"))
	if errors.Is(err, os.ErrPermission) {
		return errors.New("only root can read all files; run the command as root")
	}
	params := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		params[key] = value
	}
	flags, err := strconv.ParseUint(params["master_sesflags"], 10, 8)
	switch {
	case err != nil && m.has(".lizardfs_tweaks"):
		return errors.New("it is on a mount of LizardFS; " + otherVersions)
	case err != nil && m.has(".saunafs_tweaks"):
		return errors.New("it is on a mount of SaunaFS; " + otherVersions)
	case err != nil && m.has(".masterinfo"):
		return errors.New("its mfsmount is too old to show the rules of its export; " + otherVersions)
	case err != nil:
		return errors.New("it is not on a mount of MooseFS; mount that with mfsmount, and use no bind mount")
	case flags&sessionMapAll != 0 || !strings.HasPrefix(params["master_maproot"], "0:"):
		return errors.New("its export maps users to others, so it may not show all files as they are; give this host a line with " +
			"maproot=0 and without mapall in mfsexports.cfg, and mount again")
	}
	m.master, m.path = net.JoinHostPort(params["mfsmaster"], params["mfsport"]), filepath.Join("/", params["mfssubfolder"], below)
	m.waits, m.subfolder = params["mfserroronlostchunk"] == "(not defined)", filepath.Join("/", params["mfssubfolder"]) != "/"
	m.major = 3
	if version := params["moosefs_master_version"]; version != "" && !strings.HasPrefix(version, "3.") { // none before mfsmount 3.0.114
		m.major = 4
	}
	return nil
}

func (m *Mount) has(name string) bool {
	_, err := os.Lstat(filepath.Join(m.root, name))
	return err == nil
}

// Top returns the number of the directory, and must precede questions about it. A mount calls its own top 1, so the
// tree must have its session or its path.
func (m *Mount) Top(t *metadata.Tree) (metadata.Ino, error) {
	ino, _, err := m.Stat(nil)
	if err != nil {
		return 0, fmt.Errorf("reading from %s: %w; see to that mount, and run the command again", m.root, err)
	}
	if ino != metadata.Root || !m.subfolder {
		return ino, nil
	}
	session, err := m.Session()
	m.rootIno = cmp.Or(t.Sessions[session].Root, t.Resolve(m.path))
	return m.rootIno, err
}

// Session is that of the mount.
func (m *Mount) Session() (uint32, error) {
	_, session, err := m.masterInfo()
	return session, err
}

// Hides reports whether the mount shows a file of its own in place of a name in the directory.
func (m *Mount) Hides(name string) bool {
	if !slices.Contains([]string{".masterinfo", ".mooseart", ".ophistory", ".oplog", ".params", ".random", ".stats"}, name) {
		return false
	}
	ino, _, _ := m.Stat(nil)
	return ino == metadata.Root
}

// Close ends the use of the mount.
func (m *Mount) Close() {
	_ = m.dir.Close()
	for len(m.idle) > 0 {
		_ = (<-m.idle).Close()
	}
}

// Path is that of the directory in MooseFS.
func (m *Mount) Path() string { return m.path }

// WaitsForLostChunks reports whether the mount tries for minutes before it gives a chunk up.
func (m *Mount) WaitsForLostChunks() bool { return m.waits }

// open follows no symbolic link, since users may put one in place of a directory. Paths may have any length.
func (m *Mount) open(path []string, flags int) (fd int, st unix.Stat_t, err error) {
	fd, err = unix.FcntlInt(m.dir.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	for i := 0; i < len(path) && err == nil; i++ {
		dir, how := fd, unix.O_PATH|unix.O_DIRECTORY
		if i == len(path)-1 {
			how = flags
		}
		for err = unix.EINTR; errors.Is(err, unix.EINTR); {
			fd, err = unix.Openat(dir, path[i], how|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		}
		_ = unix.Close(dir)
	}
	if err != nil {
		return -1, st, err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Fstat(fd, &st)
	}
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, st, err
}

// Stat returns the number and the ctime of what a path names now. The number of a mount point is always 1.
func (m *Mount) Stat(path []string) (ino metadata.Ino, ctime uint32, err error) {
	fd, st, err := m.open(path, unix.O_PATH)
	if err != nil {
		return 0, 0, err
	}
	_ = unix.Close(fd)
	return metadata.Ino(st.Ino), uint32(st.Ctim.Sec), nil
}

// Chunk is one of a file, as the metadata has it.
type Chunk struct {
	Path   []string
	Ino    metadata.Ino
	ID     metadata.ChunkID
	Index  uint32
	Length uint32

	Unchecked bool // any chunk at that place will do, which spares the master a question
}

// Read passes the bytes of a chunk on in pieces of zip.Buffer. Without an error they are those of the chunk's ID,
// unless it is Unchecked, though a writer may have changed them in place.
func (m *Mount) Read(ctx context.Context, c *Chunk, piece func([]byte)) error {
	// The kernel's cache goes by the mtime, which can be put back.
	fd, st, err := m.open(c.Path, unix.O_RDONLY|unix.O_DIRECT|unix.O_NONBLOCK|unix.O_NOCTTY)
	if err != nil {
		return m.classify(ctx, err, true)
	}
	defer unix.Close(fd)
	if st.Dev != m.device || st.Ino != uint64(c.Ino) || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return ErrGone
	}
	for done := 0; done < int(c.Length); {
		b := zip.Buffer(min(int(c.Length)-done, delta.MaxExtent))
		n, err := unix.Pread(fd, b, int64(c.Index)*metadata.ChunkSize+int64(done))
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return m.classify(ctx, err, false)
		case n == 0:
			return ErrReplaced
		default:
			piece(b[:n])
			done += n
		}
	}
	if c.Unchecked {
		return nil
	}
	id, err := m.chunkAt(ctx, c.Ino, c.Index)
	if errors.Is(err, ErrGone) || errors.Is(err, errNoChunk) || err == nil && id != c.ID {
		return ErrReplaced
	}
	return err
}

// classify tells the trouble of one file from that of the whole mount.
func (m *Mount) classify(ctx context.Context, err error, opening bool) error {
	switch errno, _ := errors.AsType[unix.Errno](err); {
	case errno == unix.ENOENT, errno == unix.ENOTDIR, errno == unix.ELOOP, errno == unix.ESTALE, errno == unix.EBADF,
		opening && (errno == unix.ENXIO || errno == unix.EINVAL || errno == unix.EACCES || errno == unix.EPERM): // no file by now
		return ErrGone
	case errno == unix.EIO, errno == unix.ENXIO:
		if _, err := m.Version(ctx); err != nil {
			return err
		}
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return fmt.Errorf("reading from %s: %w; see to that mount, and run the command again", m.root, err)
}

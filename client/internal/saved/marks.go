package saved

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/procstatus"
)

const (
	marksPrefix = "unsynced-"
	keptPrefix  = marksPrefix + "kept-" // in place of the boot: see Keep
	marksStep   = 64 << 10              // bytes by which the file grows
	markSize    = 8
)

// Marks lists the inodes that are Dirty or Failed in a mapped file. Unlike the State it outlives all processes of a
// mount, so that the next mount on the same directory can report their losses. mu is a leaf.
type Marks struct {
	dir               string
	boot, point, name string // its name, and how far that is the same for this boot and for this mount point
	file              *os.File
	obsolete          []string // files for Publish to remove

	mu     sync.Mutex
	mapped [][]byte
	free   []*inode.Ino
}

// NewMarks begins an empty list in dir, for the mount that has a State in a memfd.
func NewMarks(dir, cluster, mountpoint string, state *os.File) (*Marks, error) {
	var st unix.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err = errors.Join(err, unix.Fstat(int(state.Fd()), &st)); err != nil {
		return nil, err
	}
	m := &Marks{dir: dir, boot: fmt.Sprintf("%s%.8s-", marksPrefix, boot)}
	m.point = fmt.Sprintf("%s%.8x-", m.boot, sha256.Sum256([]byte(cluster+"\x00"+mountpoint)))
	m.name = fmt.Sprint(m.point, st.Ino)
	if m.file, err = os.CreateTemp(dir, m.name+".*"); err != nil {
		return nil, err
	}
	if err := errors.Join(unix.Flock(int(m.file.Fd()), unix.LOCK_EX), m.grow()); err != nil {
		return nil, errors.Join(err, os.Remove(m.file.Name()), m.file.Close())
	}
	return m, nil
}

// kept is the name that Keep gives to a list of this boot, or the beginning of such names.
func (m *Marks) kept(name string) string { return keptPrefix + strings.TrimPrefix(name, m.boot) }

// Keep gives the published list a second name, under which it counts after a reboot, too. That is right when the
// process or the host is about to end in order: then the disk gets the last state of the list.
func (m *Marks) Keep() error {
	err := os.Link(filepath.Join(m.dir, m.name), filepath.Join(m.dir, m.kept(m.name)))
	if errors.Is(err, os.ErrExist) || errors.Is(err, os.ErrNotExist) { // it is kept already, or Close has removed it
		return nil
	}
	return err
}

// Earlier returns the marks of the mounts that have ended on the same directory. Those of another boot count only
// after Keep: else their pages may be of any age.
func (m *Marks) Earlier() (list []inode.Ino, _ error) {
	entries, errs := os.ReadDir(m.dir)
	for _, e := range entries {
		switch name := e.Name(); {
		case name == m.name: // the State has the marks of a predecessor
		case strings.HasPrefix(name, m.point), strings.HasPrefix(name, m.kept(m.point)):
			marks, err := readMarks(filepath.Join(m.dir, name))
			if err == nil {
				list, m.obsolete = append(list, marks...), append(m.obsolete, name)
			} else if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, os.ErrNotExist) {
				errs = errors.Join(errs, err)
			}
		case strings.HasPrefix(name, marksPrefix) && !strings.HasPrefix(name, m.boot) &&
			!strings.HasPrefix(name, keptPrefix):
			m.obsolete = append(m.obsolete, name)
		}
	}
	return list, errs
}

// readMarks fails with EWOULDBLOCK while a living process has the list.
func readMarks(path string) (list []inode.Ino, _ error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	dying := procstatus.LockedByDying(path) // first, since it may end at any moment
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil && !dying {
		return nil, err
	}
	b, err := io.ReadAll(f)
	for ; len(b) >= markSize; b = b[markSize:] {
		if ino := binary.NativeEndian.Uint64(b); ino != 0 {
			list = append(list, inode.Ino(ino))
		}
	}
	return list, err
}

// Publish replaces the list of the predecessor and those of Earlier. Their marks must have been added.
func (m *Marks) Publish() error {
	for _, name := range m.obsolete {
		_ = os.Remove(filepath.Join(m.dir, name)) // another mount may have been quicker
	}
	return os.Rename(m.file.Name(), filepath.Join(m.dir, m.name))
}

func (m *Marks) grow() error {
	// Without blocks behind it a page of the mapping would kill the process when the disk is full.
	end := int64(len(m.mapped)) * marksStep
	if _, err := m.file.WriteAt(make([]byte, marksStep), end); err != nil {
		return err
	}
	mem, err := unix.Mmap(int(m.file.Fd()), end, marksStep, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	m.mapped = append(m.mapped, mem)
	for at := marksStep - markSize; at >= 0; at -= markSize {
		m.free = append(m.free, (*inode.Ino)(unsafe.Pointer(&mem[at])))
	}
	return nil
}

// Add marks an inode, and returns the mark for Remove. It is nil if the file cannot grow, or is closed.
func (m *Marks) Add(ino inode.Ino) *inode.Ino {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.free) == 0 && m.grow() != nil {
		return nil
	}
	mark := m.free[len(m.free)-1]
	m.free, *mark = m.free[:len(m.free)-1], ino
	return mark
}

// Remove takes a mark back.
func (m *Marks) Remove(mark *inode.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mapped != nil {
		m.free, *mark = append(m.free, mark), 0
	}
}

// Close leaves the list to the next mount, unless it is empty.
func (m *Marks) Close() (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.free)*markSize == len(m.mapped)*marksStep {
		_ = os.Remove(filepath.Join(m.dir, m.kept(m.name))) // there may be none
		err = os.Remove(filepath.Join(m.dir, m.name))
	}
	for _, mem := range m.mapped {
		err = errors.Join(err, unix.Munmap(mem))
	}
	m.mapped, m.free = nil, nil
	return errors.Join(err, m.file.Close())
}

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
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/inode"
)

const (
	marksPrefix = "unsynced-"
	keptPrefix  = marksPrefix + "kept-" // in place of the boot: see Keep
	marksSize   = 32 << 20              // bytes of their memory
	markSize    = 8
)

// Marks lists the inodes that are Dirty or Failed, in shared memory and in a file that names it. Unlike the State they
// outlive all processes of a mount, so that the next mount on the same directory can report their losses. mu is a leaf.
type Marks struct {
	dir               string
	boot, point, name string // its name without the handle, and how far that is the same for this boot and mount point
	memory            *statefile.Memory
	successor         bool
	obsolete          []string // files for Publish to remove
	keep              atomic.Bool
	linked            bool // the file has its second name; the file's goroutine owns it

	mu        sync.Mutex
	file      *statefile.File // nil before Publish
	used      *uint64         // slots that have ever had a mark; nil: closed
	slots     []inode.Ino
	free      []*inode.Ino
	inherited []*inode.Ino
	low, high int // the slots that the file lacks
}

// NewMarks begins a list in dir, for the mount that has a State in a memfd. It goes on in the memory of a predecessor,
// if there is one. It does not use the disk.
func NewMarks(dir, cluster, mountpoint string, state *os.File, predecessor statefile.Handle) (*Marks, error) {
	var st unix.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err = errors.Join(err, unix.Fstat(int(state.Fd()), &st)); err != nil {
		return nil, err
	}
	m := &Marks{dir: dir, successor: predecessor != "", boot: fmt.Sprintf("%s%.8s-", marksPrefix, boot)}
	m.point = fmt.Sprintf("%s%.8x-", m.boot, sha256.Sum256([]byte(cluster+"\x00"+mountpoint)))
	m.name = fmt.Sprint(m.point, st.Ino)
	if m.memory, err = statefile.Attach(predecessor, marksSize); err != nil {
		m.memory = statefile.NewMemory(marksSize)
	}
	m.used, m.slots = slotsOf(m.memory)
	for i := range *m.used {
		if slot := &m.slots[i]; *slot == 0 {
			m.free = append(m.free, slot)
		} else {
			m.inherited = append(m.inherited, slot)
		}
	}
	return m, nil
}

func slotsOf(memory *statefile.Memory) (used *uint64, slots []inode.Ino) {
	return (*uint64)(unsafe.Pointer(&memory.Bytes[0])),
		unsafe.Slice((*inode.Ino)(unsafe.Pointer(&memory.Bytes[markSize])), marksSize/markSize-1)
}

// Handle is for the NewMarks of a successor.
func (m *Marks) Handle() statefile.Handle { return m.memory.Handle }

func (m *Marks) fileName() string { return m.name + "." + string(m.Handle()) }

// memoryOf attaches the memory that the name of a file has the handle of.
func memoryOf(name string) (*statefile.Memory, error) {
	_, handle, _ := strings.Cut(strings.TrimSuffix(name, statefile.TemporarySuffix), ".")
	return statefile.Attach(statefile.Handle(handle), marksSize)
}

// DropInherited takes the marks of the predecessor back. Those that still count must have been added again.
func (m *Marks) DropInherited() {
	for _, mark := range m.inherited {
		m.Remove(mark)
	}
	m.inherited = nil
}

// kept is the name that Keep gives to a list of this boot, or the beginning of such names.
func (m *Marks) kept(name string) string { return keptPrefix + strings.TrimPrefix(name, m.boot) }

// Keep gives the published list a second name, under which it counts after a reboot, too. That is right when the
// process or the host is about to end in order: then the disk gets the last state of the list.
func (m *Marks) Keep() {
	m.keep.Store(true)
	m.Flush()
}

// Left is what other processes have left.
type Left struct {
	Inodes []inode.Ino
	files  []string
}

// Earlier returns the marks of the mounts that have ended on the same directory. Those of another boot count only
// after Keep: else their pages may be of any age. It waits for the disk.
func (m *Marks) Earlier() (Left, error) {
	var list []inode.Ino
	var obsolete []string
	entries, errs := os.ReadDir(m.dir)
	if errors.Is(errs, os.ErrNotExist) {
		return Left{}, nil
	}
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasPrefix(name, m.fileName()):
		case strings.HasPrefix(name+".", m.name+"."), m.successor && strings.HasPrefix(name, m.kept(m.name)+"."):
			obsolete = append(obsolete, name) // the State has the marks of a predecessor
		case strings.HasPrefix(name, m.point), strings.HasPrefix(name, m.kept(m.point)):
			marks, err := readMarks(filepath.Join(m.dir, name))
			if err == nil {
				list, obsolete = append(list, marks...), append(obsolete, name)
			} else if !errors.Is(err, statefile.ErrBusy) && !errors.Is(err, os.ErrNotExist) {
				errs = errors.Join(errs, err)
			}
		case strings.HasPrefix(name, marksPrefix) && !strings.HasPrefix(name, m.boot) &&
			!strings.HasPrefix(name, keptPrefix):
			obsolete = append(obsolete, name)
		}
	}
	return Left{list, obsolete}, errs
}

// readMarks fails with statefile.ErrBusy while a living process has the list.
func readMarks(path string) (list []inode.Ino, _ error) {
	f, err := statefile.Claim(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var b []byte
	if memory, gone := memoryOf(filepath.Base(path)); gone == nil {
		defer memory.Detach()
		used, _ := slotsOf(memory)
		b = memory.Bytes[markSize:][:*used*markSize]
	} else {
		b, err = io.ReadAll(f)
	}
	for ; len(b) >= markSize; b = b[markSize:] {
		if ino := binary.NativeEndian.Uint64(b); ino != 0 {
			list = append(list, inode.Ino(ino))
		}
	}
	return list, err
}

// Publish begins to write the file, which replaces those of Earlier. Their marks must have been added.
func (m *Marks) Publish(earlier Left, health *statefile.Health) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.obsolete = earlier.files
	m.file = statefile.Start(statefile.Config{
		Path: filepath.Join(m.dir, m.fileName()), Memory: m.memory, Health: health, Changes: m.changes,
		Prepare: func() error { return os.MkdirAll(m.dir, 0o700) }, Written: m.written,
	})
}

func (m *Marks) written(anew bool) error {
	m.removeObsolete()
	if !m.keep.Load() || m.linked && !anew {
		return nil
	}
	kept := filepath.Join(m.dir, m.kept(m.fileName()))
	_ = os.Remove(kept) // there may be none
	err := os.Link(filepath.Join(m.dir, m.fileName()), kept)
	m.linked = err == nil
	return err
}

func (m *Marks) removeObsolete() {
	for _, name := range m.obsolete {
		_ = os.Remove(filepath.Join(m.dir, name)) // another mount may have been quicker
		if memory, gone := memoryOf(name); gone == nil {
			if memory.Handle != m.Handle() {
				memory.Remove()
			}
			memory.Detach()
		}
	}
	m.obsolete = nil
}

func (m *Marks) changes(all bool, put func(offset int, b []byte)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if used, _ := slotsOf(m.memory); all {
		m.low, m.high = 0, int(*used)
	}
	put(m.low*markSize, m.memory.Bytes[markSize:][m.low*markSize:m.high*markSize])
	m.low, m.high = 0, 0
}

// set stores into a slot. mu is held.
func (m *Marks) set(slot *inode.Ino, ino inode.Ino) {
	*slot = ino
	i := int(uintptr(unsafe.Pointer(slot))-uintptr(unsafe.Pointer(&m.slots[0]))) / markSize
	if m.high == 0 {
		m.low = i
	}
	if m.low, m.high = min(m.low, i), max(m.high, i+1); m.file != nil {
		m.file.Touch()
	}
}

// unlock releases mu, and waits until the list outlives the mount, unless the disk fails.
func (m *Marks) unlock() {
	file := m.file
	m.mu.Unlock()
	file.Persist()
}

// Lasting reports whether a mark outlives the mount even before Publish.
func (m *Marks) Lasting() bool { return m.memory.Lasting }

// Add marks an inode, and returns the mark for Remove. It is nil if the list is full, or is closed.
func (m *Marks) Add(ino inode.Ino) (mark *inode.Ino) {
	m.mu.Lock()
	defer m.unlock()
	switch last := len(m.free) - 1; {
	case m.used == nil || last < 0 && int(*m.used) == len(m.slots):
		return nil
	case last < 0:
		mark = &m.slots[*m.used]
		*m.used++
	default:
		mark, m.free = m.free[last], m.free[:last]
	}
	m.set(mark, ino)
	return mark
}

// Remove takes a mark back.
func (m *Marks) Remove(mark *inode.Ino) {
	m.mu.Lock()
	defer m.unlock()
	if m.used != nil {
		m.free = append(m.free, mark)
		m.set(mark, 0)
	}
}

// Flush brings the file up to date, unless its disk fails.
func (m *Marks) Flush() {
	m.mu.Lock()
	file := m.file
	m.mu.Unlock()
	if file != nil {
		file.Flush()
	}
}

// Close leaves the list to the next mount, unless it is empty.
func (m *Marks) Close() {
	m.mu.Lock()
	file, empty := m.file, len(m.free) == int(*m.used)
	m.used = nil
	m.mu.Unlock()
	if file == nil {
		m.memory.Detach()
		return
	}
	file.Close(func() {
		if empty {
			_ = os.Remove(filepath.Join(m.dir, m.kept(m.fileName()))) // there may be none
			_ = os.Remove(file.Path)                                  // else the next mount does
		}
	})
}

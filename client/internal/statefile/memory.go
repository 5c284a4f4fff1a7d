// Package statefile keeps what must survive all processes of a mount, so that no call of a program touches the local
// disk. A mapped file cannot do that: a store into it gets SIGBUS when the disk is full or fails, and stops the whole
// Go runtime while the disk is frozen. So the bytes are in a segment of System V shared memory, which needs no path and
// outlives its processes. A file names the segment, and has a copy. Where the segment may end with the mount, as in a
// container, callers wait for that copy, for a limited time. Elsewhere it is a moment behind, and serves after a reboot.
//
// Packages client and saved call it, and own the bytes. One goroutine owns each file. File.mu and Health.mu are leaves.
package statefile

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	keyPrefix    = 0x5661 << 16 // of the keys in ipcs(1)
	tokenSize    = 16
	memoryHeader = 4096
	shmNoReserve = 0o10000

	// abandonedAfter is how long a segment without a process and a file waits for the next worker of its mount.
	abandonedAfter = time.Minute

	// The kernel's fixed inode numbers of the initial namespaces.
	initialIPC  = 0xefffffff
	initialPIDs = 0xeffffffc
)

// Handle names a segment: its ID, a dot, and a random token with which the segment begins, since IDs are used again.
type Handle string

// Memory is an attached segment, whose header has the token and the path of its file. Only the pages that are used take
// memory.
type Memory struct {
	Bytes  []byte
	Handle Handle
	// Lasting says that only a reboot ends it.
	Lasting bool

	id    int // -1: it is on the heap
	all   []byte
	named bool // a file may have its handle
}

// OnHost reports whether this process is in the namespaces of the host, and not in those of a container.
func OnHost() bool {
	var ipc, pids unix.Stat_t
	return errors.Join(unix.Stat("/proc/self/ns/ipc", &ipc), unix.Stat("/proc/self/ns/pid", &pids)) == nil &&
		ipc.Ino == initialIPC && pids.Ino == initialPIDs
}

// lasting is false for other users than root, since logind removes their segments when they log out.
func lasting() bool { return os.Geteuid() == 0 && OnHost() }

// NewMemory makes a segment of zeros. If the kernel has no room for one or forbids it, the bytes are on the heap.
func NewMemory(size int) *Memory {
	m, err := &Memory{Lasting: lasting()}, error(unix.EEXIST)
	for try := 0; err == unix.EEXIST && try < 100; try++ {
		var key [2]byte
		_, _ = rand.Read(key[:]) // it never fails
		m.id, err = unix.SysvShmGet(keyPrefix|int(key[0])<<8|int(key[1]), memoryHeader+size,
			unix.IPC_CREAT|unix.IPC_EXCL|shmNoReserve|0o600)
	}
	if err == nil {
		if err = m.attach(); err != nil {
			m.Remove()
		}
	}
	if err != nil {
		m = &Memory{id: -1, all: make([]byte, memoryHeader+size)}
		m.Bytes = m.all[memoryHeader:]
	}
	token := rand.Text()[:tokenSize]
	copy(m.all, token)
	m.Handle = Handle(fmt.Sprint(m.id, ".", token))
	return m
}

// ErrGone says that a handle names no segment of this user.
var ErrGone = errors.New("its shared memory is gone")

// Attach attaches the segment of another process.
func Attach(h Handle, size int) (*Memory, error) {
	number, token, _ := strings.Cut(string(h), ".")
	id, err := strconv.Atoi(number)
	if err != nil {
		return nil, ErrGone
	}
	var d unix.SysvShmDesc
	_, err = unix.SysvShmCtl(id, unix.IPC_STAT, &d)
	if err != nil || int(d.Segsz) != memoryHeader+size || int(d.Perm.Cuid) != os.Geteuid() {
		return nil, ErrGone
	}
	m := &Memory{Handle: h, id: id, named: true, Lasting: lasting()}
	if err := m.attach(); err != nil {
		return nil, err
	}
	if string(m.all[:tokenSize]) != token {
		m.Detach()
		return nil, ErrGone
	}
	return m, nil
}

func (m *Memory) attach() (err error) {
	if m.all, err = unix.SysvShmAttach(m.id, 0, 0); err != nil {
		return fmt.Errorf("shmat: %w", err)
	}
	m.Bytes = m.all[memoryHeader:]
	return nil
}

// Remove frees the segment once all processes have detached it.
func (m *Memory) Remove() {
	if m.id >= 0 {
		_, _ = unix.SysvShmCtl(m.id, unix.IPC_RMID, nil)
	}
}

// Detach ends the use of Bytes.
func (m *Memory) Detach() {
	if m.id >= 0 {
		_ = unix.SysvShmDetach(m.all)
	}
}

func (m *Memory) setPath(path string) {
	path, _ = filepath.Abs(path) // else it is empty
	copy(m.all[tokenSize:memoryHeader-1], path+"\x00")
}

// removeAbandoned frees the segments that killed mounts have left before a time, and that no mount can find any more
// because their file is gone. It waits for the disks of those files.
func removeAbandoned(before time.Time) {
	table, _ := os.ReadFile("/proc/sysvipc/shm") // without it they stay
	for line := range strings.Lines(string(table)) {
		var key, id int
		if n, _ := fmt.Sscan(line, &key, &id); n == 2 && key&^0xffff == keyPrefix {
			removeIfAbandoned(id, before)
		}
	}
}

func removeIfAbandoned(id int, before time.Time) {
	m, d := Memory{id: id}, unix.SysvShmDesc{}
	_, err := unix.SysvShmCtl(id, unix.IPC_STAT, &d)
	if err != nil || d.Segsz <= memoryHeader || int(d.Perm.Cuid) != os.Geteuid() || d.Nattch > 0 ||
		!time.Unix(int64(max(d.Dtime, d.Ctime)), 0).Before(before) || m.attach() != nil {
		return
	}
	name, _, _ := bytes.Cut(m.all[tokenSize:memoryHeader], []byte{0})
	path := string(name)
	m.Detach()
	if _, err := os.Lstat(path); filepath.IsAbs(path) && errors.Is(err, os.ErrNotExist) {
		m.Remove()
	}
}

// Package statefile keeps what must survive all processes of a mount, so that no call of a program touches the local
// disk. A mapped file cannot do that: a store into it gets SIGBUS when the disk is full or fails, and stops the whole
// Go runtime while the disk is frozen. So the bytes are in a segment of System V shared memory, which needs no path and
// outlives its processes. A file names the segment, and has a copy that is a moment behind, for a reader after a reboot
// or in another IPC namespace.
//
// Packages client and saved call it, and own the bytes. One goroutine owns each file. Health.mu is a leaf.
package statefile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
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

	// abandonedAfter is when a segment without a process is removed. Its file remains.
	abandonedAfter = time.Hour
)

// Handle names a segment: its ID, a dot, and a random token with which the segment begins, since IDs are used again.
type Handle string

// Memory is an attached segment. Only the pages that are used take memory.
type Memory struct {
	Bytes  []byte
	Handle Handle

	id    int
	all   []byte
	named bool // a file may have its handle
}

// NewMemory makes a segment of zeros.
func NewMemory(size int) (*Memory, error) {
	removeAbandoned(memoryHeader+size, time.Now().Add(-abandonedAfter))
	id, err := 0, error(unix.EEXIST)
	for err == unix.EEXIST {
		var key [2]byte
		_, _ = rand.Read(key[:]) // it never fails
		id, err = unix.SysvShmGet(keyPrefix|int(key[0])<<8|int(key[1]), memoryHeader+size,
			unix.IPC_CREAT|unix.IPC_EXCL|shmNoReserve|0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("shmget of %d MiB: %w; see the sysctls kernel.shmmni, shmmax and shmall", size>>20, err)
	}
	m := &Memory{id: id}
	if err := m.attach(); err != nil {
		m.Remove()
		return nil, err
	}
	token := rand.Text()[:tokenSize]
	copy(m.all, token)
	m.Handle = Handle(fmt.Sprint(id, ".", token))
	return m, nil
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
	m := &Memory{Handle: h, id: id, named: true}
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
func (m *Memory) Remove() { _, _ = unix.SysvShmCtl(m.id, unix.IPC_RMID, nil) }

// Detach ends the use of Bytes.
func (m *Memory) Detach() { _ = unix.SysvShmDetach(m.all) }

// removeAbandoned frees what killed mounts have left before a time, and no later mount has come for.
func removeAbandoned(size int, before time.Time) {
	table, _ := os.ReadFile("/proc/sysvipc/shm") // without it they stay
	for line := range strings.Lines(string(table)) {
		var key, id int
		if n, _ := fmt.Sscan(line, &key, &id); n < 2 || key&^0xffff != keyPrefix {
			continue
		}
		var d unix.SysvShmDesc
		_, err := unix.SysvShmCtl(id, unix.IPC_STAT, &d)
		if err == nil && int(d.Segsz) == size && int(d.Perm.Cuid) == os.Geteuid() && d.Nattch == 0 &&
			time.Unix(int64(max(d.Dtime, d.Ctime)), 0).Before(before) {
			(&Memory{id: id}).Remove()
		}
	}
}

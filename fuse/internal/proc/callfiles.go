package proc

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// callFiles keeps /proc/TID/syscall of recent threads open. A mount that shares a file reads it for many writes, and
// opening it costs more than reading it.
var callFiles [16]callFile

// callFile is such a file. It stays with its thread, and fails when that has ended, even if another gets the number.
type callFile struct {
	mu     sync.Mutex
	thread uint32 // 0: none is open
	fd     int
}

// readCall is readOf for the file "syscall".
func readCall(thread uint32) []byte {
	f := &callFiles[thread%uint32(len(callFiles))]
	if thread == 0 || !f.mu.TryLock() { // the kernel may make a reader wait for the thread
		return readOf(thread, "syscall")
	}
	defer f.mu.Unlock()
	if f.thread == thread {
		if text := f.read(); text != nil {
			return text
		}
	}
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/syscall", thread), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	if f.thread != 0 {
		_ = unix.Close(f.fd) // it was only read
	}
	f.thread, f.fd = thread, fd
	return f.read()
}

func (f *callFile) read() []byte {
	text := make([]byte, 256) // nine numbers
	n, err := unix.Pread(f.fd, text, 0)
	if err != nil {
		return nil
	}
	return text[:n]
}

package proc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/timeout"
)

// writingCalls are the system calls that write a file, and truncate none.
var writingCalls = []int64{
	unix.SYS_WRITE, unix.SYS_PWRITE64, unix.SYS_WRITEV, unix.SYS_PWRITEV, unix.SYS_PWRITEV2, unix.SYS_IO_SUBMIT,
	unix.SYS_SENDFILE, unix.SYS_SPLICE, unix.SYS_COPY_FILE_RANGE,
}

// TruncatesInWrite reports whether a thread that waits for a truncation does so within a write.
func TruncatesInWrite(thread uint32) (writes, known bool) {
	if nr, _, ok := ParseCall(sleepingCall(thread)); ok && (nr == unix.SYS_FTRUNCATE || slices.Contains(writingCalls, nr)) {
		return nr != unix.SYS_FTRUNCATE, true
	}
	// A thread of io_uring or of the kernel, or a 32-bit program. Only an administrator can read its stack.
	stack := readOf(thread, "stack")
	if bytes.Contains(stack, []byte("fuse_setattr")) {
		return false, true
	}
	writes = bytes.Contains(stack, []byte("fuse_direct_IO")) || bytes.Contains(stack, []byte("write_iter"))
	return writes, writes
}

func readOf(thread uint32, name string) []byte {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", thread, name))
	return text
}

// runsMost is the processor time after which a thread that has not gone to sleep is taken not to wait for its request.
const runsMost = 10 * time.Millisecond

// sleepingCall is SyscallOf for a thread that need not wait for us.
func sleepingCall(thread uint32) string {
	var first time.Duration
	for pause := 10 * time.Microsecond; pause < procPatience; pause += pause / 2 {
		if text := syscallLine(thread); !bytes.HasPrefix(text, []byte("running")) {
			return string(text)
		}
		ran, _ := RunTime(thread)
		if first == 0 {
			first = ran
		}
		if ran-first > runsMost || ran == 0 && pause > runsMost {
			break
		}
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(pause))), nil) // time.Sleep takes a millisecond
	}
	return ""
}

// Write is one write that a thread has asked for.
type Write struct {
	Flags     uint32 // of pwritev2(2)
	Submitted bool   // by io_submit(2)

	thread, fd uint32
	at, count  uint64 // of its buffer, or of its vector
	vectored   bool
}

// vectorMost bounds the buffers of a write (IOV_MAX), and the operations of an io_submit(2) that are looked at.
const vectorMost = 1024

// WritesOf lists the writes of the system call in which a thread sleeps. Those of io_uring cannot be seen.
// locked: the list is incomplete, since the thread's memory cannot be read just now.
func WritesOf(thread uint32) (writes []Write, locked bool) {
	nr, args, ok := ParseCall(sleepingCall(thread))
	if !ok {
		return nil, false
	}
	w := Write{thread: thread, fd: uint32(args[0]), at: args[1], count: args[2]}
	switch nr {
	case unix.SYS_WRITE, unix.SYS_PWRITE64:
	case unix.SYS_WRITEV, unix.SYS_PWRITEV:
		w.vectored = true
	case unix.SYS_PWRITEV2:
		w.vectored, w.Flags = true, uint32(args[5])
	case unix.SYS_IO_SUBMIT:
		return submitted(thread, args[2], min(args[1], vectorMost))
	case unix.SYS_SENDFILE, unix.SYS_SPLICE, unix.SYS_COPY_FILE_RANGE:
		w = Write{} // they have no flags
	default:
		return nil, false
	}
	return []Write{w}, false
}

// submitted reads the writes among so many pointers to a struct iocb.
func submitted(thread uint32, at, count uint64) (writes []Write, locked bool) {
	const iocbSize, pwrite, pwritev = 64, 1, 8
	order := binary.NativeEndian
	pointers, locked := memoryOf(thread, span(at, 8*count))
	if pointers == nil {
		return nil, locked
	}
	var spans []unix.RemoteIovec
	for p := range slices.Chunk(pointers, 8) {
		spans = append(spans, span(order.Uint64(p), iocbSize))
	}
	iocbs, locked := leadingMemoryOf(thread, spans) // the kernel, too, takes those before a bad pointer
	for b := range slices.Chunk(iocbs[:len(iocbs)/iocbSize*iocbSize], iocbSize) {
		if op := order.Uint16(b[16:]); op == pwrite || op == pwritev {
			writes = append(writes, Write{
				Flags: uint32(order.Uint64(b[8:]) >> 32), thread: thread, fd: order.Uint32(b[20:]),
				at: order.Uint64(b[24:]), count: order.Uint64(b[32:]), vectored: op == pwritev, Submitted: true,
			})
		}
	}
	return writes, locked
}

func span(at, length uint64) unix.RemoteIovec {
	return unix.RemoteIovec{Base: uintptr(at), Len: int(min(length, 1<<31-1))}
}

func lengthOf(spans []unix.RemoteIovec) (n uint64) {
	for _, s := range spans {
		n += uint64(s.Len)
	}
	return n
}

// memoryPatience is how long memoryOf waits for the lock of a process's mappings. Another of its threads may hold that
// while it waits for the request in work.
const memoryPatience = 200 * time.Millisecond

// memoryOf reads the memory of a thread: all that is asked for, or nothing.
func memoryOf(thread uint32, spans ...unix.RemoteIovec) (_ []byte, locked bool) {
	memory, locked := leadingMemoryOf(thread, spans)
	if uint64(len(memory)) < lengthOf(spans) {
		return nil, locked
	}
	return memory, false
}

// leadingMemoryOf reads it up to the first byte that is not mapped.
func leadingMemoryOf(thread uint32, spans []unix.RemoteIovec) (_ []byte, locked bool) {
	var memory []byte
	reader, done := make(chan uint32, 1), make(chan struct{})
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		reader <- OwnThread()
		memory = readMemory(thread, spans)
		close(done)
	}()
	for own := <-reader; !timeout.Within(memoryPatience, done); {
		if StateOf(own) != Runnable && !timeout.Within(memoryPatience/4, done) {
			return nil, true
		}
	}
	return memory, false
}

func readMemory(thread uint32, spans []unix.RemoteIovec) []byte {
	b := make([]byte, lengthOf(spans))
	if len(b) == 0 {
		return nil
	}
	to := []unix.Iovec{{Base: &b[0]}}
	to[0].SetLen(len(b))
	n, _ := unix.ProcessVMReadv(int(thread), to, spans, 0)
	return b[:max(n, 0)]
}

func (w Write) buffers() (spans []unix.RemoteIovec) {
	if !w.vectored {
		return []unix.RemoteIovec{span(w.at, w.count)}
	}
	vector, _ := memoryOf(w.thread, span(w.at, 16*min(w.count, vectorMost)))
	for v := range slices.Chunk(vector, 16) {
		spans = append(spans, span(binary.NativeEndian.Uint64(v), binary.NativeEndian.Uint64(v[8:])))
	}
	return spans
}

// WritesExactly reports whether a thread sleeps in a write of one buffer of this size. It reads no memory.
func WritesExactly(thread, size uint32) bool {
	nr, args, ok := ParseCall(sleepingCall(thread))
	return ok && (nr == unix.SYS_WRITE || nr == unix.SYS_PWRITE64) && args[2] == uint64(size)
}

// comparedMost is the length of the longest write whose bytes Has looks at.
const comparedMost = 8 << 20

// Has reports whether the write goes to the inode with this number, and may have these bytes among its own.
func (w Write) Has(ino uint64, part []byte) bool {
	// Linux tells the number from 5.14 on. An overlay may use the upper bits.
	if _, rest, found := bytes.Cut(readOf(w.thread, fmt.Sprint("fdinfo/", w.fd)), []byte("\nino:\t")); found {
		word, _, _ := bytes.Cut(rest, []byte("\n"))
		if n, _ := strconv.ParseUint(string(word), 10, 64); uint32(n) != uint32(ino) {
			return false
		}
	}
	spans := w.buffers()
	if lengthOf(spans) > comparedMost {
		return true
	}
	memory, _ := memoryOf(w.thread, spans...)
	return memory == nil || bytes.Contains(memory, part)
}

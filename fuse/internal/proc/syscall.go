// Package proc finds out from /proc what a thread does that waits for the mount. It has no state.
package proc

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// procPatience is how long the kernel may take to tell what a thread does.
const procPatience = 2 * time.Second

// SyscallOf is the line of /proc/PID/syscall of a thread that waits for us; "": the kernel does not tell. It does so only
// for a thread that sleeps, and on a busy machine one that has made a request may need a while to get that far.
func SyscallOf(thread uint32) string {
	for pause := 50 * time.Microsecond; pause < procPatience; pause *= 2 {
		text := syscallLine(thread)
		if !bytes.HasPrefix(text, []byte("running")) {
			return string(text)
		}
		time.Sleep(pause)
	}
	return ""
}

// syscallLine reads /proc/PID/syscall with fewer system calls than os.ReadFile: each append to a shared log pays for it.
func syscallLine(thread uint32) []byte {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/syscall", thread), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	line := make([]byte, 256) // nine numbers
	n, _ := unix.Read(fd, line)
	return line[:max(n, 0)]
}

// ParseCall takes a line of /proc/PID/syscall apart: the number of the call, its
// arguments, the stack pointer and the program counter in hexadecimal.
//
// In 32-bit programs the numbers mean something else: 5 opens a file on i386 and is
// fstat on amd64. Their stacks lie below 4 GiB, where those of others do not.
func ParseCall(line string) (nr int64, args [6]uint64, ok bool) {
	words := strings.Fields(line)
	if len(words) < 9 {
		return 0, args, false // not in a system call
	}
	if stack, err := hexadecimal(words[7]); err != nil || stack < 1<<32 {
		return 0, args, false
	}
	nr, err := strconv.ParseInt(words[0], 10, 64)
	for i := 0; i < len(args) && err == nil; i++ {
		args[i], err = hexadecimal(words[1+i])
	}
	return nr, args, err == nil
}

func hexadecimal(s string) (uint64, error) {
	return strconv.ParseUint(strings.TrimPrefix(s, "0x"), 16, 64)
}

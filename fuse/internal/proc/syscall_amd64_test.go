package proc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/fusetest"
)

// opener is an i386 program that opens what its argument names, for reading.
func opener() []byte {
	const base, headers = 0x10000, 52 + 32
	code := []byte{
		0xb8, 5, 0, 0, 0, // mov eax, 5: open
		0x8b, 0x5c, 0x24, 8, // mov ebx, [esp+8]: argv[1]
		0x31, 0xc9, // xor ecx, ecx: O_RDONLY
		0xcd, 0x80, // int 0x80
		0xb8, 1, 0, 0, 0, // mov eax, 1: exit
		0x31, 0xdb, // xor ebx, ebx
		0xcd, 0x80, // int 0x80
	}
	le, size := binary.LittleEndian, uint32(headers+len(code))
	b := append([]byte("\x7fELF\x01\x01\x01"), make([]byte, 9)...)
	b = le.AppendUint16(le.AppendUint16(b, 2), 3)                                // EXEC, 386
	for _, v := range []uint32{1, base + headers, 52, 0, 0, 52 | 32<<16, 1, 0} { // the last three are pairs of 16 bits
		b = le.AppendUint32(b, v)
	}
	for _, v := range []uint32{1, 0, base, base, size, size, 5, 0x1000} { // LOAD, readable and executable
		b = le.AppendUint32(b, v)
	}
	return append(b, code...)
}

// A 32-bit program that opens a file, which may make one, is not taken for one
// that looks at a file, though the call has that number here.
func TestCallOf32BitProgram(t *testing.T) {
	dir := t.TempDir()
	program, pipe := filepath.Join(dir, "open"), filepath.Join(dir, "pipe")
	if err := os.WriteFile(program, opener(), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, pipe)
	if err := cmd.Start(); err != nil {
		t.Skipf("this kernel runs no 32-bit programs: %v", err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()
	var line []byte
	fusetest.Eventually(t, "the program waits for a writer", func() bool {
		line, _ = os.ReadFile(fmt.Sprintf("/proc/%d/syscall", cmd.Process.Pid))
		return bytes.HasPrefix(line, []byte("5 "))
	})
	if _, _, ok := ParseCall(string(line)); ok {
		t.Errorf("open(2) of a 32-bit program counts as another call: %s", line)
	}
}

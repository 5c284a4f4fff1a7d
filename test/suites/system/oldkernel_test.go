package system

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// oldKernelEnv has the test binary call execOnLinux310.
const oldKernelEnv = "VARVE_TEST_OLD_KERNEL"

// execOnLinux310 runs a program without the system calls that came after Linux 3.10, and without timers on the boot
// clock.
func execOnLinux310(args []string) error {
	runtime.LockOSThread()
	const load, jump, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load}, // the number of the call
		{Code: jump | unix.BPF_JGT, K: unix.SYS_FINIT_MODULE, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: jump | unix.BPF_JEQ, K: unix.SYS_TIMERFD_CREATE, Jf: 3},
		{Code: load, K: 16}, // its first argument
		{Code: jump | unix.BPF_JEQ, K: unix.CLOCK_BOOTTIME, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return unix.Exec(args[0], args, os.Environ())
}

// TestServersOnOldKernel: masters and chunkservers work on the kernel of CentOS 7, and find their data after a restart.
func TestServersOnOldKernel(t *testing.T) {
	c := newCluster(t)
	up := func() {
		t.Helper()
		cmd := exec.Command("/proc/self/exe", program, "up", "--dir", c.Dir, "--servers", "2")
		cmd.Env = append(os.Environ(), oldKernelEnv+"=1")
		var err error
		c.Supervisor, err = c.Background(nil, "up", cmd)
		c.must(err)
		c.must(c.Supervisor.AwaitLog("Ctrl-C stops it."))
		for _, role := range []string{"master", "chunkd"} {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Processes(role)[0]))
			if !bytes.Contains(status, []byte("Seccomp:\t2")) {
				t.Fatalf("the %s has no filter: %v", role, err)
			}
		}
		c.must(c.Mount(nil, c.mnt))
	}
	want := bytes.Repeat([]byte("varve"), 1<<18)
	up()
	for name, text := range map[string][]byte{"/small": want[:100], "/large": want} {
		f, err := os.OpenFile(c.mnt+name, os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o644)
		c.must(err)
		_, err = f.Write(text)
		c.must(err)
		c.must(f.Close())
	}
	c.must(c.Unmount(c.mnt))
	c.must(c.Kill(""))
	up()
	defer func() { c.must(c.Unmount(c.mnt)) }()
	if got, err := os.ReadFile(c.mnt + "/large"); !bytes.Equal(got, want) {
		t.Errorf("%d bytes: %v", len(got), err)
	}
}

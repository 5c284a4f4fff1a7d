package testbed

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/test/stress/calls"
)

// Setting is a way to run a mount, such as read-only, as an ordinary user, or as in a container. The programs that use
// the mount always run as root, in the test's namespaces.
type Setting struct {
	Name string
	calls.Limits

	modes      string                  // the slower modes that the mount must report, as fuse.Mode names them
	namespaces uintptr                 // clone flags for its new namespaces, besides CLONE_NEWNS
	enter      func(home string) error // prepares the mount's process before exec, in its new mount namespace
}

// The settings that code refers to directly. allSettings has the others.
var (
	Root     = &Setting{Name: "root"}
	ReadOnly = &Setting{Name: "read-only", Limits: calls.Limits{ReadOnly: true}}
	user     = &Setting{
		Name: "user", Limits: calls.Limits{Hidden: true, Direct: true}, modes: "direct,hidden-callers", enter: becomeUser,
	}
)

var allSettings = Settings{
	Root,
	ReadOnly,
	{
		Name: "own-pids", Limits: calls.Limits{Hidden: true, Direct: true}, modes: "hidden-callers",
		namespaces: unix.CLONE_NEWPID, enter: mountProc,
	},
	{Name: "docker-caps", Limits: calls.Limits{Hidden: true, Direct: true}, modes: "direct,hidden-callers", enter: keepDockerCaps},
	user,
}

// Settings is the list of settings from which a test run draws.
type Settings []*Setting

// ParseSettings parses a comma-separated list of names. An empty list selects all settings.
func ParseSettings(names string) (list Settings, _ error) {
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' || r == ' ' }) {
		i := slices.IndexFunc(allSettings, func(s *Setting) bool { return s.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("%q is none of the settings %v", name, allSettings)
		}
		list = append(list, allSettings[i])
	}
	if list == nil {
		return allSettings, nil
	}
	return list, nil
}

// Writable returns the settings that are not read-only, or only Root if there is none.
func (l Settings) Writable() Settings {
	if l = slices.DeleteFunc(slices.Clone(l), func(s *Setting) bool { return s.ReadOnly }); len(l) > 0 {
		return l
	}
	return Settings{Root}
}

func (s *Setting) String() string { return s.Name }

// inMode reports whether mode lists exactly the slower modes expected in this setting. Those include the modes that the
// test's own environment forces, as under process.Isolate.
func (s *Setting) inMode(mode string) bool {
	set := func(list string) []string {
		return slices.Compact(slices.Sorted(strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' })))
	}
	return slices.Equal(set(mode), set(s.modes+","+fuse.Mode()))
}

// enterArgument, as the first argument, makes a test binary enter a Setting and execute a mount. The next arguments are
// the setting's name, the mount's home directory, and the command line.
const enterArgument = "-enter-setting"

// init enters a Setting and executes the mount if enterArgument is given. Go cannot run code between fork and exec, so
// a mount's process begins as a copy of the test binary.
func init() {
	if len(os.Args) > 4 && os.Args[1] == enterArgument {
		fmt.Fprintf(os.Stderr, "enter the setting %s: %v\n", os.Args[2], enterAndExec(os.Args[2], os.Args[3], os.Args[4:]))
		os.Exit(1)
	}
}

func enterAndExec(name, home string, command []string) error {
	runtime.LockOSThread() // each thread has its own capabilities
	list, err := ParseSettings(name)
	if err == nil {
		err = shareOnly(home)
	}
	if err == nil {
		err = list[0].enter(home)
	}
	if err == nil { // a change of user has cleared the parent-death signal
		err = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0)
	}
	if err != nil {
		return err
	}
	return unix.Exec(command[0], command, os.Environ())
}

// shareOnly lets only the mounts below home propagate from this namespace to the test's. It also unmounts the
// namespace's copies of other Varve mounts, which would keep those mounts' processes from ending.
func shareOnly(home string) error {
	peer, err := unix.OpenTree(unix.AT_FDCWD, home, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("open_tree", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return os.NewSyscallError("mount", err)
	}
	text, err := os.ReadFile("/proc/self/mounts")
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); words[2] == "fuse.varve" {
			_ = unix.Unmount(words[1], unix.MNT_DETACH) // its directory may be gone
		}
	}
	return errors.Join(err, os.NewSyscallError("move_mount", unix.MoveMount(peer, "", unix.AT_FDCWD, home, unix.MOVE_MOUNT_F_EMPTY_PATH)))
}

func mountProc(string) error { return unix.Mount("proc", "/proc", "proc", 0, "") }

// keepDockerCaps drops all Linux capabilities except Docker's default ones and CAP_SYS_ADMIN.
func keepDockerCaps(string) error {
	kept := []uintptr{
		unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_KILL, unix.CAP_SETGID, unix.CAP_SETUID,
		unix.CAP_SETPCAP, unix.CAP_SETFCAP, unix.CAP_MKNOD, unix.CAP_NET_BIND_SERVICE, unix.CAP_NET_RAW, unix.CAP_SYS_CHROOT,
		unix.CAP_AUDIT_WRITE, unix.CAP_SYS_ADMIN,
	}
	for c := range uintptr(64) {
		if slices.Contains(kept, c) {
			continue
		}
		// EINVAL means that the kernel has no such capability.
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && err != unix.EINVAL {
			return err
		}
	}
	return nil
}

// nobody is the user and group ID of unprivileged mounts.
const nobody = 65534

// becomeUser switches to the user "nobody". It first gives the mount namespace a /dev/fuse that all users can open, as
// udev does, and a fuse.conf with user_allow_other.
func becomeUser(home string) error {
	var fuseDevice unix.Stat_t
	const scratch = "/dev/shm"
	if err := errors.Join(unix.Stat("/dev/fuse", &fuseDevice), unix.Mount("none", scratch, "tmpfs", 0, "")); err != nil {
		return err
	}
	return errors.Join(
		unix.Mknod(scratch+"/fuse", unix.S_IFCHR, int(fuseDevice.Rdev)), os.Chmod(scratch+"/fuse", 0o666),
		unix.Mount(scratch+"/fuse", "/dev/fuse", "", unix.MS_BIND, ""),
		os.WriteFile(scratch+"/fuse.conf", []byte("user_allow_other\n"), 0o644),
		unix.Mount(scratch+"/fuse.conf", "/etc/fuse.conf", "", unix.MS_BIND, ""),
		unix.Unmount(scratch, unix.MNT_DETACH), os.Chdir(home),
		syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody))
}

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

// Setting is a way in which a mount runs on a host. The programs that use it are root's, in the test's namespaces.
type Setting struct {
	Name string
	calls.Limits

	modes      string                  // the slower ones in which it must run, as fuse.Mode names them
	namespaces uintptr                 // of its own, besides that of mounts
	enter      func(home string) error // makes its process what it is to be, in a namespace of mounts
}

// The settings that tests name.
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

// Settings are those of a run.
type Settings []*Setting

// ParseSettings takes names with commas between them. None means all.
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

// Writable leaves ReadOnly out. If no other is left, Root takes its place.
func (l Settings) Writable() Settings {
	if l = slices.DeleteFunc(slices.Clone(l), func(s *Setting) bool { return s.ReadOnly }); len(l) > 0 {
		return l
	}
	return Settings{Root}
}

func (s *Setting) String() string { return s.Name }

// inMode reports whether a mount has the right slower modes. It also lacks what the test lacks, as under process.Isolate.
func (s *Setting) inMode(mode string) bool {
	set := func(list string) []string {
		return slices.Compact(slices.Sorted(strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' })))
	}
	return slices.Equal(set(mode), set(s.modes+","+fuse.Mode()))
}

// enterArgument follows the name of a test's program that is to become a mount. Then come the setting, the mount's home,
// and its command.
const enterArgument = "-enter-setting"

// Go cannot run code between fork and exec, so a mount's process begins as a copy of the test.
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
	if err == nil { // a change of user clears it
		err = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0)
	}
	if err != nil {
		return err
	}
	return unix.Exec(command[0], command, os.Environ())
}

// shareOnly has the test see what this namespace mounts below home, and nothing else. It drops the namespace's copies of
// other mounts of FUSE, which would keep their processes from ending.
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

// keepDockerCaps leaves Docker's default capabilities, and CAP_SYS_ADMIN.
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
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && err != unix.EINVAL { // it does not exist
			return err
		}
	}
	return nil
}

// nobody is the ordinary user, and its group.
const nobody = 65534

// becomeUser first gives the namespace a /dev/fuse for all, as udev does, and lets users admit others to their mounts.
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

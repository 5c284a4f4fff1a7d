package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// Mount is a mount of a cluster that 'varve up' runs. It can be started repeatedly, each time in any Setting.
type Mount struct {
	Dir              string   // the mount point
	Setting          *Setting // of the last start
	*process.Process          // the mount's parent process

	c    *Cluster
	home string // the parent directory of Dir; mounts below it propagate between namespaces
}

// NewMount creates the mount point NAME/mnt beside the cluster's directory, but does not mount yet. Other users must be
// able to reach that directory.
func (c *Cluster) NewMount(name string) (*Mount, error) {
	home := filepath.Join(filepath.Dir(c.Dir), name)
	m := &Mount{Dir: filepath.Join(home, "mnt"), c: c, home: home}
	if err := errors.Join(os.MkdirAll(m.Dir, 0o755), os.Chown(m.Dir, nobody, nobody)); err != nil {
		return nil, err
	}
	// Make the bind mount private before sharing it, so that it leaves the peer group of the mount that it lies on.
	return m, errors.Join(unix.Mount(home, home, "", unix.MS_BIND, ""),
		unix.Mount("", home, "", unix.MS_PRIVATE, ""), unix.Mount("", home, "", unix.MS_SHARED, ""))
}

// Start mounts in the setting s, with extra environment variables and arguments. It then calls CheckMode.
func (m *Mount) Start(s *Setting, env []string, args ...string) (err error) {
	command := append([]string{m.c.Program, "mount", "--foreground", "--config", m.c.Config(), m.Dir}, args...)
	switch m.Setting = s; s {
	case ReadOnly:
		command = append(command, "-o", "ro")
	case user:
		if command, err = m.forUser(command); err != nil {
			return err
		}
	}
	cmd := exec.Command(command[0], command[1:]...)
	if s.enter != nil {
		cmd = exec.Command("/proc/self/exe", append([]string{enterArgument, s.Name, m.home}, command...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS | s.namespaces}
	}
	cmd.Env = append(os.Environ(), env...)
	p, err := m.c.Background(nil, filepath.Base(m.home), cmd)
	if err != nil {
		return err
	}
	m.Process = p
	if err := m.Await("mount "+m.Dir, func() bool {
		var inside, outside unix.Stat_t
		return unix.Stat(m.Dir, &inside) == nil && unix.Stat(m.home, &outside) == nil && inside.Dev != outside.Dev
	}); err != nil {
		return err
	}
	return m.CheckMode()
}

// forUser gives the user "nobody" copies of the program and the key, and a state directory. It returns the command line
// changed to use them.
func (m *Mount) forUser(command []string) ([]string, error) {
	program, key, state := filepath.Join(m.home, filepath.Base(command[0])), filepath.Join(m.home, "key"), filepath.Join(m.home, "state")
	const script = `[ -e "$1" ] || cp "$0" "$1"; cp "$2" "$3"; mkdir -p "$4"; chown "$5" "$1" "$3" "$4"`
	out, err := exec.Command("sh", "-ec", script,
		command[0], program, filepath.Join(m.c.Dir, "cluster.key"), key, state, fmt.Sprint(nobody)).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	command[0] = program
	return append(command, "--key-file", key, "--state", state, "-o", "allow_other"),
		errors.Join(os.Chmod(m.c.Dir, 0o711), os.Chmod(m.c.Config(), 0o644))
}

// CheckMode waits until 'varve status' shows the mount as connected, and in the modes that its Setting implies.
func (m *Mount) CheckMode() error {
	what := fmt.Sprintf("%s is in the setting %v, with the slower modes %q", m.Dir, m.Setting, m.Setting.modes)
	return m.c.AwaitStatus(nil, time.Minute, what, func(s *wire.Status) bool {
		return slices.ContainsFunc(s.Mounts, func(is wire.MountStatus) bool {
			return is.Mount == m.Dir && is.State == "connected" && is.ReadOnly == m.Setting.ReadOnly && m.Setting.inMode(is.Mode)
		})
	})
}

// Close removes what NewMount has made. The mount must have ended.
func (m *Mount) Close() error {
	if err := unix.Unmount(m.home, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", m.home, err)
	}
	return os.RemoveAll(m.home)
}

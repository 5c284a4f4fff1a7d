package node

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/csi/internal/mounter"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// Staging says where and how a volume is mounted.
type Staging struct {
	Path    string   `json:"path"`
	Options []string `json:"options"`
	Memory  int64    `json:"memory"`
}

func (s Staging) readOnly() (ro bool) {
	for option := range strings.SplitSeq(strings.Join(s.Options, ","), ",") {
		option = strings.TrimSpace(option)
		ro = option == "ro" || ro && option != "rw"
	}
	return ro
}

func (v Volume) staging() (s Staging, err error) {
	text, err := os.ReadFile(v.dir + "/stage.json")
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		err = status.Errorf(status.Busy, "the volume %s must be staged first: %v", v.id, err)
	}
	return s, err
}

func (v Volume) lock(how int) (*os.File, error) {
	f, err := os.Open(v.dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(pathError("lock", v.dir, err), f.Close())
	}
	return f, nil
}

// runs reports whether the mount's process lives, or is about to start. The mount's silence would prove nothing.
func (v Volume) runs() (bool, error) {
	f, err := v.lock(unix.LOCK_SH | unix.LOCK_NB)
	switch {
	case errors.Is(err, unix.EWOULDBLOCK):
		return true, nil
	case err != nil:
		return false, unlessMissing(err)
	}
	return false, f.Close()
}

// settled waits while a process is mounting or ending. It returns the live mount, or nil if there is no process.
func (v Volume) settled(ctx context.Context, path string) (*mount, error) {
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second/4) {
		if runs, err := v.runs(); !runs {
			return nil, err
		}
		if m, err := v.mountOn(path); m != nil || err != nil {
			return m, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the mount of %s is still starting or ending; see the log of varve-mounter: %w", v.id, ctx.Err())
		case <-time.After(pause):
		}
	}
}

// Stage mounts the volume, unless it is mounted. Then changed options are kept for the next mount.
func (v Volume) Stage(ctx context.Context, s Staging, credential *auth.File) error {
	if old, err := v.staging(); err == nil && v.state() != Dead && (old.Path != s.Path || old.readOnly() != s.readOnly()) {
		return status.Errorf(status.Exists, "the volume %s is mounted on %s with the options %q; end its pods on this node first",
			v.id, old.Path, old.Options)
	}
	_, unknown := os.Stat(v.dir)
	text, err := json.Marshal(s)
	err = cmp.Or(err, os.MkdirAll(v.dir, 0o700), v.save("credential", credential.Text()), v.save("stage.json", string(text)))
	if err == nil {
		_, err = v.mounted(ctx, s)
	}
	if err != nil && unknown != nil { // Unstage may never come
		if m, unsure := v.settled(ctx, s.Path); m == nil && unsure == nil {
			err = errors.Join(err, os.RemoveAll(v.dir))
		}
	}
	return err
}

// mounted returns a mount for pods. That of an interrupted replay lacks their options.
func (v Volume) mounted(ctx context.Context, s Staging) (*mount, error) {
	if _, err := os.Stat(v.dir + "/replay"); err == nil {
		if err := v.end(ctx, s.Path); err != nil {
			return nil, err
		}
		if err := os.Remove(v.dir + "/replay"); err != nil {
			return nil, err
		}
	}
	return v.live(ctx, s)
}

// live returns the live mount, which it makes if there is none.
func (v Volume) live(ctx context.Context, s Staging) (*mount, error) {
	if m, err := v.settled(ctx, s.Path); m != nil || err != nil {
		return m, err
	}
	if err := v.unmount(s.Path, unix.MNT_FORCE|unix.MNT_DETACH); err != nil {
		return nil, err
	}
	ready, err := v.start(s)
	if err != nil {
		return nil, err
	}
	defer ready.Close()
	defer context.AfterFunc(ctx, func() { _ = ready.Close() })()
	line, err := bufio.NewReader(ready).ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("the mount of %s has not come up; see the log of varve-mounter: %w", v.id, cmp.Or(ctx.Err(), err))
	}
	if why, failed := strings.CutPrefix(line, "error "); failed {
		return nil, fmt.Errorf("mount %s: %s", v.id, strings.TrimSpace(why))
	}
	m, err := v.mountOn(s.Path)
	if m == nil && err == nil {
		err = fmt.Errorf("the mount on %s is not visible to the driver; both containers need mountPropagation: Bidirectional", s.Path)
	}
	return m, err
}

// RemoveDead takes a Dead mount from the staging path. A restarted kubelet makes that directory before it calls the
// driver, and would fail there for ever. The next Stage or Publish mounts again.
func (v Volume) RemoveDead() error {
	s, unstaged := v.staging()
	if runs, err := v.runs(); runs || err != nil || unstaged != nil {
		return err
	}
	return v.unmount(s.Path, unix.MNT_FORCE|unix.MNT_DETACH)
}

// start returns the pipe on which the new process reports.
func (v Volume) start(s Staging) (*os.File, error) {
	lock, err := v.lock(unix.LOCK_EX)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if err := errors.Join(os.MkdirAll(s.Path, 0o750), v.save("program", v.node.digest)); err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	// A reboot without a drain signals mounts and pods together, and pods have 30 s to stop by default.
	options := strings.Join(slices.Concat([]string{"stop_delay=30"}, s.Options, []string{"fsname=" + v.id}), ",")
	settings := slices.DeleteFunc(os.Environ(), func(e string) bool { return !strings.HasPrefix(e, "VARVE_MOUNT_") })
	c := mounter.Command{
		Label: v.id, Args: []string{"mount", s.Path, "--foreground", "--credential", v.dir + "/credential", "-o", options},
		Env: append(settings, "VARVE_READY_FD=3", "VARVE_MOUNT_STATE="+v.dir, fmt.Sprint("GOMEMLIMIT=", s.Memory)),
	}
	if err := mounter.Start(v.node.state, c, v.node.program, w, lock); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Unstage unmounts the volume, and returns when its process has written what it can, and has ended.
func (v Volume) Unstage(ctx context.Context, path string) error {
	s, unknown := v.staging()
	if unknown == nil && s.Path != path {
		return nil
	}
	err := v.end(ctx, path)
	if err == nil && unknown == nil {
		err = v.replay(ctx, s)
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(v.dir)
}

// end leaves neither a mount nor a process.
func (v Volume) end(ctx context.Context, path string) error {
	if m, err := v.mountOn(path); m == nil && err == nil && v.state() != Dead {
		_ = dropCopies(path) // a kill may have cut stop short; else there are none
	}
	for {
		m, err := v.settled(ctx, path)
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		if err := v.stop(m); err != nil {
			return err
		}
	}
	return v.unmount(path, unix.MNT_FORCE|unix.MNT_DETACH)
}

// stop unmounts a live mount that no pod has.
func (v Volume) stop(m *mount) error {
	if err := v.Unpublish(v.scratch()); err != nil {
		return err
	}
	bind, err := findMount(func(b *mount) bool { return b.device == m.device && b.point != m.point })
	if bind != nil {
		err = status.Errorf(status.Busy, "the volume %s is still mounted on %s; unpublish it first", v.id, bind.point)
	}
	if err != nil {
		return err
	}
	_ = unix.Statfs(m.point, new(unix.Statfs_t)) // waits for closed files, since the mount knows this program's name
	if err := v.unmount(m.point, 0); err != nil {
		return err
	}
	return dropCopies(m.point)
}

// dropCopies ends the private copies of a mount in containers that have the host's root. Only rmdir does that.
func dropCopies(point string) error {
	if err := unix.Rmdir(point); err != nil {
		return pathError("rmdir", point, err)
	}
	return os.Mkdir(point, 0o750)
}

package rig

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/servers"
)

// Options say what cluster to start.
type Options = servers.Options

// Cluster is a running cluster.
type Cluster struct {
	*servers.Cluster
	t      testing.TB
	mounts []*Mount
}

// Mount is one mount. After Kill its mount point is stale.
type Mount struct {
	Dir   string // the mount point
	c     *Cluster
	role  mountRole
	abort *time.Timer // nil if the test has no timeout
	*process.Process
}

// Main runs the tests, or a daemon if the rig has started this process as one. TestMain must call it.
func Main(m *testing.M) {
	servers.RunRole(new(mountRole))
	os.Exit(m.Run())
}

// Start starts a cluster as servers.Start does. Its mounts are unmounted when the test ends.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := &Cluster{Cluster: servers.Start(t, o), t: t}
	t.Cleanup(c.unmountAll)
	return c
}

// Mount mounts the whole file system and returns the mount point.
func (c *Cluster) Mount(t testing.TB) string {
	t.Helper()
	return c.MountWith(t, MountOptions{}).Dir
}

// MountOptions say what to mount, and how. The zero value mounts the whole file system with the defaults.
type MountOptions struct {
	Path    string        // the directory of the file system to mount
	Options string        // as for 'varve mount -o'
	Timeout time.Duration // of a request; 0 waits for ever

	Credential string    // a file from AddCredential, used in place of the cluster key
	Program    string    // a varve binary that serves the mount, with a parent and a worker
	OwnPIDs    bool      // without a Program: run in a new PID namespace, which hides the callers
	Lacks      []uintptr // without a Program: Linux capabilities to drop
	Forced     bool      // Stop aborts the mount, even if programs still use it
}

// MountWith mounts the file system on a new temporary directory. It skips the test where FUSE is not available.
func (c *Cluster) MountWith(t testing.TB, o MountOptions) *Mount {
	t.Helper()
	process.NeedFuse(t)
	name := fmt.Sprintf("mount%d", len(c.mounts))
	// Not below t.TempDir, which only root may enter.
	dir, err := os.MkdirTemp("", "varve-"+name+"-")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	o.Program = cmp.Or(os.Getenv(reloadVariable), o.Program)
	m := &Mount{Dir: dir, c: c, role: mountRole{o, dir, c.ClientAddr, name}}
	c.mounts = append(c.mounts, m)
	if m.Start(); os.Getenv(reloadVariable) != "" {
		m.keepReloading()
	}
	m.abortBeforeTimeout()
	return m
}

// abortBeforeTimeout fails a test that still has the mount just before the timeout of 'go test', and aborts the mount.
// A process with a call in a hung mount cannot end, so 'go test' would wait for ever and print nothing.
func (m *Mount) abortBeforeTimeout() {
	t, ok := m.c.t.(*testing.T)
	if !ok {
		return
	}
	if deadline, ok := t.Deadline(); ok {
		m.abort = time.AfterFunc(time.Until(deadline)-5*time.Second, func() {
			fmt.Printf("%s: time is up; aborting %s\n", t.Name(), m.Dir)
			_ = pprof.Lookup("goroutine").WriteTo(os.Stdout, 1)
			t.Fail()
			_ = unix.Unmount(m.Dir, unix.MNT_FORCE|unix.MNT_DETACH)
			m.Kill() // after a lazy unmount no path leads to the mount
		})
	}
}

// Namespaces returns the clone flags with which servers.Cluster.Launch starts the mount's process.
func (r *mountRole) Namespaces() uintptr {
	if r.OwnPIDs {
		return unix.CLONE_NEWPID
	}
	return 0
}

// Start mounts again after Stop or Kill.
func (m *Mount) Start() {
	m.c.t.Helper()
	if m.role.Program == "" {
		m.Process = m.c.Launch(m.role.Name, &m.role)
	} else if err := m.startProgram(); err != nil {
		m.c.t.Fatal(err)
	}
}

// Stop unmounts, and returns when the mount has written all its data and ended.
func (m *Mount) Stop() {
	m.c.t.Helper()
	if err := m.Process.Stop(unix.SIGTERM); err != nil {
		m.c.t.Error(err)
	}
}

// AwaitEnd waits until the mount's process has ended without Stop, such as after umount(8).
func (m *Mount) AwaitEnd() {
	m.c.t.Helper()
	Eventually(m.c.t, "the mount's process ends", func() bool { return !m.Running() })
}

// Freeze stops the mount's process, as if its machine were paused, until thaw is called. Meanwhile the test must not
// start a process while it has files open there: closing them in the child would wait for the mount.
func (m *Mount) Freeze() (thaw func()) {
	_ = m.Signal(unix.SIGSTOP)
	return func() { _ = m.Signal(unix.SIGCONT) }
}

func (c *Cluster) unmountAll() {
	for _, m := range slices.Backward(c.mounts) {
		c.End(m.Process)
		// Remove the mount by force if its process was killed or has not ended.
		_ = unix.Unmount(m.Dir, unix.MNT_FORCE|unix.MNT_DETACH)
		if m.abort != nil {
			m.abort.Stop()
		}
		_ = os.Remove(m.Dir)
		if err := os.Remove(m.Dir + ".intents"); err != nil && !os.IsNotExist(err) {
			c.t.Error(err)
		}
	}
}

// Client connects a client of the library in this process, without a mount.
func (c *Cluster) Client(t testing.TB) *client.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
	defer cancel()
	cl, err := client.Connect(ctx, client.Config{Masters: c.Masters(), Key: c.Key(), Host: "test", Intents: filepath.Join(t.TempDir(), "intents")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
		defer cancel()
		if err := cl.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return cl
}

// Eventually polls until cond holds, and fails the test if that hangs.
func Eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	servers.Eventually(t, what, cond)
}

package test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/varvefs/varve/csi/internal/store"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
)

// countdown is a context that ends when it has been waited on some times, as each request does.
type countdown struct {
	context.Context
	end  func()
	left atomic.Int32
}

func (c *countdown) Done() <-chan struct{} {
	if c.left.Add(-1) < 0 {
		c.end()
	}
	return c.Context.Done()
}

// TestControllerIsInterrupted stops each operation ever later, and repeats it. Then it kills the process.
func TestControllerIsInterrupted(t *testing.T) {
	s := newSite(t, "VARVE_MASTER_SESSION_LEASE=2s")
	s.create(request("origin", 0))
	check(put(s.data("origin")+"/f", "content"))
	cfg := store.Config{Masters: s.settings.Masters, KeyFile: s.settings.KeyFile, Dir: "/kubernetes", Log: slog.New(slog.DiscardHandler)}
	steps := int32(0)
	for interrupted := true; interrupted; steps += int32(seeds.Count(4, 1)) {
		interrupted = false
		twice := func(op func(context.Context, *store.Store) error) {
			c := &countdown{}
			c.Context, c.end = context.WithCancel(s.ctx)
			c.left.Store(steps)
			if cfg.With(s.ctx, func(st *store.Store) error { return op(c, st) }) != nil {
				interrupted = true
				check(cfg.With(s.ctx, func(st *store.Store) error { return op(s.ctx, st) }))
			}
		}
		id := fmt.Sprint("n", steps)
		twice(func(ctx context.Context, st *store.Store) error { return errOf(st.CreateSnapshot(ctx, id, "origin")) })
		twice(func(ctx context.Context, st *store.Store) error {
			_, _, err := st.CreateVolume(ctx, id, store.Spec{FromSnapshot: id}, store.Range{Least: 2 << 30}, secrets)
			return err
		})
		var df syscall.Statfs_t
		if check(syscall.Statfs(s.data(id), &df)); int64(df.Blocks)*df.Frsize != 2<<30 {
			t.Errorf("%s has %d blocks", id, df.Blocks)
		}
		s.wantFile(s.data(id)+"/f", "content")
		twice(func(ctx context.Context, st *store.Store) error { return st.DeleteSnapshot(ctx, id) })
		twice(func(ctx context.Context, st *store.Store) error { return st.DeleteVolume(ctx, id) })
	}
	if t.Logf("%d steps", steps); steps < 10 {
		t.Error("too few operations were interrupted")
	}

	first := make(chan error)
	go func() { first <- errOf(s.CreateVolume(s.ctx, request("killed", 0))) }()
	for errOf(os.Stat(s.all+"/kubernetes/volumes/killed")) != nil && s.controller.Running() {
	}
	s.controller.Kill()
	t.Logf("the first call: %v", <-first)
	s.startController()
	s.delete(s.create(request("killed", 0)).VolumeId)
	s.delete("origin")
	s.awaitNothingLeft()
}

// TestControllersOverlap has a new controller finish a volume at each step of an old one, as on a node that was cut off.
func TestControllersOverlap(t *testing.T) {
	s := newSite(t)
	cfg := store.Config{Masters: s.settings.Masters, KeyFile: s.settings.KeyFile, Dir: "/kubernetes", Log: slog.New(slog.DiscardHandler)}
	for steps := int32(0); ; steps += int32(seeds.Count(4, 1)) {
		id := fmt.Sprint("n", steps)
		var made os.FileInfo
		c := &countdown{Context: s.ctx, end: sync.OnceFunc(func() {
			if errOf(s.CreateVolume(s.ctx, request(id, 0))) == nil {
				made = must(os.Stat(s.data(id)))
			}
		})}
		c.left.Store(steps)
		old := cfg.With(s.ctx, func(st *store.Store) error {
			_, _, err := st.CreateVolume(c, id, store.Spec{}, store.Range{}, secrets)
			return err
		})
		if c.left.Load() >= 0 {
			return
		}
		c.end()
		if now, err := os.Stat(s.data(id)); made != nil && !os.SameFile(made, now) {
			t.Errorf("%s is gone or replaced (%v); the old controller: %v", id, err, old)
		}
	}
}

func TestNodeIsKilled(t *testing.T) {
	h := newSite(t).newHost("node")
	v := h.create(request("v", 0))

	// The driver dies while its request waits for the mounter.
	check(h.mounter.Signal(syscall.SIGSTOP))
	first := make(chan error)
	go func() { first <- h.stage(v, secrets) }()
	h.awaitMetric(h.driver, `varve_csi_mounts{state="current"} 1`)
	h.driver.Kill()
	h.wantError(<-first, codes.Unavailable, "")
	h.startDriver("first")
	check(h.mounter.Signal(syscall.SIGCONT))
	dir := h.use(v)
	mounts := h.mounter.Children()
	if len(mounts) != 1 {
		t.Fatalf("the mounts are %v", mounts)
	}

	// Without the mounter no pod starts. With the next one the mount is back, and has the names that it had answered.
	check(os.Mkdir(dir+"/made", 0o755))
	check(h.mounter.Signal(syscall.SIGKILL))
	check(process.AwaitEnd(mounts...))
	h.awaitMetric(h.driver, `varve_csi_mounts{state="dead"} 1`)
	h.await("a restarted kubelet can make the staging path", func() bool {
		return syscall.Statfs(h.staging(v), new(syscall.Statfs_t)) == nil
	})
	late, err := h.publish(v, "late", false)
	if h.wantError(err, codes.Unavailable, "varve-mounter"); errOf(os.Stat(late)) == nil || put(dir+"/f", "") == nil {
		t.Error("a pod has an empty directory")
	}
	h.startMounter()
	must(os.Stat(must(h.publish(v, "late", false)) + "/made"))
	must(os.Stat(h.use(v) + "/made"))

	// A container that keeps private copies of the mounts holds nothing up.
	agent := must(h.Background(nil, "agent", exec.Command("unshare", "--mount", "sh", "-c", "echo up; exec sleep 1000")))
	check(agent.AwaitLog("up"))
	check(h.unpublish(v, late))
	h.release(v)
	h.wantClean()

	// Nor does it after a driver has died right behind its umount(2).
	check(h.stage(v, secrets))
	agent = must(h.Background(nil, "agent2", exec.Command("unshare", "--mount", "sh", "-c", "echo up; exec sleep 1000")))
	check(agent.AwaitLog("up"))
	check(syscall.Unmount(h.staging(v), 0))
	check(h.unstage(v))
	h.wantClean()
}

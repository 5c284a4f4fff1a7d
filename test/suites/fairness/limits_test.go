package fairness

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

const mib = 1 << 20

// tenant is a cluster with the credential "t".
type tenant struct {
	*rig.Cluster
	file string
}

func startTenant(t *testing.T, o rig.Options) tenant {
	o.SessionLease = latency.Bound(10 * time.Second)
	c := rig.Start(t, o)
	return tenant{c, c.AddCredential(t, wire.CredentialArgs{Name: "t", Path: new("/")})}
}

// limit sets one rate limit of the tenant's credential, and removes the others.
func (c tenant) limit(t *testing.T, name string, limit uint64) {
	limits := map[string]uint64{name: limit}
	c.ChangeCredential(t, wire.CredentialArgs{
		Name: "t", ReadLimit: new(limits["read"]), WriteLimit: new(limits["write"]), OpsLimit: new(limits["ops"]),
	})
}

// throttled reports whether 'varve top' shows the tenant as throttled by the named limit.
func (c tenant) throttled(t *testing.T, name string) bool {
	a, err := c.Admin()
	must(t, err)
	defer a.Close()
	top, err := a.Top(t.Context())
	must(t, err)
	for _, k := range top.Limited {
		for of, limit := range k.All() {
			if of == name {
				return limit.Throttled
			}
		}
	}
	return false
}

// connect makes a client of the tenant in this process.
func (c tenant) connect(t *testing.T) *client.Client {
	cl, err := client.Connect(t.Context(), client.Config{
		Masters: c.Masters(), Credential: c.file, Host: "tenant", Intents: filepath.Join(t.TempDir(), "intents"),
	})
	must(t, err)
	t.Cleanup(func() {
		c.ChangeCredential(cleaning{t}, wire.CredentialArgs{Name: "t", WriteLimit: new(uint64(0)), OpsLimit: new(uint64(0))})
		must(t, cl.Close(context.Background()))
	})
	return cl
}

// cleaning wraps a test for use during its cleanup, when t.Context has ended.
type cleaning struct{ *testing.T }

func (cleaning) Context() context.Context { return context.Background() }

func open(t *testing.T, cl *client.Client, dir inode.Ino, name string) *client.File {
	_, f, err := cl.Create(t.Context(), wire.Make{Parent: dir, Name: name, Mode: 0o644}, syscall.O_RDWR)
	must(t, err)
	t.Cleanup(func() { _ = f.Close() }) // the file's client may already be closed
	return f
}

func write(ctx context.Context, f *client.File, data []byte, sync bool) error {
	_, err := f.WriteAt(ctx, data, 0, client.WriteFlags{Sync: sync})
	return err
}

func expect(ctx context.Context, f *client.File, data []byte) error {
	got := make([]byte, len(data))
	if _, err := f.ReadAt(ctx, got, 0); err != nil || !bytes.Equal(got, data) {
		return cmp.Or(err, errors.New("wrong bytes"))
	}
	return nil
}

// A rate limit holds for two clients together, also after a restart of the master. Each client has a directory of its
// own, since a revocation could exempt it from the limit.
func TestLimitsHold(t *testing.T) {
	const size, files = 2 * mib, 50
	c, ctx := startTenant(t, rig.Options{LocalServers: true}), t.Context()
	data, other := bytes.Repeat([]byte("12345678"), size/8), c.Client(t)
	takes := func(name string, limit uint64, work func(cl *client.Client, dir inode.Ino) error) {
		c.limit(t, name, limit)
		c.StopMaster()
		c.StartMaster()
		c.AwaitServers(3)
		dirs, errs := map[*client.Client]inode.Ino{}, make(chan error)
		for i := range 2 {
			dir, err := other.Make(ctx, wire.Make{Parent: other.Root(), Name: fmt.Sprint(name, i), What: inode.Dir, Mode: 0o755})
			must(t, err)
			must(t, write(ctx, open(t, other, dir.Attr.Ino, "old"), data, true))
			dirs[c.connect(t)] = dir.Attr.Ino
		}
		began := time.Now()
		for cl, dir := range dirs {
			go func() { errs <- work(cl, dir) }()
		}
		must(t, errors.Join(<-errs, <-errs))
		if took := time.Since(began); took < time.Second/2 || took > latency.Bound(2*time.Second) {
			t.Errorf("what the limit of %s allows in a second takes %v", name, took)
		}
	}
	takes("write", 2*size, func(cl *client.Client, dir inode.Ino) error { return write(ctx, open(t, cl, dir, "new"), data, true) })
	takes("read", 2*size, func(cl *client.Client, dir inode.Ino) error { return expect(ctx, open(t, cl, dir, "old"), data) })
	takes("ops", 2*files, func(cl *client.Client, dir inode.Ino) error {
		for n := range files {
			open(t, cl, dir, fmt.Sprint(n))
		}
		return write(ctx, open(t, cl, dir, "last"), data[:1], true)
	})
}

// A rate limit does not delay a revocation, although at that rate the tenant would need minutes to give up the file.
func TestLimitDelaysNoRevocation(t *testing.T) {
	data := bytes.Repeat([]byte("12345678"), 3*mib)
	for _, name := range []string{"write", "read"} {
		t.Run(name, func(t *testing.T) {
			c, ctx := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true}), t.Context()
			c.limit(t, name, wire.LeastByteRate)
			ours, done := open(t, c.Client(t), inode.Root, "file"), make(chan error, 1)
			if name == "read" {
				must(t, write(ctx, ours, data, true))
			}
			theirs := open(t, c.connect(t), inode.Root, "file")
			if name == "read" {
				go func() { done <- expect(ctx, theirs, data) }()
			} else {
				done <- write(ctx, theirs, data, false)
			}
			rig.Eventually(t, "the tenant is throttled", func() bool { return c.throttled(t, name) })
			prompt, cancel := context.WithTimeout(ctx, latency.Bound(time.Second))
			defer cancel()
			must(t, write(prompt, ours, data[:1], true))
			must(t, expect(ctx, ours, data))
			c.limit(t, name, 0)
			must(t, <-done)
		})
	}
}

// Closing a client writes all data that it has accepted, however long that takes under its rate limit.
func TestLimitLosesNothingAtClose(t *testing.T) {
	c, data := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true}), bytes.Repeat([]byte("12345678"), mib/4)
	c.limit(t, "write", mib)
	cl := c.connect(t)
	f := open(t, cl, inode.Root, "file")
	must(t, write(t.Context(), f, data, false))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	must(t, cl.Close(ctx))
	must(t, expect(t.Context(), open(t, c.Client(t), inode.Root, "file"), data))
}

// A mount that is stopped while in use writes the dirty pages of a mapping, even if its rate limit makes that take
// longer than it would otherwise wait.
func TestLimitLosesNoMappedPages(t *testing.T) {
	t.Parallel()
	c, data := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true}), bytes.Repeat([]byte("12345678"), mib/4)
	m := c.MountWith(t, rig.MountOptions{Credential: c.file, Forced: true})
	f, err := os.Create(m.Dir + "/file")
	must(t, err)
	defer f.Close()
	must(t, f.Truncate(int64(len(data))))
	pages, err := syscall.Mmap(int(f.Fd()), 0, len(data), syscall.PROT_WRITE, syscall.MAP_SHARED)
	must(t, err)
	defer syscall.Munmap(pages)
	copy(pages, data)
	c.limit(t, "write", wire.LeastByteRate) // only now, or the stores would have been throttled
	m.Stop()
	must(t, expect(t.Context(), open(t, c.Client(t), inode.Root, "file"), data))
}

// expiring is a context whose deadline passes when it is cancelled.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// A rate limit that arrives while a mount is ending still extends the mount's deadline for writing its data.
func TestLateLimitIsOutlasted(t *testing.T) {
	t.Parallel()
	c := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true})
	cl := c.connect(t)
	usual, expire := context.WithCancel(t.Context())
	longer, done := cl.OutlastLimits(expiring{usual})
	defer done()
	c.limit(t, "write", mib)
	rig.Eventually(t, "the mount knows its limit", cl.Limited)
	expire()
	select {
	case <-longer.Done():
		t.Error("the mount gives up at the usual time")
	case <-time.After(200 * time.Millisecond):
	}
}

// Under a write limit, the kernel keeps no more dirty pages than the mount can write during a shutdown. Removing the
// limit restores the default.
func TestLimitBoundsMappedPages(t *testing.T) {
	t.Parallel()
	c := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true})
	var st unix.Stat_t
	must(t, unix.Stat(c.MountWith(t, rig.MountOptions{Credential: c.file}).Dir, &st))
	setting := fmt.Sprintf("/sys/class/bdi/0:%d/max_ratio_fine", unix.Minor(st.Dev))
	if err := unix.Access(setting, unix.W_OK); err != nil {
		t.Skip("it needs root and Linux 6.2:", err)
	}
	for _, rate := range []uint64{wire.LeastByteRate, 0} {
		c.limit(t, "write", rate)
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			text, err := os.ReadFile(setting)
			if must(t, err); (string(text) == "10000\n") == (rate == 0) {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("under the limit %d the mount's share of dirty pages is %s", rate, text)
			}
		}
	}
}

// The bound on a limited mount's dirty pages stays while there is no master. Otherwise programs would fill the memory
// with pages during a failover.
func TestLimitOutlastsTheConnection(t *testing.T) {
	t.Parallel()
	c := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true})
	c.limit(t, "write", mib)
	cl, rates := c.connect(t), make(chan uint64, 100)
	rig.Eventually(t, "the mount knows its limit", cl.Limited)
	cl.FollowWriteLimit(func(rate uint64) { rates <- rate })
	<-rates
	c.StopMaster()
	c.StartMaster()
	if rate := <-rates; rate != mib {
		t.Errorf("after a restart of the master the limit is first %d", rate)
	}
}

// The read limit also holds for the end of a file that is being written, which comes from the writer and not from the
// chunkservers.
func TestLimitHoldsBesideAWriter(t *testing.T) {
	c, ctx := startTenant(t, rig.Options{LocalMaster: true, LocalServers: true}), t.Context()
	c.limit(t, "read", mib)
	cl, data := c.connect(t), make([]byte, mib/8)
	must(t, write(ctx, open(t, c.Client(t), inode.Root, "log"), data, true))
	n, err := cl.Lookup(ctx, inode.Root, "log")
	must(t, err)
	f, err := cl.OpenFile(ctx, n.Attr.Ino, syscall.O_RDONLY)
	must(t, err)
	defer f.Close()
	if !f.BesideWriter() {
		t.Fatal("the writer has given the file back")
	}
	began := time.Now()
	for range 9 {
		_, err := f.BeginUncachedRead(ctx, data, 0)
		must(t, err)
	}
	if took := time.Since(began); took < time.Second/2 || took > latency.Bound(2*time.Second) {
		t.Errorf("what the limit allows in a second takes %v", took)
	}
}

// A job is a workload that the programs of a mount run against a rate limit.
type job struct {
	name, limit string
	rate        uint64
	step        func(t *testing.T, path string) func(int) (int, error)
}

var jobs = []job{
	{"streams that write", "write", 20e6, stream(os.O_WRONLY, mib)},
	{"streams that read", "read", 20e6, stream(os.O_RDONLY, mib)},
	{"small synced writes", "write", 1e6, stream(os.O_WRONLY|os.O_SYNC, 16<<10)},
	{"small reads", "read", 400e3, stream(os.O_RDONLY|syscall.O_DIRECT, 4096)},
	{"creates", "ops", 500, func(t *testing.T, path string) func(int) (int, error) { return creates(t, path+".d") }},
}

// streamLength is the length of a job's file: more than the job can read or write under its rate limit.
const streamLength = 256 * mib

// stream returns a job's steps that write or read a file sequentially. Reads with O_DIRECT go to random offsets.
func stream(flags, size int) func(*testing.T, string) func(int) (int, error) {
	return func(t *testing.T, path string) func(int) (int, error) {
		f, err := os.OpenFile(path, flags|os.O_CREATE, 0o644)
		must(t, err)
		t.Cleanup(func() { must(t, f.Close()) })
		block := buffer.Get(size)
		if flags&os.O_WRONLY != 0 {
			return func(n int) (int, error) { return f.WriteAt(block, int64(n*size%streamLength)) }
		}
		return func(n int) (int, error) {
			if flags&syscall.O_DIRECT != 0 {
				n = rand.N(streamLength / size)
			}
			return f.ReadAt(block, int64(n*size%streamLength))
		}
	}
}

// Three mounts work on three chunkservers. The rates are those that programs see, from 2 to 12 s after the limit was
// lowered. Meanwhile another tenant reads what the first mount writes, and lists its directory.
func TestLimitsAreMet(t *testing.T) {
	if !measuring {
		t.Skip("make fairness")
	}
	_, released := testbed.Released(t, "0.4.0")
	for version, program := range map[string]string{"this version": "", "0.4.0": released} {
		t.Run(version, func(t *testing.T) {
			c := startTenant(t, rig.Options{Limit: 4 << 30})
			other := c.Mount(t)
			for i := range 3 {
				must(t, os.WriteFile(fmt.Sprint(other, "/", i), bytes.Repeat([]byte{1}, streamLength), 0o644))
			}
			for _, j := range jobs {
				t.Run(j.name, func(t *testing.T) { j.measure(t, c, program, other) })
			}
		})
	}
}

func (j job) measure(t *testing.T, c tenant, program, other string) {
	c.limit(t, j.limit, 3*j.rate) // so that the streams do not reach their ends
	var steps []func(int) (int, error)
	for i := range 3 {
		m := c.MountWith(t, rig.MountOptions{Credential: c.file, Program: program})
		t.Cleanup(m.Stop)
		steps = append(steps, j.step(t, fmt.Sprint(m.Dir, "/", i)))
	}
	l := startLoad(t, steps...)
	time.Sleep(time.Second)
	c.limit(t, j.limit, j.rate)
	time.Sleep(2 * time.Second)
	part := l.rate(10*time.Second) / float64(j.rate)
	shown, began := c.throttled(t, j.limit), time.Now()
	if j.limit == "ops" {
		must(t, os.WriteFile(other+"/0.d/other", nil, 0o644))
	} else {
		f, err := os.OpenFile(other+"/0", os.O_WRONLY, 0)
		must(t, err)
		_, err = f.Write([]byte{1})
		must(t, errors.Join(err, f.Close()))
	}
	took := time.Since(began)
	t.Logf("%.2f of the limit; a change there by another tenant takes %v", part, took.Round(time.Millisecond))
	c.limit(t, j.limit, 0)
	// A mount of 0.4.0 does not know its limits. Its programs fill buffers first, and it asks for slow reads twice.
	if program == "" && (part > 1.2 || took > latency.Bound(time.Second) || part < 0.8 && latency.Enforced()) {
		t.Error("that is off")
	}
	if !shown && latency.Enforced() {
		t.Error("the tenant is not shown as throttled")
	}
}

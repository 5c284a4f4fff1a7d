package client

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/test/rig/tmpfs"
	"github.com/varvefs/varve/wire"
)

var (
	testKey = []byte(servers.Key)
	bg      = context.Background()
)

func TestMain(m *testing.M) {
	servers.RunRole()
	patientDials = !latency.Enforced()
	os.Exit(tmpfs.Run(m))
}

// cluster is the servers of the rig, with clients that tests can look into.
type cluster struct {
	*servers.Cluster
	t testing.TB
}

type testChunkd = servers.Server

// startCluster starts a master and n chunkservers; with killable each of those
// is a process. The test runs beside others.
func startCluster(t testing.TB, n int, killable bool) *cluster {
	t.Helper()
	if p, ok := t.(interface{ Parallel() }); ok {
		p.Parallel() // most of a test's time is waiting
	}
	return newCluster(t, n, killable)
}

// newCluster is startCluster for a test that must have the process for itself.
func newCluster(t testing.TB, n int, killable bool) *cluster {
	t.Helper()
	return newTuned(t, n, killable, nil)
}

// newTuned makes a cluster whose chunkservers, when they are in this process, are not
// configured as usual.
func newTuned(t testing.TB, n int, killable bool, tune func(*chunkd.Config)) *cluster {
	t.Helper()
	return newLeased(t, n, killable, tune, 4*time.Second)
}

// newLeased is newTuned with the lease of the sessions given.
func newLeased(t testing.TB, n int, killable bool, tune func(*chunkd.Config), lease time.Duration) *cluster {
	t.Helper()
	c := &cluster{servers.Start(t, servers.Options{
		Servers: n, Goal: 2, Limit: 1 << 30, Backend: "posix", SessionLease: lease, SessionKeep: 10 * time.Minute,
		LocalMaster: true, LocalServers: !killable, Tune: tune, Light: true,
	}), t}
	c.awaitRegistered()
	return c
}

// awaitRegistered waits until a chunk can be placed on enough chunkservers.
func (c *cluster) awaitRegistered() {
	t := c.t
	t.Helper()
	probe := c.connect(func(cfg *Config) { cfg.Intents = "" }) // the answer to a create brings a lease
	eventually(t, "the chunkservers are registered", func() bool {
		fs, err := probe.StatFS(bg)
		return err == nil && fs.Total > 0 && c.allRegistered(probe)
	})
	if err := probe.Close(bg); err != nil {
		t.Fatal(err)
	}
}

// allRegistered says whether a new chunk gets the copies of the default goal.
func (c *cluster) allRegistered(probe *Client) bool {
	for _, d := range c.Servers {
		if d.Local != nil && d.Local.Ready() != nil {
			return false
		}
	}
	_, f, err := probe.Create(bg, wire.Make{Parent: probe.Root(), Name: "probe", Mode: 0o644}, syscall.O_RDWR)
	if err != nil {
		return false
	}
	defer f.Close()
	f.n.mu.Lock()
	w := f.n.data.Chunk(0)
	ok := w != nil && len(w.Loc().Replicas) >= min(2, len(c.Servers))
	f.n.mu.Unlock()
	return probe.Remove(bg, probe.Root(), "probe", false) == nil && ok
}

// connect makes a client that is closed with the test.
func (c *cluster) connect(change func(*Config)) *Client {
	c.t.Helper()
	cfg := Config{
		Masters: []string{c.ClientAddr}, Key: testKey, Host: "test", Log: c.Log("client"), Metrics: metrics.NewSet(), Intents: filepath.Join(c.t.TempDir(), "intents"),
		Machine: Machine{Cores: 64}, // several connections to each chunkserver
	}
	if change != nil {
		change(&cfg)
	}
	ctx, cancel := context.WithTimeout(bg, latency.Bound(15*time.Second))
	defer cancel()
	cl, err := Connect(ctx, cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(bg, latency.Bound(10*time.Second))
		defer cancel()
		if err := cl.Close(ctx); err != nil {
			c.t.Errorf("close: %v", err)
		}
	})
	return cl
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if err := process.Await(latency.Bound(20*time.Second), what, ok); err != nil {
		t.Fatal(err)
	}
}

// create makes a file and fails the test if it can't.
func create(t testing.TB, c *Client, name string) *File {
	t.Helper()
	_, f, err := c.Create(bg, wire.Make{Parent: c.Root(), Name: name, Mode: 0o644}, syscall.O_RDWR)
	if err != nil {
		t.Fatalf("create %s: %v", name, err)
	}
	return f
}

// open opens a file by name, and takes R from its writer.
func open(t testing.TB, c *Client, name string) *File {
	t.Helper()
	node, err := c.Lookup(bg, c.Root(), name)
	if err != nil {
		t.Fatalf("lookup %s: %v", name, err)
	}
	f, err := c.OpenFile(bg, node.Attr.Ino, syscall.O_RDWR)
	if err == nil && f.BesideWriter() {
		_, err = f.ReadAt(bg, nil, 0)
	}
	if err != nil {
		t.Fatalf("open %s: %v", name, err)
	}
	return f
}

func write(t testing.TB, f *File, p []byte, off int64) {
	t.Helper()
	for len(p) > 0 {
		n, err := f.WriteAt(bg, p[:min(len(p), blockSize)], off, WriteFlags{})
		if err != nil {
			t.Fatalf("write at %d: %v", off, err)
		}
		p, off = p[n:], off+int64(n)
	}
}

func read(t testing.TB, f *File, off int64, n int) []byte {
	t.Helper()
	p := make([]byte, n)
	got := 0
	for got < n {
		k, err := f.ReadAt(bg, p[got:min(n, got+blockSize)], off+int64(got))
		if err != nil {
			t.Fatalf("read at %d: %v", off, err)
		}
		if k == 0 {
			break
		}
		got += k
	}
	return p[:got]
}

func attr(t testing.TB, c *Client, ino inode.Ino) inode.Attr {
	t.Helper()
	node, err := c.GetAttr(bg, ino)
	if err != nil {
		t.Fatalf("getattr %d: %v", ino, err)
	}
	return node.Attr
}

// proxy stands between a client and the master, so that they can be parted.
type proxy struct {
	ln net.Listener
	to string

	mu    sync.Mutex
	cut   bool
	mute  atomic.Bool  // the master hears nothing
	alias atomic.Bool  // it sees the address 127.0.0.2
	rate  atomic.Int64 // bytes in a second that each connection takes there; 0: any number
	late  sync.RWMutex // holds back what the master says
	conns map[net.Conn]struct{}
}

func startProxy(t testing.TB, to string) *proxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{ln: ln, to: to, conns: map[net.Conn]struct{}{}}
	t.Cleanup(func() { ln.Close(); p.part(true) })
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			go p.serve(in)
		}
	}()
	return p
}

func (p *proxy) serve(in net.Conn) {
	var d net.Dialer
	if p.alias.Load() {
		d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	}
	out, err := d.Dial("tcp", p.to)
	if err != nil {
		in.Close()
		return
	}
	p.mu.Lock()
	if p.cut {
		p.mu.Unlock()
		in.Close()
		out.Close()
		return
	}
	p.conns[in], p.conns[out] = struct{}{}, struct{}{}
	p.mu.Unlock()
	go func() {
		_, _ = io.Copy(muted{throttled{out, &p.rate}, &p.mute}, in)
		_ = out.Close()
	}()
	_, _ = io.Copy(gated{in, &p.late}, out)
	in.Close()
}

// gated waits while its gate is locked.
type gated struct {
	io.Writer
	gate *sync.RWMutex
}

func (w gated) Write(p []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.Writer.Write(p)
}

// throttled takes so many bytes in a second, unless that is 0.
type throttled struct {
	io.Writer
	rate *atomic.Int64
}

func (w throttled) Write(p []byte) (int, error) {
	if rate := w.rate.Load(); rate > 0 {
		time.Sleep(time.Duration(len(p)) * time.Second / time.Duration(rate))
	}
	return w.Writer.Write(p)
}

// muted loses what is written while off is set.
type muted struct {
	io.Writer
	off *atomic.Bool
}

func (m muted) Write(p []byte) (int, error) {
	if m.off.Load() {
		return len(p), nil
	}
	return m.Writer.Write(p)
}

// part cuts all connections and, with stay, lets no new one through.
func (p *proxy) part(stay bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = stay
	for c := range p.conns {
		c.Close()
		delete(p.conns, c)
	}
}

func (p *proxy) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = false
}

package client

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

func writeSynced(t *testing.T, f *File, p []byte, off int64) {
	t.Helper()
	write(t, f, p, off)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
}

// firstChunk is where the first chunk of a file is read, and a connection of its client to the first replica.
func firstChunk(t *testing.T, f *File) (wire.ChunkLoc, *link.Conn) {
	t.Helper()
	loc, ok, err := readFile{n: f.n}.Locate(bg, 0)
	if err != nil || !ok {
		t.Fatalf("no chunk: %v", err)
	}
	conn, err := f.n.c.servers.Get(loc.Replicas[0]).Dial(bg, servers.Read)
	if err != nil {
		t.Fatal(err)
	}
	return loc, conn
}

// useToken asks a chunkserver about a chunk with the token of its location.
func useToken(conn *link.Conn, loc wire.ChunkLoc) status.Code {
	m := &wire.Map{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: loc.Token}
	return status.CodeOf(conn.Call(bg, m, nil, &wire.MapReply{}))
}

func TestCredentialOutlivesAChunkserver(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	c := startCluster(t, 3, true)
	file := c.credential(wire.CredentialArgs{Name: "a", Path: new("/"), EncryptData: new(true)})
	a, data := c.confined(file, nil), pattern(6<<20, 1)
	f := create(t, a, "f")
	writeSynced(t, f, data[:4<<20], 0)
	loc, conn := firstChunk(t, f)
	sent := a.cfg.Metrics.GetOrCreateCounter("varve_link_sent_bytes_total").Get()
	if len(loc.Replicas) != 2 || sent > 5<<20 || a.met.resent.Get() > 0 || !conn.Encrypted() {
		t.Errorf("%d copies of 4 MiB: %d bytes sent, %d writes sent again, encrypted: %t",
			len(loc.Replicas), sent, a.met.resent.Get(), conn.Encrypted())
	}

	c.Servers[slices.IndexFunc(c.Servers, func(d *testChunkd) bool { return d.Addr == loc.Replicas[0].Addr })].Kill()
	writeSynced(t, f, data[4<<20:], 4<<20)
	b := c.confined(file, nil)
	if !bytes.Equal(read(t, open(t, b, "f"), 0, len(data)), data) {
		t.Error("the bytes differ")
	}
	if n := b.count("short_maps"); n > 0 {
		t.Errorf("%d attempts at short-circuit reads", n)
	}
}

// Tokens become void when the rule changes, and those that create copies when another master leads.
func TestCredentialRenewsItsTokens(t *testing.T) {
	c := startCluster(t, 2, false)
	a := c.confined(c.credentialFor("a"), func(cfg *Config) { cfg.Intents = "" }) // a create brings a lease
	f, data := create(t, a, "f"), pattern(1<<20, 1)
	writeSynced(t, f, data[:1<<19], 0)
	old, conn := firstChunk(t, f)
	if code := useToken(conn, old); code != status.OK || conn.Encrypted() {
		t.Fatalf("%s, encrypted: %t", code.String(), conn.Encrypted())
	}
	if _, err := c.admin().ChangeCredential(bg, wire.CredentialArgs{Name: "a", EncryptData: new(true)}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the old token is void", func() bool {
		conn, err := a.servers.Get(old.Replicas[0]).Dial(bg, servers.Read)
		return err == nil && conn.Encrypted() && useToken(conn, old) == status.BadToken
	})
	if !bytes.Equal(read(t, f, 0, 1<<19), data[:1<<19]) {
		t.Error("the bytes differ under the new rule")
	}
	writeSynced(t, f, data[1<<19:], 1<<19)

	g := create(t, a, "g")
	c.StopMaster()
	c.StartMaster()
	eventually(t, "the chunkservers are back", func() bool {
		return !slices.ContainsFunc(c.Servers, func(d *testChunkd) bool { return d.Local.Stats().Epoch <= 1 })
	})
	writeSynced(t, g, data, 0)
	b := c.connect(func(cfg *Config) { cfg.Path = "/a" })
	for _, name := range []string{"f", "g"} {
		if !bytes.Equal(read(t, open(t, b, name), 0, len(data)), data) {
			t.Errorf("the bytes of %s differ", name)
		}
	}
}

// A truncation has claimed the file and waits for a read, whose token is that of a lease and void. The lease cannot end.
func TestReadRenewsTheTokenOfALease(t *testing.T) {
	c := startCluster(t, 2, false)
	a := c.confined(c.credentialFor("a"), nil)
	f, data := create(t, a, "f"), pattern(1<<19, 1)
	writeSynced(t, f, data, 0)
	locked := func(do func() bool) bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return do()
	}
	eventually(t, "the file is claimed", func() bool { return locked(f.n.data.Claim) })
	defer locked(func() bool { f.n.data.Unclaim(); return true })
	old, conn := firstChunk(t, f)
	c.StopMaster()
	c.StartMaster()
	eventually(t, "the token is void", func() bool {
		return useToken(conn, old) == status.BadToken &&
			!slices.ContainsFunc(c.Servers, func(d *testChunkd) bool { return d.Local.Stats().Epoch <= 1 })
	})
	ctx, cancel := context.WithTimeout(bg, 30*time.Second)
	defer cancel()
	got := make([]byte, len(data))
	if _, err := f.ReadAt(ctx, got, 0); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the bytes differ: %v", err)
	}
}

// A mount that does not hear the master is locked out by the chunkservers, also by one that has restarted.
func TestChunkserversLockOut(t *testing.T) {
	t.Parallel()
	c := newLeased(t, 1, false, nil, time.Hour) // after its lease a mount reads nothing without the master
	file, p, d := c.credentialFor("a"), startProxy(t, c.ClientAddr), c.Servers[0]
	writeSynced(t, create(t, c.confined(file, nil), "f"), pattern(100, 1), 0)
	viaProxy := func(cfg *Config) { cfg.Masters = []string{p.ln.Addr().String()} }
	a, idle := c.confined(file, viaProxy), c.confined(file, viaProxy)
	f := open(t, a, "f")
	loc, conn := firstChunk(t, f)
	if code := useToken(conn, loc); code != status.OK {
		t.Fatal(code)
	}
	p.part(true)
	defer eventually(t, "the mount hears of it", func() bool { return idle.LockedOut() != nil })
	defer p.heal()

	began := time.Now()
	if _, err := c.admin().RevokeCredential(bg, "a"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the connection is closed", func() bool { return conn.Err() != nil })
	t.Logf("closed %v after the command began", time.Since(began))
	ctx, cancel := contextFor(latency.Bound(10 * time.Second))
	defer cancel()
	if _, err := f.ReadAt(ctx, make([]byte, 100), 0); status.CodeOf(err) != status.LockedOut {
		t.Errorf("read: %v", err)
	}
	eventually(t, "the mount knows without a master", func() bool { return a.LockedOut() != nil })

	d.Stop()
	d.Start()
	eventually(t, "the chunkserver has the list again", func() bool {
		conn, err := idle.servers.Get(loc.Replicas[0]).Dial(bg, servers.Read)
		if err != nil {
			return false
		}
		code := useToken(conn, loc)
		if code == status.OK {
			t.Fatal("the token is good again")
		}
		return code == status.LockedOut
	})
}

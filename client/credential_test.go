package client

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// admin connects as a tool.
func (c *cluster) admin() *admin.Client {
	c.t.Helper()
	var cl *admin.Client
	var err error
	eventually(c.t, "the master answers a tool", func() bool { // on a busy machine it can miss the time for one attempt
		cl, err = admin.Dial(bg, []string{c.ClientAddr}, testKey)
		return status.CodeOf(err) != status.Timeout
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// credential makes a credential, and returns the name of its file.
func (c *cluster) credential(args wire.CredentialArgs) string {
	c.t.Helper()
	key, name := auth.NewKey(), filepath.Join(c.t.TempDir(), "credential")
	args.Key = key.Public().String()
	r, err := c.admin().AddCredential(bg, args)
	c.writeCredential(name, key, r, err)
	return name
}

func (c *cluster) writeCredential(name string, key auth.PrivateKey, r *wire.CredentialReply, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	f := auth.File{Name: r.Credential.Name, Cluster: r.Cluster, Masters: []string{c.ClientAddr}, Key: key}
	if f.Pin, err = auth.ParsePublicKey(r.Pin); err == nil {
		err = os.WriteFile(name, []byte(f.Text()), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// confined is connect with the file of a credential.
func (c *cluster) confined(file string, change func(*Config)) *Client {
	c.t.Helper()
	return c.connect(func(cfg *Config) {
		cfg.Masters, cfg.Key, cfg.Credential = nil, nil, file
		if change != nil {
			change(cfg)
		}
	})
}

// credentialFor makes a directory below the root, and a credential of the same name for it.
func (c *cluster) credentialFor(name string) string {
	c.t.Helper()
	holder := c.connect(nil)
	if _, err := holder.Make(bg, wire.Make{Parent: inode.Root, Name: name, What: inode.Dir, Mode: 0o777}); err != nil {
		c.t.Fatal(err)
	}
	return c.credential(wire.CredentialArgs{Name: name, Path: new("/" + name)})
}

// logLines keeps what a client logs.
type logLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logLines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A revoked client fails what waits and what it has cached, says so once, and closes at once.
func TestLockedOut(t *testing.T) {
	c := startCluster(t, 1, false)
	file, log := c.credentialFor("a"), &logLines{}
	cl := c.confined(file, func(cfg *Config) {
		cfg.Log, cfg.MaxDirty = slog.New(slog.NewTextHandler(log, nil)), time.Hour
	})
	f, rival := create(t, cl, "f"), create(t, cl, "locked")
	lock := wire.Lock{Ino: rival.n.ino, Owner: 1, Type: wire.LockWrite, End: 1}
	if _, err := cl.Lock(bg, lock); err != nil {
		t.Fatal(err)
	}
	write(t, f, []byte("not written"), 0)
	waited := make(chan error, 1)
	lock.Owner, lock.Wait = 2, true
	go func() {
		_, err := cl.Lock(bg, lock)
		waited <- err
	}()
	if _, err := c.admin().RevokeCredential(bg, "a"); err != nil {
		t.Fatal(err)
	}
	errs := map[string]error{"a lock that waited": <-waited}
	_, errs["read"] = f.ReadAt(bg, make([]byte, 3), 0)
	_, errs["write"] = f.WriteAt(bg, []byte("x"), 0, WriteFlags{})
	errs["fsync"] = f.Sync(bg, false)
	_, errs["lookup"] = cl.Lookup(bg, cl.Root(), "f")
	_, errs["getattr"] = cl.GetAttr(bg, f.n.ino)
	_, _, errs["create"] = cl.Create(bg, wire.Make{Parent: cl.Root(), Name: "g", Mode: 0o644}, syscall.O_RDWR)
	cl.async.reserve(1) // as if it had been under way
	errs["close"] = cl.Close(bg)
	_, errs["a new client"] = Connect(bg, Config{Credential: file})
	for what, err := range errs {
		if !errors.Is(err, status.LockedOut) || status.Errno(err) != syscall.EACCES {
			t.Errorf("%s: %v", what, err)
		}
	}
	if text := log.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "may have been lost") ||
		!strings.Contains(text, "credential a was revoked") {
		t.Errorf("the log has:\n%s", text)
	}
}

// Before an expiry a client refuses changes and writes out, and an extension lets it go on.
func TestWriteOutBeforeExpiry(t *testing.T) {
	c := startCluster(t, 1, false)
	cl := c.confined(c.credentialFor("a"), func(cfg *Config) { cfg.MaxDirty = time.Hour })
	expireIn := func(d time.Duration) {
		if _, err := c.admin().ChangeCredential(bg, wire.CredentialArgs{Name: "a", Lifetime: new(int64(d))}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the client has the rule", func() bool { return (cl.Rule().Expires == 0) == (d == 0) })
	}
	f := create(t, cl, "f")
	expireIn(30 * time.Second)
	write(t, f, []byte("accepted"), 0)
	c.StopMaster() // the next leader does not wait for half of the lifetime
	c.StartMaster()
	eventually(t, "the client has written out", func() bool {
		changes, files := cl.identity.unwritten()
		return cl.ReadOnly() && changes == 0 && files == 0
	})
	expireIn(0)
	write(t, f, []byte("more"), 8)
	expireIn(time.Hour) // which does not wait for the dirty data
	other := c.connect(func(cfg *Config) { cfg.Path = "/a" })
	if got := read(t, open(t, other, "f"), 0, 99); string(got) != "acceptedmore" {
		t.Errorf("the file has %q", got)
	}
}

// What a killed process has left is finished only under its own credential.
func TestIntentsNeedTheirCredential(t *testing.T) {
	c := startCluster(t, 1, false)
	own, other := c.confined(c.credentialFor("a"), nil), c.confined(c.credentialFor("b"), nil)
	left := session.Left{Cluster: own.Cluster(), Session: own.ses.ID()}
	for _, cl := range []*Client{other, c.connect(nil)} {
		if err := session.Finish(bg, cl.sessionConfig(), left, nil); !errors.Is(err, session.ErrForeign) {
			t.Errorf("with the credential %q: %v", cl.cfg.Credential, err)
		}
	}
	own.stop()
	own.closing.Store(true)
	own.async.close(false)
	if err := session.Finish(bg, own.sessionConfig(), left, nil); err != nil {
		t.Error(err)
	}
}

// A client goes on with the new key in its file, and reads and writes with it.
func TestRotation(t *testing.T) {
	c := startCluster(t, 1, false)
	file, tool := c.credentialFor("a"), c.admin()
	cl := c.confined(file, nil)
	id, f := cl.ses.ID(), create(t, cl, "f")
	write(t, f, []byte("old "), 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	key := auth.NewKey()
	r, err := tool.RotateCredential(bg, wire.RotateArgs{Name: "a", Key: key.Public().String()})
	c.writeCredential(file, key, r, err)
	eventually(t, "the old key is retired", func() bool {
		if list, err := tool.Credentials(bg); err != nil || list.Credentials[0].OldKey == "" {
			return err == nil
		}
		_, _ = tool.RotateCredential(bg, wire.RotateArgs{Name: "a"})
		return false
	})
	ctx, cancel := context.WithTimeout(bg, latency.Bound(10*time.Second))
	defer cancel()
	write(t, f, []byte("new"), 4)
	if err := f.Sync(ctx, false); err != nil || cl.ses.ID() != id {
		t.Fatalf("session %d after %d: %v", cl.ses.ID(), id, err)
	}
	if got := read(t, open(t, c.confined(file, nil), "f"), 0, 9); !bytes.Equal(got, []byte("old new")) {
		t.Errorf("the file has %q", got)
	}
}

// What a truncation has cut off is not read with a credential's tokens, also by a client that does not trim it.
func TestCutOffBytesAreNotRead(t *testing.T) {
	const cut = 5000
	c := startCluster(t, 2, false)
	file, holder := c.credentialFor("a"), c.connect(nil)
	f := create(t, holder, "f")
	write(t, f, pattern(blockSize, 1), 0)
	if err := errors.Join(f.Sync(bg, false), f.Close()); err != nil {
		t.Fatal(err)
	}
	truncate(t, holder, f.Ino(), cut)
	dir, err := holder.Lookup(bg, inode.Root, "a")
	if err == nil {
		err = holder.Rename(bg, inode.Root, "f", dir.Attr.Ino, "f", 0)
	}
	if err = errors.Join(err, holder.Close(bg)); err != nil {
		t.Fatal(err)
	}
	cl := c.confined(file, nil)
	readBehind := func(loc wire.ChunkLoc, want status.Code) {
		t.Helper()
		for _, at := range loc.Replicas {
			conn, err := cl.servers.Get(at).Writer(bg, loc.Chunk)
			if err != nil {
				t.Fatal(err)
			}
			m := &wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: cut, Len: 100, Token: loc.Token}
			got := make([]byte, m.Len)
			_, err = conn.CallData(bg, m, got, &wire.ReadReply{})
			if status.CodeOf(err) != want || !bytes.Equal(got, make([]byte, m.Len)) || len(loc.Replicas) != 2 {
				t.Errorf("%s, one of %d, answers %x, %v", at.Addr, len(loc.Replicas), got, err)
			}
		}
	}
	var read wire.LayoutReply
	var leased wire.LeaseReply
	if err := cl.ses.Do(bg, &wire.Layout{Ino: f.Ino(), Count: 1}, &read, nil); err != nil {
		t.Fatal(err)
	}
	readBehind(read.Chunks[0], status.BadToken)
	err = errors.Join(cl.ses.Do(bg, &wire.Acquire{Ino: f.Ino(), Rights: inode.W}, &wire.AttrReply{}, nil),
		cl.ses.Do(bg, &wire.Lease{Ino: f.Ino(), Count: 1}, &leased, nil))
	if err != nil {
		t.Fatal(err)
	}
	readBehind(leased.Chunks[0], status.OK)
}

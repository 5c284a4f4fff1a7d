package client

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// kept is a location with its token, as a changed client would keep it.
type kept struct {
	c *Client
	wire.ChunkLoc
}

func keepToken(t *testing.T, f *File) kept {
	loc, _ := firstChunk(t, f)
	return kept{f.n.c, loc}
}

// answers reports whether every replica gives this answer to a request.
func (k kept) answers(m wire.Message, want status.Code) bool {
	return !slices.ContainsFunc(k.Replicas, func(r wire.Replica) bool {
		conn, err := k.c.servers.Get(r).Dial(bg, servers.Read)
		if err == nil {
			err = conn.Call(bg, m, nil, &wire.WriteReply{})
		}
		return status.CodeOf(err) != want
	})
}

// zeros is a write that destroys the first bytes.
func (k kept) zeros() wire.Message {
	return &wire.Write{Chunk: k.Chunk, Min: k.Min, Version: k.Version, What: wire.WriteZero, Len: 9, Token: k.Token}
}

// read returns the answer of the first replica to a read of the first n bytes.
func (k kept) read(n uint32) status.Code {
	conn, err := k.c.servers.Get(k.Replicas[0]).Dial(bg, servers.Read)
	if err != nil {
		return status.CodeOf(err)
	}
	code := make(chan status.Code, 1)
	m := &wire.Read{Chunk: k.Chunk, Min: k.Min, Version: k.Version, Len: n, Token: k.Token}
	conn.Start(m, nil, func(r *link.Reply) {
		code <- status.CodeOf(r.Err)
		r.Free()
	})
	return <-code
}

func snapshot(t testing.TB, keyed *Client, source inode.Ino, name string) {
	t.Helper()
	args, err := json.Marshal(wire.CopyArgs{
		Parent: uint64(inode.Root), Name: name, Source: uint64(source), Time: time.Now().UnixNano(),
	})
	if err == nil {
		_, err = keyed.Ask(bg, inode.Root, wire.AskCopyTree, args)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func moveOut(t testing.TB, keyed, guest *Client, name string) {
	t.Helper()
	if err := keyed.Rename(bg, guest.Root(), name, inode.Root, name, 0); err != nil {
		t.Fatal(err)
	}
}

// synchronous makes a client whose operations return when the master has answered them.
func synchronous(cfg *Config) { cfg.Intents = "" }

func TestWriteTokenEndsWithItsLease(t *testing.T) {
	c := startCluster(t, 2, false)
	guest, keyed := c.confined(c.credentialFor("a"), nil), c.connect(synchronous)
	data, all := pattern(100, 1), map[string]kept{}
	for name, take := range map[string]func(f *File, name string){
		"moved":    func(_ *File, name string) { moveOut(t, keyed, guest, name) },
		"snapshot": func(f *File, name string) { snapshot(t, keyed, f.Ino(), name) },
	} {
		f := create(t, guest, name)
		writeSynced(t, f, data, 0)
		k := keepToken(t, f)
		if !k.answers(k.zeros(), status.OK) {
			t.Fatal("the token of an open lease does not write")
		}
		writeSynced(t, f, data, 0)
		if take(f, name); !k.answers(k.zeros(), status.BadToken) {
			t.Errorf("%s: the token still writes", name)
		}
		all[name] = k
	}

	c.StopMaster()
	c.Servers[0].Stop()
	c.Servers[0].Start()
	c.StartMaster()
	for name, k := range all {
		eventually(t, "it is void after restarts", func() bool { return k.answers(k.zeros(), status.BadToken) })
		if !bytes.Equal(read(t, open(t, keyed, name), 0, len(data)), data) {
			t.Errorf("%s has changed", name)
		}
	}
}

// A lease that ends unwritten gives its version back, and the next one has the same.
func TestUnusedTokenIsNotThatOfTheNextLease(t *testing.T) {
	c := startCluster(t, 1, false)
	guest, keyed := c.confined(c.credentialFor("a"), synchronous), c.connect(synchronous)
	f := create(t, guest, "f")
	writeSynced(t, f, pattern(100, 1), 0)
	noError(t, Do(bg, keyed, &wire.Acquire{Ino: f.Ino(), Rights: inode.R}, &wire.AttrReply{})) // ends that lease
	if err := f.awaitW(bg, 0, true); err != nil {
		t.Fatal(err)
	}
	w, err := f.n.leaseFor(bg, 0)
	if err != nil || w == nil || !w.Holds() {
		t.Fatalf("no lease: %v", err)
	}
	k := kept{guest, w.Loc()}
	f.n.mu.Unlock()

	moveOut(t, keyed, guest, "f")
	outside := open(t, keyed, "f")
	writeSynced(t, outside, []byte("secret"), 0)
	if loc, _ := firstChunk(t, outside); loc.Version != k.Version {
		t.Fatalf("version %d after %d: this test shows nothing", loc.Version, k.Version)
	}
	if code := k.read(6); code != status.BadToken || !k.answers(k.zeros(), status.BadToken) {
		t.Errorf("the token reads (%s) or writes", code.String())
	}
}

func TestReadTokenEndsWhenTheFileLeaves(t *testing.T) {
	c := startCluster(t, 1, false)
	keyed := c.connect(synchronous)
	var all []kept
	for name, leave := range map[string]func(guest *Client, name string){
		"moved": func(guest *Client, name string) { moveOut(t, keyed, guest, name) },
		"linked": func(guest *Client, name string) {
			n, err := keyed.Lookup(bg, guest.Root(), name)
			if err == nil {
				_, err = keyed.Link(bg, n.Attr.Ino, inode.Root, name)
			}
			if err == nil {
				err = keyed.Remove(bg, guest.Root(), name, false)
			}
			if err != nil {
				t.Fatal(err)
			}
		},
	} {
		guest := c.confined(c.credentialFor("of-"+name), nil)
		inside := c.connect(func(cfg *Config) { cfg.Path, cfg.Intents = "/of-"+name, "" })
		f := create(t, inside, name)
		writeSynced(t, f, pattern(100, 1), 0)
		writeSynced(t, create(t, inside, "stays"), pattern(100, 2), 0)

		// A changed client asks without R, while the other one writes.
		var layout wire.LayoutReply
		if err := guest.ses.Do(bg, &wire.Layout{Ino: f.Ino(), Count: 1}, &layout, nil); err != nil {
			t.Fatal(err)
		}
		k, stays := kept{guest, layout.Chunks[0]}, open(t, guest, "stays")
		if code := k.read(100); code != status.OK {
			t.Fatal(code)
		}
		if writeSynced(t, f, []byte("later"), 0); k.read(5) == status.OK {
			t.Errorf("%s: the token reads what was written later", name)
		}
		leave(guest, name)
		all = append(all, k)
		defer func() {
			if !bytes.Equal(read(t, stays, 0, 100), pattern(100, 2)) {
				t.Errorf("%s: the file that stays differs", name)
			}
		}()
	}
	began := time.Now()
	for _, k := range all {
		eventually(t, "the token is void", func() bool { return k.read(5) == status.BadToken })
	}
	t.Logf("void after %v", time.Since(began))
}

func TestReadOnlyTokenEndsWhereTheFileWasCut(t *testing.T) {
	c := startCluster(t, 1, false)
	f := create(t, c.connect(nil), "f")
	writeSynced(t, f, pattern(100, 1), 0)
	if _, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize, Size: 10}); err != nil {
		t.Fatal(err)
	}
	guest := c.confined(c.credential(wire.CredentialArgs{Name: "a", Path: new("/"), ReadOnly: new(true)}), nil)
	n, err := guest.Lookup(bg, guest.Root(), "f")
	if err == nil {
		f, err = guest.OpenFile(bg, n.Attr.Ino, uint32(os.O_RDONLY))
	}
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read(t, f, 0, 100), pattern(100, 1)[:10]) {
		t.Error("the bytes differ")
	}
	if code := keepToken(t, f).read(11); code != status.BadToken {
		t.Errorf("behind the end: %s", code.String())
	}
}

// A new leader voids all tokens. It renews that of an open lease at once, although a chunkserver is missing.
func TestLeaseOfACredentialOutlastsTheLeader(t *testing.T) {
	c := startCluster(t, 3, false)
	guest, data := c.confined(c.credentialFor("a"), nil), pattern(200, 1)
	f := create(t, guest, "f")
	writeSynced(t, f, data[:100], 0)
	k := keepToken(t, f)
	c.StopMaster()
	for _, d := range c.Servers {
		if !slices.ContainsFunc(k.Replicas, func(r wire.Replica) bool { return r.Addr == d.Addr }) {
			d.Stop()
		}
	}
	c.StartMaster()
	eventually(t, "the token is void", func() bool {
		return k.answers(&wire.DiskOf{Chunk: k.Chunk, Min: k.Min, Version: k.Version, Token: k.Token}, status.BadToken)
	})
	write(t, f, data[100:], 100)
	ctx, cancel := contextFor(20 * time.Second) // the master would wait 30 s for the chunkserver
	defer cancel()
	if err := f.Sync(ctx, false); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read(t, open(t, c.connect(func(cfg *Config) { cfg.Path = "/a" }), "f"), 0, 200), data) {
		t.Error("the bytes differ")
	}
}

// A mount that does not hear the master, and writes.
func TestChunkserversLockOutAWriter(t *testing.T) {
	c := startCluster(t, 2, false)
	file, p, log := c.credentialFor("a"), startProxy(t, c.ClientAddr), &logLines{}
	guest := c.confined(file, func(cfg *Config) {
		cfg.Masters = []string{p.ln.Addr().String()}
		cfg.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))
	})
	f := create(t, guest, "f")
	writeSynced(t, f, pattern(100, 1), 0)
	k := keepToken(t, f)
	write(t, f, pattern(100, 2), 0)
	p.part(true)
	began := time.Now()
	if _, err := c.admin().RevokeCredential(bg, "a"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the chunkservers know", func() bool {
		return guest.LockedOut() != nil || k.answers(k.zeros(), status.LockedOut)
	})
	ctx, cancel := contextFor(10 * time.Second)
	defer cancel()
	_, err := f.WriteAt(ctx, pattern(100, 3), 0, WriteFlags{})
	if err == nil {
		err = f.Sync(ctx, false)
	}
	if status.CodeOf(err) != status.LockedOut {
		p.heal()
		t.Fatalf("fsync: %v", err)
	}
	t.Logf("refused %v after the command began", time.Since(began))
	if err := guest.Close(bg); status.CodeOf(err) != status.LockedOut {
		t.Errorf("close: %v", err)
	}
	if text := log.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "may have been lost") ||
		!strings.Contains(text, "locked out") {
		t.Errorf("the log has:\n%s", text)
	}
}

// A mount fills a drop box, and writes and reads a file there, while another one empties it and takes snapshots.
func TestDropBox(t *testing.T) {
	const files = 100
	c := startCluster(t, 2, false)
	guest, keyed := c.confined(c.credentialFor("a"), nil), c.connect(synchronous)
	busy, dropped := create(t, guest, "busy"), make(chan int, files)
	var wg sync.WaitGroup
	var over atomic.Bool
	var rounds uint64
	wg.Go(func() {
		for ; !over.Load(); time.Sleep(5 * time.Millisecond) {
			rounds++
			p, got := pattern(8<<10, rounds), make([]byte, 8<<10)
			_, err := busy.WriteAt(bg, p, 0, WriteFlags{})
			if err == nil {
				err = busy.Sync(bg, false)
			}
			if err == nil {
				_, err = busy.ReadAt(bg, got, 0)
			}
			if err != nil || !bytes.Equal(got, p) {
				t.Errorf("the busy file: %v", err)
				return
			}
		}
	})
	began := time.Now()
	for range 8 {
		wg.Go(func() {
			for i := range dropped {
				if err := keyed.Rename(bg, guest.Root(), fmt.Sprint(i), inode.Root, fmt.Sprint(i), 0); err != nil {
					t.Error(err)
				}
			}
			over.Store(true)
		})
	}
	defer wg.Wait()
	drop := sync.OnceFunc(func() { close(dropped) })
	defer drop()
	for i := range files {
		f := create(t, guest, fmt.Sprint(i))
		write(t, f, pattern(100, uint64(i)), 0)
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if dropped <- i; i%(files/4) == 0 {
			snapshot(t, keyed, guest.Root(), fmt.Sprint("snapshot", i))
		}
	}
	drop()
	wg.Wait()
	t.Logf("%.0f files/s, %d writes sent again", float64(files)/time.Since(began).Seconds(), guest.met.resent.Get())
	for i := range files {
		if !bytes.Equal(read(t, open(t, keyed, fmt.Sprint(i)), 0, 100), pattern(100, uint64(i))) {
			t.Fatalf("file %d differs", i)
		}
	}
}

package client

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func readUncached(t *testing.T, f *File, off int64, n int) []byte {
	t.Helper()
	p := make([]byte, n)
	r, err := f.BeginUncachedRead(bg, p, off)
	if err == nil {
		n, err = r.End(bg)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p[:n]
}

// besideWriter has a file that one client is writing, and another client.
func besideWriter(t *testing.T) (writer, looker *Client, f *File) {
	c := startCluster(t, 2, false)
	writer, looker = c.connect(func(cfg *Config) { cfg.Intents = "" }), c.connect(nil)
	f = create(t, writer, "log")
	t.Cleanup(func() { _ = f.Close() })
	write(t, f, []byte("first\n"), 0)
	return writer, looker, f
}

func listAttrs(t *testing.T, c *Client, dir inode.Ino) map[string]inode.Attr {
	t.Helper()
	d, err := c.OpenDir(bg, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	all := map[string]inode.Attr{}
	if err := d.Read(bg, 0, func(e DirEntry) bool { all[e.Name] = e.Node.Attr; return true }); err != nil {
		t.Fatal(err)
	}
	return all
}

func holds(n *node, r inode.Rights) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.caps.Holds(r)
}

func TestLookingTakesNothingFromTheWriter(t *testing.T) {
	writer, looker, f := besideWriter(t)
	follower, err := looker.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	size := 6
	for i := range 20 {
		line := fmt.Appendf(nil, "line %d\n", i)
		write(t, f, line, int64(size))
		size += len(line)
		own := attr(t, writer, f.Ino())
		found, err := looker.Lookup(bg, looker.Root(), "log")
		for how, a := range map[string]inode.Attr{
			"lookup": found.Attr, "stat": attr(t, looker, f.Ino()), "listing": listAttrs(t, looker, looker.Root())["log"],
		} {
			if err != nil || a.Size != uint64(size) || a.Mtime != own.Mtime {
				t.Fatalf("%s: size %d, mtime %d, %v; want %d and %d", how, a.Size, a.Mtime, err, size, own.Mtime)
			}
		}
		if got := readUncached(t, follower, int64(size-len(line)), 1<<20); !bytes.Equal(got, line) {
			t.Fatalf("the follower reads %q, want %q", got, line)
		}
		if found.AttrTTL != 0 || !holds(f.n, inode.W) || holds(follower.n, inode.R) {
			t.Fatalf("round %d: the writer has lost W, or the attributes may be cached for %v", i, found.AttrTTL)
		}
	}
}

func TestFollowerOfAFastLogRevokesNothing(t *testing.T) {
	writer, looker, f := besideWriter(t)
	data := bytes.Repeat([]byte("0123456789abcde"), wire.MaxTail/4)
	write(t, f, data, 0)
	follower, err := looker.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	for _, room := range []int{wire.MaxTail, wire.MaxTail + 1, 2 * len(data)} {
		if got, want := readUncached(t, follower, 7, room), data[7:min(7+room, len(data))]; !bytes.Equal(got, want) {
			t.Errorf("%d bytes of %d, or others", len(got), len(want))
		}
	}
	if n := writer.met.recalls.Get(); !holds(f.n, inode.W) || holds(follower.n, inode.R) {
		t.Errorf("the writer has lost W, after %d revocations", n)
	}
}

func TestReadFarFromTheEndAcquiresR(t *testing.T) {
	_, looker, f := besideWriter(t)
	data := bytes.Repeat([]byte("0123456789abcdef"), wire.TailWindow/16)
	write(t, f, data, 0)
	reader, err := looker.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if got := readUncached(t, reader, 0, 2*len(data)); !bytes.Equal(got, data) || !holds(reader.n, inode.R) {
		t.Errorf("%d bytes of %d; R is held: %v", len(got), len(data), holds(reader.n, inode.R))
	}
}

func TestLookingShowsWhatTheWriterHasSet(t *testing.T) {
	c := startCluster(t, 2, false)
	writer, looker := c.connect(nil), c.connect(nil)
	f := create(t, writer, "log")
	defer f.Close()
	listAttrs(t, looker, looker.Root())
	write(t, f, []byte("x"), 0)
	if _, err := writer.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: 0o600}); err != nil {
		t.Fatal(err)
	}
	if a := attr(t, looker, f.Ino()); a.Mode != 0o600 || a.Size != 1 {
		t.Errorf("mode %o, size %d", a.Mode, a.Size)
	}
}

func TestFileOpenedBesideItsWriterOutlivesItsName(t *testing.T) {
	writer, looker, f := besideWriter(t)
	reader, err := looker.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	if err != nil || !reader.BesideWriter() {
		t.Fatalf("open: %v, or it took R", err)
	}
	if err := errors.Join(f.Close(), writer.Remove(bg, writer.Root(), "log", false)); err != nil {
		t.Fatal(err)
	}
	if got := readUncached(t, reader, 0, 100); string(got) != "first\n" {
		t.Errorf("the removed file has %q", got)
	}
	_ = reader.Close()
	eventually(t, "the file is freed", func() bool {
		return status.CodeOf(Do(bg, writer, &wire.GetAttr{Ino: f.Ino()}, &wire.AttrReply{})) == status.Stale
	})
}

func TestSyncCoversWhatAnotherMountHasWritten(t *testing.T) {
	_, looker, f := besideWriter(t)
	other, err := looker.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	noError(t, other.Sync(bg, false))
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	if f.n.holdsW() || f.n.data.Pending() {
		t.Error("the writer has not made its bytes durable")
	}
}

func TestFileIsHandedOverAfterClose(t *testing.T) {
	_, looker, f := besideWriter(t)
	noError(t, f.Flush(bg))
	if got, err := looker.GetAttr(bg, f.Ino()); err != nil || got.Attr.Size != 6 || got.AttrTTL == 0 {
		t.Errorf("%+v: %v", got, err)
	}
}

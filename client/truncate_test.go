package client

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestStatBesideUtimes: while the master is being told of another time of writing, a mount that knows
// nothing else of the file shows it as the master does.
func TestStatBesideUtimes(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	f := create(t, a, "f")
	defer f.Close()
	write(t, f, []byte("short"), 0)
	g := open(t, b, "f")
	defer g.Close()
	write(t, g, []byte("longer than before"), 0)
	f.n.mu.Lock()
	known, claimed := f.n.known, f.n.data.Claim() // as truncateTo does without W
	f.n.mu.Unlock()
	if known || !claimed {
		t.Fatalf("known: %v, claimed: %v", known, claimed)
	}
	if got := attr(t, a, f.n.ino).Size; got != 18 {
		t.Errorf("size %d, the other mount has written 18 bytes", got)
	}
	f.n.mu.Lock()
	f.n.data.Unclaim()
	f.n.mu.Unlock()
}

func truncate(t *testing.T, c *Client, ino inode.Ino, size uint64) {
	t.Helper()
	if _, err := c.SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetSize, Size: size}); err != nil {
		t.Fatal(err)
	}
}

// TestWritesBetweenTruncations sees that another mount finds what was written between two
// truncations, of which the master had heard nothing when the second one came.
func TestWritesBetweenTruncations(t *testing.T) {
	const cut, put = -1, 0 // kinds of steps
	type step struct {
		kind int
		at   int
		data string
	}
	cases := []struct {
		name  string
		steps []step
		want  string
	}{
		{"down, down", []step{{put, 0, "AAAAAAAA"}, {cut, 4, ""}, {put, 4, "BBBB"}, {cut, 6, ""}}, "AAAABB"},
		{"down, up", []step{{put, 0, "AAAAAAAA"}, {cut, 4, ""}, {put, 4, "BBBB"}, {cut, 10, ""}}, "AAAABBBB\x00\x00"},
		{"up, up", []step{{put, 0, "AAAA"}, {cut, 6, ""}, {put, 6, "BBBB"}, {cut, 12, ""}}, "AAAA\x00\x00BBBB\x00\x00"},
		{"up, down", []step{{put, 0, "AAAA"}, {cut, 6, ""}, {put, 6, "BBBB"}, {cut, 8, ""}}, "AAAA\x00\x00BB"},
		{"the same, up", []step{{put, 0, "AAAA"}, {cut, 4, ""}, {put, 4, "BBBB"}, {cut, 10, ""}}, "AAAABBBB\x00\x00"},
		{"no bytes come back", []step{{put, 0, "AAAAAAAA"}, {cut, 4, ""}, {put, 4, "BBBB"}, {cut, 6, ""}, {cut, 8, ""}}, "AAAABB\x00\x00"},
		{"first cut, then written", []step{{cut, 6, ""}, {put, 2, "BB"}, {cut, 5, ""}, {cut, 8, ""}}, "\x00\x00BB\x00\x00\x00\x00"},
	}
	cl := startCluster(t, 3, false)
	a, b := cl.connect(nil), cl.connect(nil)
	for _, sent := range []bool{false, true} { // before each cut
		for i, tc := range cases {
			name := fmt.Sprintf("%s, sent %v", tc.name, sent)
			f := create(t, a, fmt.Sprintf("%d-%v", i, sent))
			for _, s := range tc.steps {
				if s.kind == put {
					write(t, f, []byte(s.data), int64(s.at))
					continue
				}
				if sent {
					f.n.mu.Lock()
					err := f.n.flush(bg)
					f.n.mu.Unlock()
					if err != nil {
						t.Fatal(err)
					}
				}
				truncate(t, a, f.Ino(), uint64(s.at))
			}
			_ = f.Close()
			g := open(t, b, fmt.Sprintf("%d-%v", i, sent))
			if got := read(t, g, 0, 100); string(got) != tc.want {
				t.Errorf("%s: another mount reads %q instead of %q", name, got, tc.want)
			}
			_ = g.Close()
		}
	}
}

// foreseen makes a file whose next write is sent as durable at once, as it is in a log of a
// database, and cuts it to size: the trim that follows is durable later than the write.
func foreseen(t *testing.T, c *Client, size uint64) *File {
	t.Helper()
	f := create(t, c, "log")
	write(t, f, pattern(200000, 1), 0)
	for range writeback.SinglyMost {
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		write(t, f, pattern(100, 2), 5000)
	}
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	truncate(t, c, f.Ino(), size)
	return f
}

// awaitDurable waits until everything but trims is on the disks.
func awaitDurable(t *testing.T, f *File) {
	t.Helper()
	eventually(t, "the write is durable", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return f.n.data.Settled(f.n.data.Stamp()) // and what is accepted was asked to be durable
	})
}

// TestDurableOverTrim sees that bytes which are durable before the trim under them are read.
func TestDurableOverTrim(t *testing.T) {
	a := startCluster(t, 3, false).connect(func(c *Config) { c.MaxDirty = time.Hour })
	f := foreseen(t, a, 100000)
	defer f.Close()
	data := pattern(20000, 3)
	write(t, f, data, 120000)
	awaitDurable(t, f)
	if !bytes.Equal(read(t, f, 120000, len(data)), data) {
		t.Error("a trim is read instead of the newer bytes over it")
	}
}

// TestTrimSentAgain sees that a trim which is sent again to a replica takes nothing with it
// that was durable, and synced, before.
func TestTrimSentAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	cl := startCluster(t, 2, true)
	a := cl.connect(func(c *Config) { c.MaxDirty = time.Hour })
	f := foreseen(t, a, 100000)
	data := pattern(20000, 3)
	write(t, f, data, 120000)
	awaitDurable(t, f)
	cl.Servers[0].Kill()
	cl.Servers[0].Start()
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	g := open(t, cl.connect(nil), "log")
	defer g.Close()
	if !bytes.Equal(read(t, g, 120000, len(data)), data) {
		t.Error("synced bytes are lost")
	}
}

// TestSyncBesideCuts sees that a Sync returns only when the master counts the bytes as part
// of the file, though it is cut by somebody else meanwhile.
func TestSyncBesideCuts(t *testing.T) {
	a := startCluster(t, 2, false).connect(func(c *Config) { c.MaxDirty = time.Hour })
	f := foreseen(t, a, 1000)
	data := pattern(20000, 3)
	write(t, f, data, 1000)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range uint64(5) {
			if _, err := a.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: 40000 - i}); err != nil {
				t.Error(err)
			}
		}
	}()
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	f.n.mu.Lock()
	told := f.n.data.Counted()
	f.n.mu.Unlock()
	if !told {
		t.Error("Sync has returned, and the master takes the bytes for zeros")
	}
	<-done
	_ = f.Close()
}

// TestCutOfWhatHides sees that what was kept over a trim goes when the trim does.
func TestCutOfWhatHides(t *testing.T) {
	cl := startCluster(t, 3, false)
	a := cl.connect(func(c *Config) { c.MaxDirty = time.Hour })
	f := foreseen(t, a, 100000)
	defer f.Close()
	data := pattern(20000, 3)
	write(t, f, data, 99000)
	awaitDurable(t, f)
	truncate(t, a, f.Ino(), 99500)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	f.n.mu.Lock()
	if !f.n.data.AtRest() || !f.n.data.Counted() {
		t.Error("something is kept, or the master does not count it")
	}
	f.n.mu.Unlock()
	g := open(t, cl.connect(nil), "log")
	defer g.Close()
	if got := read(t, g, 99000, 1000); !bytes.Equal(got, data[:500]) {
		t.Errorf("another mount reads %d bytes", len(got))
	}
}

// TestBehindTruncation sees that what lies behind a truncation can be had as long as nobody has written there.
func TestBehindTruncation(t *testing.T) {
	cl := startCluster(t, 2, false)
	a, b := cl.connect(nil), cl.connect(nil)
	data := pattern(3*blockSize, 1)
	f := create(t, a, "f")
	defer f.Close()
	write(t, f, data, 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	clone := create(t, a, "clone") // or the master would soon have the chunk trimmed
	defer clone.Close()
	if a.shareRange(bg, f, 0, clone, 0, int64(len(data))) == 0 {
		t.Fatal("the chunk is not shared")
	}
	const cut = blockSize + 5000
	truncate(t, a, f.Ino(), cut)
	truncate(t, a, f.Ino(), uint64(len(data))-7)
	g := open(t, b, "f")
	defer g.Close()
	got := make([]byte, len(data)-7)
	collect := func(off int64, p []byte) error {
		copy(got[off:], p)
		return nil
	}
	if err := g.CutOff(bg, collect); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got[:cut], make([]byte, cut)) || !bytes.Equal(got[cut:], data[cut:len(data)-7]) {
		t.Error("the bytes behind the truncation are not what was there")
	}
	write(t, f, []byte("x"), int64(len(data))-20)
	clear(got)
	if err := g.CutOff(bg, collect); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, make([]byte, len(got))) {
		t.Error("bytes are left after a write behind the truncation")
	}
}

// A truncation drops unwritten bytes before the master refuses it. Their writer has closed the file.
func TestFailedCutFailsNextSync(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	f := create(t, l.Client, "f")
	noError(t, f.Sync(bg, false))
	write(t, f, []byte("abc"), 0)
	_, err := l.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize | 1<<15, Size: 1})
	wantError(t, status.Invalid, err)
	noError(t, f.Close())
	wantError(t, ErrWritesLost, open(t, l.Client, "f").Sync(bg, false))
}

func TestRefusedCutOfDurableBytesLosesNothing(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	f := create(t, c, "f")
	write(t, f, []byte("abc"), 0)
	noError(t, f.Sync(bg, false))
	noError(t, f.Close())
	_, err := c.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize | 1<<15, Size: 1})
	wantError(t, status.Invalid, err)
	f = open(t, c, "f")
	_, err = f.ReadAt(bg, make([]byte, 3), 0)
	noError(t, err)
	noError(t, f.Sync(bg, false))
}

// A loss would fail a link or rename that has found the file before its removal with EIO.
func TestCutOfARemovedFileLosesNothing(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	f := create(t, b, "f")
	noError(t, f.Close())
	truncate(t, a, f.Ino(), 3)
	defer a.table.get(f.Ino()).unpin()
	noError(t, b.Remove(bg, b.Root(), "f", false))
	eventually(t, "the master has freed the file", func() bool {
		return b.ses.Do(bg, &wire.GetAttr{Ino: f.Ino()}, &wire.AttrReply{}, nil) != nil
	})
	_, err := a.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: 1})
	wantError(t, status.NotFound, err)
	a.withNode(f.Ino(), func(n *node) { noError(t, n.loss.err) })
}

// A small file stays in the cache when its bytes become durable. That may happen while it is being truncated.
func TestTruncationBesideSync(t *testing.T) {
	a := startCluster(t, 1, false).connect(nil)
	for i := range 100 {
		f := create(t, a, fmt.Sprint("f", i))
		write(t, f, []byte("old"), 0)
		synced := make(chan error)
		go func() { synced <- f.Sync(bg, false) }()
		time.Sleep(time.Duration(i%20) * 20 * time.Microsecond)
		truncate(t, a, f.n.ino, 0)
		got := make([]byte, 3)
		err := errors.Join(<-synced, f.Allocate(bg, 0, 0, 3))
		_, readErr := f.ReadAt(bg, got, 0)
		if err = errors.Join(err, readErr, f.Close()); err != nil || string(got) != "\x00\x00\x00" {
			t.Fatalf("read %q: %v", got, err)
		}
	}
}

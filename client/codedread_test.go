package client

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// stripedFile makes the file "f" of 3 MiB in a class with a code, and returns it when it is a stripe.
func stripedFile(t *testing.T, c *Client, code string) (*File, []byte) {
	t.Helper()
	ask := func(what string, args []byte, err error) {
		t.Helper()
		if err == nil {
			err = c.ses.Do(bg, &wire.Admin{What: what, Args: args}, new(wire.AdminReply), nil)
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	update := wire.ClassUpdate{Keep: &code}
	args, err := json.Marshal(wire.EditClassArgs{Action: wire.ClassCreate, Name: "ec", Update: update})
	ask(wire.AskEditClass, args, err)
	ask(wire.AskSetClass, []byte(`{"ino":1,"class":"ec"}`), nil)
	f, data := create(t, c, "f"), pattern(3*blockSize, 1)
	t.Cleanup(func() { _ = f.Close() })
	// A mount writes copies for some seconds after a chunkserver was slow.
	for tries := 1; ; tries++ {
		write(t, f, data, 0)
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		loc := locationOf(t, f)
		if loc.Stripe != nil && loc.Bare {
			return f, data
		}
		if _, err := f.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize}); err != nil || tries == 5 {
			t.Fatalf("the file is not coded: %+v, %v", loc, err)
		}
		time.Sleep(3 * time.Second)
	}
}

func locationOf(t *testing.T, f *File) wire.ChunkLoc {
	t.Helper()
	loc, ok, err := readFile{f.n}.Locate(bg, 0)
	if err != nil || !ok {
		t.Fatalf("the first chunk: %v, exists %v", err, ok)
	}
	return loc
}

// stopHolder stops the chunkserver that has a part.
func (c *cluster) stopHolder(part wire.Part) {
	d := c.Servers[slices.IndexFunc(c.Servers, func(d *testChunkd) bool { return d.Addr == part.Replicas[0].Addr })]
	d.Stop()
}

// readsAs reads all of a file from the chunkservers.
func readsAs(t *testing.T, f *File, want []byte) {
	t.Helper()
	f.n.mu.Lock()
	f.n.forgetCached()
	f.n.mu.Unlock()
	if !bytes.Equal(read(t, f, 0, len(want)+1), want) {
		t.Fatal("the bytes differ")
	}
}

// TestDegradedReads: another mount reads a stripe with an overlay and a punched hole while M chunkservers stop, and
// gets an error after one more.
func TestDegradedReads(t *testing.T) {
	cl := startCluster(t, 5, false)
	f, data := stripedFile(t, cl.connect(nil), "ec(3,2)")
	readsAs(t, f, data)
	write(t, f, pattern(5000, 2), 70000)
	copy(data[70000:], pattern(5000, 2))
	if err := f.Allocate(bg, AllocPunchHole|AllocKeepSize, 8*stripe.Unit, 4*stripe.Unit); err != nil {
		t.Fatal(err)
	}
	clear(data[8*stripe.Unit : 12*stripe.Unit])
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	readsAs(t, f, data)

	g := open(t, cl.connect(func(cfg *Config) { cfg.Timeout = time.Second }), "f")
	defer g.Close()
	readsAs(t, g, data)
	parts := locationOf(t, g).Stripe.Parts
	for _, part := range parts[:2] {
		cl.stopHolder(part)
		readsAs(t, g, data)
		hole, err := g.Seek(bg, 0, SeekHole)
		next, err2 := g.Seek(bg, hole, SeekData)
		if err != nil || err2 != nil || hole != 8*stripe.Unit || next != 12*stripe.Unit {
			t.Errorf("a hole from %d to %d: %v, %v", hole, next, err, err2)
		}
	}
	cl.stopHolder(parts[4])
	g.n.mu.Lock()
	g.n.forgetCached()
	g.n.mu.Unlock()
	_, err := g.ReadAt(bg, make([]byte, chunk.Block), 0)
	if status.CodeOf(err) != status.IO {
		t.Errorf("with three of five parts away: %v", err)
	}
}

// TestRebuiltPartIsFound: a mount that holds the location of a stripe stops decoding when the lost part is rebuilt.
func TestRebuiltPartIsFound(t *testing.T) {
	cl := startCluster(t, 4, false)
	f, data := stripedFile(t, cl.connect(nil), "ec(2,1)")
	lost := locationOf(t, f).Stripe.Parts[0]
	cl.stopHolder(lost)
	eventually(t, "the mount knows the new part", func() bool {
		if got := read(t, f, 100, 100); !bytes.Equal(got, data[100:200]) {
			t.Fatal("the bytes differ")
		}
		now := locationOf(t, f).Stripe.Parts[0].Replicas
		return len(now) > 0 && now[0].Server != lost.Replicas[0].Server
	})
	cl.stopHolder(locationOf(t, f).Stripe.Parts[2])
	readsAs(t, f, data)
}

// TestCutOffRowsAreNotRead: a credential's tokens reach no row of a stripe that a truncation has cut off, and enough
// to compute all that is left.
func TestCutOffRowsAreNotRead(t *testing.T) {
	const cut, rows = 18*stripe.Unit + 5000, 7 // less than a MiB the master would turn into copies at once
	c := startCluster(t, 5, false)
	file, holder := c.credentialFor("a"), c.connect(nil)
	f, data := stripedFile(t, holder, "ec(3,2)")
	truncate(t, holder, f.Ino(), cut)
	dir, err := holder.Lookup(bg, inode.Root, "a")
	if err == nil {
		err = holder.Rename(bg, inode.Root, "f", dir.Attr.Ino, "f", 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	cl := c.confined(file, nil)
	g := open(t, cl, "f")
	defer func() { _ = g.Close() }() // it was only read
	parts := locationOf(t, g).Stripe.Parts
	for i, p := range parts {
		conn, err := cl.servers.Get(p.Replicas[0]).Writer(bg, p.Chunk)
		if err != nil {
			t.Fatal(err)
		}
		for length, want := range map[uint32]status.Code{stripe.Unit: status.OK, stripe.Unit + 1: status.BadToken} {
			loc := p.Loc()
			m := &wire.Read{
				Chunk: p.Chunk, Min: loc.Min, Version: loc.Version, Off: (rows - 1) * stripe.Unit, Len: length, Token: p.Token,
			}
			if _, err := conn.CallData(bg, m, make([]byte, length), &wire.ReadReply{}); status.CodeOf(err) != want {
				t.Errorf("%d bytes from the last row of part %d: %v", length, i, err)
			}
		}
	}
	c.stopHolder(parts[0])
	c.stopHolder(parts[3])
	readsAs(t, g, data[:cut])
}

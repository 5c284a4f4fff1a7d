package reader

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/handover"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

var (
	bg      = context.Background()
	testKey = []byte("0123456789abcdef0123456789abcdef")
)

// testFile is a file of one chunk that nobody writes.
type testFile struct {
	sync.Mutex
	size      uint64
	loc       wire.ChunkLoc
	unknown   bool                 // where it is
	next      func() wire.ChunkLoc // not nil: Locate asks it
	misplaced atomic.Int32
	pins      atomic.Int32
}

func (f *testFile) Ino() inode.Ino { return 7 }
func (f *testFile) Pin()           { f.pins.Add(1) }
func (f *testFile) Unpin()         { f.pins.Add(-1) }
func (f *testFile) Size() uint64   { return f.size }

func (f *testFile) Unwritten(_, off uint32, p []byte) []wire.Range {
	return []wire.Range{{Off: off, Len: uint32(len(p))}}
}
func (f *testFile) Unsettled(_, _, _ uint32) bool { return false }
func (f *testFile) Strays(uint32) bool            { return false }

func (f *testFile) Placed(uint32) (wire.ChunkLoc, bool) { return f.loc, !f.unknown }

func (f *testFile) Locate(context.Context, uint32) (wire.ChunkLoc, bool, error) {
	if f.next != nil {
		return f.next(), true, nil
	}
	return f.loc, true, nil
}
func (f *testFile) Misplaced(wire.ChunkLoc) { f.misplaced.Add(1) }

// testServer is a chunkserver with the bytes of one chunk, which it lends.
type testServer struct {
	data []byte
	file string // with the same bytes
	desk *handover.Desk
	srv  *link.Server

	mu     sync.Mutex   // held while it serves
	filled []wire.Range // what it says of itself in maps and sparse reads
	sumsAt uint32       // of a parity part
	sums   []byte
	bad    []uint32 // offsets that it cannot read

	refuses   atomic.Uint32 // not 0: the status.Code of all its answers
	sent      atomic.Int64  // bytes
	sumsReads atomic.Int32
	full      atomic.Bool // it takes no other connection
	hdd       atomic.Bool
	reads     atomic.Int32
	damaged   atomic.Bool                   // what it sends does not match its checksums
	hold      atomic.Pointer[chan struct{}] // not nil: reads wait until it is closed
}

func startServer(t *testing.T, data []byte) *testServer {
	t.Helper()
	s := &testServer{data: data, file: filepath.Join(t.TempDir(), "chunk")}
	if err := os.WriteFile(s.file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	if s.desk, err = handover.Open(); err != nil {
		t.Fatal(err)
	}
	cfg := link.Config{Key: testKey, Role: wire.RoleChunkd}
	accept := func(wire.Role) (link.Handler, error) {
		if s.full.Load() {
			return nil, status.Busy
		}
		return link.HandlerFunc(s.serve), nil
	}
	if s.srv, err = link.Listen("127.0.0.1:0", cfg, accept); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.srv.Close()
		_ = s.desk.Close()
	})
	return s
}

// holdReads has reads wait until release is called.
func (s *testServer) holdReads() (release func()) {
	c := make(chan struct{})
	s.hold.Store(&c)
	return func() {
		s.hold.Store(nil)
		close(c)
	}
}

func (s *testServer) fill(runs ...wire.Range) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filled = runs
}

// spoil makes the reads of the blocks at some offsets fail.
func (s *testServer) spoil(offsets ...uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bad = offsets
}

// flip changes a byte behind the back of the checksums of its stripe.
func (s *testServer) flip(at int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data[at] ^= 1
}

func (s *testServer) answer(m wire.Read) (reply *wire.ReadReply, data []byte) {
	reply = &wire.ReadReply{Rotational: s.hdd.Load()}
	if m.Sparse {
		if reply.Filled = clip(slices.Clone(s.filled), m.Off, m.Off+m.Len); len(reply.Filled) == 0 {
			return reply, nil
		}
		first, last := reply.Filled[0], reply.Filled[len(reply.Filled)-1]
		m.Off, m.Len = first.Off, last.Off+last.Len-first.Off
	}
	if s.sums != nil && m.Off >= s.sumsAt {
		s.sumsReads.Add(1)
		data = slices.Clone(s.sums[m.Off-s.sumsAt:][:m.Len])
	} else {
		data = slices.Clone(s.data[m.Off:][:m.Len])
	}
	reply.Sums = chunk.AppendSums(nil, m.Off, data)
	return reply, data
}

func (s *testServer) serve(_ *link.Conn, r *link.Request) {
	defer r.Free()
	s.mu.Lock()
	defer s.mu.Unlock()
	if code := s.refuses.Load(); code != 0 {
		r.Fail(status.Code(code))
		return
	}
	switch r.Kind {
	case wire.KindMap:
		r.Reply(&wire.MapReply{Ranges: s.filled}, nil, nil)
	case wire.KindRead:
		var m wire.Read
		if err := r.Decode(&m); err != nil {
			r.Fail(err)
			return
		}
		s.reads.Add(1)
		if slices.ContainsFunc(s.bad, func(at uint32) bool { return m.Off <= at && at < m.Off+m.Len }) {
			r.Fail(status.Corrupt)
			return
		}
		reply, data := s.answer(m)
		s.sent.Add(int64(len(data)))
		if s.damaged.Load() {
			data[0]++
		}
		if hold := s.hold.Load(); hold != nil {
			go func() {
				<-*hold
				r.Reply(reply, data, nil)
			}()
			return
		}
		r.Reply(reply, data, nil)
	case wire.KindDiskOf:
		r.Reply(&wire.DiskOfReply{Rotational: s.hdd.Load()}, nil, nil)
	case wire.KindPlaces:
		var m wire.Places
		if err := r.Decode(&m); err != nil {
			r.Fail(err)
			return
		}
		n := min(m.Len, uint32(len(s.data))-m.Off)
		r.Reply(&wire.PlacesReply{Places: []wire.Place{{Off: m.Off, Len: n, At: uint64(m.Off)}}, Sums: chunk.AppendSums(nil, m.Off, s.data[m.Off:][:n])}, nil, nil)
	case wire.KindLend:
		p, err := s.desk.Promise(func() ([]int, error) {
			fd, err := unix.Open(s.file, unix.O_RDONLY|unix.O_CLOEXEC, 0)
			return []int{fd}, err
		})
		if err != nil {
			r.Fail(err)
			return
		}
		r.Reply(&wire.LendReply{Socket: p.Socket, Ticket: p.Ticket, Proof: p.Proof}, nil, nil)
	default:
		r.Fail(status.Unsupported)
	}
}

// newTestReader returns a reader and a file that has the bytes of the servers.
func newTestReader(t *testing.T, change func(*Config), at ...*testServer) (*Reader, *testFile) {
	t.Helper()
	ctx, cancel := context.WithCancel(bg)
	var wg sync.WaitGroup
	set := metrics.NewSet()
	cfg := Config{
		Servers: servers.New(link.Config{Key: testKey, Role: wire.RoleMount, Want: wire.RoleChunkd, Metrics: set}, servers.Conns{Reads: 3, Writes: 1}),
		Metrics: set, Log: testLog, Go: func(f func()) bool { wg.Go(f); return true },
	}
	if change != nil {
		change(&cfg)
	}
	r := New(ctx, cfg)
	r.Limit(Limits{Cache: 64 << 20, Ahead: 8 << 20, Maps: 1 << 20, Files: 10})
	t.Cleanup(func() {
		cancel()
		cfg.Servers.Close()
		wg.Wait()
	})
	f := &testFile{size: uint64(len(at[0].data)), loc: wire.ChunkLoc{Chunk: 1, Version: 1, Valid: chunk.Size}}
	for i, s := range at {
		there := wire.Replica{Server: chunk.Server(i + 1), Addr: s.srv.Addr().String()}
		f.loc.Replicas = append(f.loc.Replicas, there)
		for end := time.Now().Add(latency.Bound(20 * time.Second)); ; time.Sleep(time.Millisecond) {
			if _, err := cfg.Servers.Get(there).Dial(bg, servers.Read); err == nil {
				break
			} else if time.Now().After(end) {
				t.Fatal(err)
			}
		}
	}
	return r, f
}

// read reads n bytes as a program does that has read nothing before.
func (r *Reader) read(t *testing.T, f File, off int64, n int) []byte {
	t.Helper()
	p := make([]byte, n)
	f.Lock()
	rd := r.Plan(f, new(Stream), p, off)
	f.Unlock()
	ctx, cancel := context.WithTimeout(bg, latency.Bound(20*time.Second))
	defer cancel()
	if err := rd.Do(ctx); err != nil {
		t.Fatalf("%d bytes at %d: %v", n, off, err)
	}
	return p
}

// readsShort reads until reads go to the disk.
func (r *Reader) readsShort(t *testing.T, f File) {
	t.Helper()
	for end := time.Now().Add(latency.Bound(20 * time.Second)); r.met.shortReads.Get() == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no read goes to the disk")
		}
		r.read(t, f, 0, 100)
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b)
	return b
}

func same(t *testing.T, got, want []byte) {
	t.Helper()
	if !bytes.Equal(got, want) {
		t.Error("the bytes differ")
	}
}

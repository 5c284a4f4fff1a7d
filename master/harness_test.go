package master

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/tmpfs"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { os.Exit(tmpfs.Run(m)) }

var testKey = []byte("a key that only tests have")

// testConfig makes everything that takes time short.
func testConfig(t *testing.T, dir string) Config {
	t.Helper()
	level := slog.LevelError
	if testing.Verbose() {
		level = slog.LevelDebug
	}
	return Config{
		Dir: dir, Key: testKey, Name: "test", Version: "test", Light: true,
		ClientAddr: "127.0.0.1:0", ServerAddr: "127.0.0.1:0",
		SessionLease: 2 * time.Second, SessionKeep: 4 * time.Second,
		RepairDelay: 200 * time.Millisecond, ServerWait: 3 * time.Second, Beat: 100 * time.Millisecond, keepWriters: true,
		Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})),
	}
}

// startMaster starts a master that is closed at the end of the test.
func startMaster(t *testing.T, cfg Config) *Master {
	t.Helper()
	m, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	eventually(t, "the master is ready", func() bool { return m.Ready() == nil })
	return m
}

// kill ends a master without any of the care of Close.
func kill(m *Master) {
	m.once.Do(func() {
		m.loop.exit.killed = true
		close(m.stop)
	})
	<-m.done
}

// crashCopy gives a copy of a master's directory as a power cut of the process
// would leave it.
func crashCopy(t *testing.T, dir string) string {
	t.Helper()
	for {
		to := t.TempDir()
		err := copyTree(dir, to)
		if err == nil {
			return to
		}
		if !errors.Is(err, fs.ErrNotExist) { // the journal has renamed its next file
			t.Fatal(err)
		}
	}
}

func copyTree(dir, to string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		rel, _ := filepath.Rel(dir, path)
		if d.IsDir() {
			return os.Mkdir(filepath.Join(to, rel), 0o750)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), b, 0o640)
	})
}

// eventually polls until ok.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(latency.Bound(10 * time.Second)); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		if ok() {
			return
		}
	}
	t.Fatalf("it did not come true that %s", what)
}

// mount plays a mount over a real connection.
type mount struct {
	t       *testing.T
	conn    *link.Conn
	session wire.SessionReply

	mu      sync.Mutex
	seq     uint64
	recalls []wire.RecallItem
	held    []*link.Request // recalls not answered
	hold    bool            // do not answer recalls
	shows   []wire.Glimpsed // its answer to a glimpse
	mute    bool            // do not answer glimpses and tail reads
	open    map[inode.Ino]bool
	before  func(wire.RecallItem) // runs before an answer, in a goroutine of its own

	announced *auth.Rule         // by the master, last
	asked     chan *link.Request // about its cache; the test answers
}

// dialMount connects without a session, as a mount that does not ask about quotas before it accepts.
func dialMount(t *testing.T, m *Master) *mount {
	t.Helper()
	return dialMountWithout(t, m, wire.Quotas|wire.ExactQuotas)
}

func dialMountWithout(t *testing.T, m *Master, omit wire.Features) *mount {
	t.Helper()
	mt := &mount{t: t, open: map[inode.Ino]bool{}, asked: make(chan *link.Request, 16)}
	conn, err := link.Dial(context.Background(), "tcp", m.ClientAddr().String(), link.Config{
		Key: testKey, Role: wire.RoleMount, Want: wire.RoleMaster, Client: "test mount", Omit: omit,
	}, link.HandlerFunc(mt.serve))
	if err != nil {
		t.Fatal(err)
	}
	mt.conn = conn
	t.Cleanup(conn.Close)
	return mt
}

// newMount connects and opens a session.
func newMount(t *testing.T, m *Master) *mount {
	t.Helper()
	mt := dialMount(t, m)
	mt.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &mt.session)
	return mt
}

// again connects anew and takes up the session of mt.
func (mt *mount) again(m *Master, held ...wire.Held) (*mount, error) {
	mt.t.Helper()
	next := dialMount(mt.t, m)
	next.seq, next.open, next.before = mt.seq, mt.open, mt.before
	err := next.call(&wire.SessionOpen{Session: mt.session.Session, Host: "host", Mount: "/mnt", Held: held}, &next.session)
	return next, err
}

// keepAlive pings until the test ends.
func (mt *mount) keepAlive() *mount {
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-mt.conn.Done():
				return
			case <-time.After(100 * time.Millisecond):
				mt.conn.Start(&wire.Ping{}, nil, func(r *link.Reply) { r.Free() })
			}
		}
	})
	mt.t.Cleanup(func() { close(stop); wg.Wait() })
	return mt
}

func (mt *mount) serve(_ *link.Conn, r *link.Request) {
	if r.Kind == wire.KindRuleChange { // it has nothing on its way
		var m wire.RuleChange
		if r.Decode(&m) == nil && m.Pending {
			mt.set(func() { mt.announced = &m.Rule })
		}
		r.Free()
		r.Reply(&wire.Empty{}, nil, nil)
		return
	}
	if r.Kind == wire.KindGlimpse || r.Kind == wire.KindReadTail {
		r.Free()
		mt.set(func() {
			if !mt.mute {
				r.Reply(&wire.GlimpseReply{Files: mt.shows}, nil, nil)
			}
		})
		return
	}
	if r.Kind == wire.KindListCached || r.Kind == wire.KindShed {
		r.Free()
		mt.asked <- r
		return
	}
	if r.Kind == wire.KindPing || r.Kind == wire.KindThrottle {
		r.Fail(status.Unsupported) // as mounts do with a ping; the master takes any answer to limits
		r.Free()
		return
	}
	var m wire.Recall
	if err := r.Decode(&m); err != nil {
		mt.t.Errorf("the master calls a mount: %v", err)
	}
	r.Free()
	mt.mu.Lock()
	mt.recalls = append(mt.recalls, m.Items...)
	before := mt.before
	if mt.hold {
		mt.held = append(mt.held, r)
		mt.mu.Unlock()
		return
	}
	mt.mu.Unlock()
	go func() {
		for _, item := range m.Items {
			if before != nil {
				before(item)
			}
		}
		mt.answer(r, m.Items)
	}()
}

func (mt *mount) answer(r *link.Request, items []wire.RecallItem) {
	reply := &wire.RecallReply{}
	mt.mu.Lock()
	for _, item := range items {
		if mt.open[item.Ino] {
			reply.Open = append(reply.Open, item.Ino)
		}
	}
	mt.mu.Unlock()
	r.Reply(reply, nil, nil)
}

// set changes what the mount does with recalls.
func (mt *mount) set(f func()) {
	mt.mu.Lock()
	defer mt.mu.Unlock()
	f()
}

// keepWriting holds recalls back, as a real mount does until it has committed. The master may at any tick recall W
// from the writer of a chunk that has too few copies.
func (mt *mount) keepWriting() { mt.set(func() { mt.hold = true }) }

// letGo answers the recalls that were held back.
func (mt *mount) letGo() {
	mt.mu.Lock()
	list := mt.held
	mt.held, mt.hold = nil, false
	items := slices.Clone(mt.recalls)
	mt.mu.Unlock()
	for _, r := range list {
		mt.answer(r, items)
	}
}

// recalled counts the recalls of an inode so far.
func (mt *mount) recalled(ino inode.Ino) (n int) {
	mt.mu.Lock()
	defer mt.mu.Unlock()
	for _, r := range mt.recalls {
		if r.Ino == ino {
			n++
		}
	}
	return n
}

// number gives a changing request its number.
func (mt *mount) number(req wire.Message) {
	if o, ok := req.(interface{ OnceOf() *wire.Once }); ok && o.OnceOf().Seq == 0 {
		mt.mu.Lock()
		mt.seq++
		*o.OnceOf() = wire.Once{Seq: mt.seq, Done: max(mt.seq, 100) - 100}
		mt.mu.Unlock()
	}
}

// call sends a request and waits, for at most ten seconds.
func (mt *mount) call(req, reply wire.Message) error {
	mt.number(req)
	ctx, cancel := context.WithTimeout(context.Background(), latency.Bound(10*time.Second))
	defer cancel()
	return mt.conn.Call(ctx, req, nil, reply)
}

// must is call for requests that succeed.
func (mt *mount) must(req, reply wire.Message) {
	mt.t.Helper()
	if err := mt.call(req, reply); err != nil {
		mt.t.Fatalf("%T: %v", req, err)
	}
}

// fails is call for requests that get an error.
func (mt *mount) fails(req wire.Message, want status.Code) {
	mt.t.Helper()
	if err := mt.call(req, nil); status.CodeOf(err) != want {
		mt.t.Fatalf("%T: %v, want %v", req, err, want)
	}
}

// start sends a request; the channel gets its error.
func (mt *mount) start(req, reply wire.Message) <-chan error {
	mt.number(req)
	done := make(chan error, 1)
	mt.conn.Start(req, nil, func(r *link.Reply) {
		if reply == nil {
			reply = &wire.Empty{}
		}
		err := r.Decode(reply)
		r.Free()
		done <- err
	})
	return done
}

func (mt *mount) mkfile(parent inode.Ino, name string) inode.Attr {
	mt.t.Helper()
	var e wire.EntryReply
	mt.must(&wire.Make{Parent: parent, Name: name, What: inode.File, Mode: 0o644}, &e)
	return e.Attr
}

func (mt *mount) mkdir(parent inode.Ino, name string) inode.Attr {
	mt.t.Helper()
	var e wire.EntryReply
	mt.must(&wire.Make{Parent: parent, Name: name, What: inode.Dir, Mode: 0o755}, &e)
	return e.Attr
}

func (mt *mount) lookup(parent inode.Ino, name string) wire.EntryReply {
	mt.t.Helper()
	var e wire.EntryReply
	mt.must(&wire.Lookup{Parent: parent, Name: name}, &e)
	return e
}

func (mt *mount) getattr(ino inode.Ino) wire.AttrReply {
	mt.t.Helper()
	var a wire.AttrReply
	mt.must(&wire.GetAttr{Ino: ino}, &a)
	return a
}

func (mt *mount) acquire(ino inode.Ino, r inode.Rights) inode.Rights {
	mt.t.Helper()
	var a wire.AttrReply
	mt.must(&wire.Acquire{Ino: ino, Rights: r}, &a)
	return a.Rights
}

// waits fails the test if the answer has come already.
func waits(t *testing.T, what string, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		t.Fatalf("%s did not wait: %v", what, err)
	case <-time.After(50 * time.Millisecond):
	}
}

// comes waits for an answer without error.
func comes(t *testing.T, what string, done <-chan error) {
	t.Helper()
	if err := result(t, what, done); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// result waits for an answer.
func result(t *testing.T, what string, done <-chan error) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(latency.Bound(15 * time.Second)):
		t.Fatalf("%s: no answer", what)
		return nil
	}
}

// fakeCopy is a copy of a chunk on a fake chunkserver.
type fakeCopy struct {
	version chunk.Version
	writes  uint64
	bytes   string        // what was written, for digests
	cloned  chunk.Version // at which clones of it were made
	noted   chunk.Version
	note    wire.Note
}

// fakeChunkd plays a chunkserver: it has the protocol, and no bytes.
type fakeChunkd struct {
	deaf sync.Mutex // while a test holds it, orders about tokens wait

	t    *testing.T
	id   chunk.Server
	conn *link.Conn

	mu     sync.Mutex
	copies map[chunk.ID]*fakeCopy
	news   []chunk.ID // copies that the master was not told of
	orders []wire.Message
	fail   func(wire.Message) error
	full   bool
	old    bool   // of a version that knows no notes
	addr   string // of its data port
	pid    uint32

	instead []wire.Disk // of its own disk
	fetched string      // the bytes of each copy that it is ordered to replicate
}

// newChunkd makes a chunkserver and registers it.
func newChunkd(t *testing.T, m *Master, id chunk.Server) *fakeChunkd {
	t.Helper()
	s := newFake(t, id)
	s.register(m)
	return s
}

// newFake makes a chunkserver with a data port, which the master looks for.
func newFake(t *testing.T, id chunk.Server) *fakeChunkd {
	t.Helper()
	s := &fakeChunkd{t: t, id: id, copies: map[chunk.ID]*fakeCopy{}}
	data, err := link.Listen("127.0.0.1:0", link.Config{Key: testKey, Role: wire.RoleChunkd, Name: id.String}, link.Only(nil, wire.RoleMount))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = data.Close() })
	s.addr = data.Addr().String()
	return s
}

// register connects, registers, reports and beats.
func (s *fakeChunkd) register(m *Master) {
	s.t.Helper()
	var err error
	eventually(s.t, "the master has compared what the chunkserver had before", func() bool {
		err = s.enter(m)
		return status.CodeOf(err) != status.Again
	})
	if err != nil {
		s.t.Fatal(err)
	}
	conn, ctx := s.conn, context.Background()
	report := &wire.Report{Last: true}
	s.mu.Lock()
	s.news = nil
	for id, c := range s.copies {
		report.Copies = append(report.Copies, wire.Copy{Chunk: id, Version: c.version})
	}
	s.mu.Unlock()
	if err := conn.Call(ctx, report, nil, nil); err != nil {
		s.t.Fatal(err)
	}
	eventually(s.t, "the master knows what the chunkserver has", func() bool {
		told := make(chan bool, 1)
		m.loop.in.post(func(l *loop) {
			server, _ := l.chunks.Servers.Get(s.id)
			told <- server.Reported
		})
		return <-told
	})
}

// enter connects and registers.
func (s *fakeChunkd) enter(m *Master) error {
	cfg := link.Config{Key: testKey, Role: wire.RoleChunkd, Want: wire.RoleMaster}
	if s.old {
		cfg.Omit = wire.Supported
	}
	conn, err := link.Dial(context.Background(), "tcp", m.ServerAddr().String(), cfg, link.HandlerFunc(s.serve))
	if err != nil {
		return err
	}
	s.t.Cleanup(conn.Close)
	reg := &wire.Register{Server: s.id, Addr: s.addr, Pid: s.pid, Disks: s.disks()}
	if err := conn.Call(context.Background(), reg, nil, &wire.RegisterReply{}); err != nil {
		return err
	}
	s.conn = conn
	return nil
}

func (s *fakeChunkd) disks() []wire.Disk {
	if s.instead != nil {
		return s.instead
	}
	free := uint64(100 << 30)
	if s.full {
		free = 0
	}
	return []wire.Disk{{Path: "/d", ID: uint64(s.id), Total: 200 << 30, Free: free, Backend: "posix"}}
}

// die ends the connection.
func (s *fakeChunkd) die() { s.conn.Close() }

// wrote plays a mount's write that has arrived.
func (s *fakeChunkd) wrote(loc wire.ChunkLoc, bytes string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.copies[loc.Chunk]
	if c == nil {
		c = &fakeCopy{}
		s.copies[loc.Chunk] = c
		s.news = append(s.news, loc.Chunk)
	}
	if c.version != loc.Version {
		c.version, c.writes = loc.Version, 0
	}
	if c.cloned == loc.Version {
		s.t.Errorf("chunk %v is written at version %d, of which there are clones", loc.Chunk, loc.Version)
	}
	c.writes++
	c.bytes += bytes
}

// noted plays a synced write with a note.
func (s *fakeChunkd) noted(loc wire.ChunkLoc, bytes string, n wire.Note) {
	s.wrote(loc, bytes)
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.copies[loc.Chunk]
	c.noted, c.note = loc.Version, n
}

func (s *fakeChunkd) copyOf(id chunk.ID) (fakeCopy, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.copies[id]; c != nil {
		return *c, true
	}
	return fakeCopy{}, false
}

func (s *fakeChunkd) serve(_ *link.Conn, r *link.Request) {
	if r.Kind == wire.KindPing || r.Kind == wire.KindTLSOnly {
		r.Free()
		r.Fail(status.Unsupported) // as a chunkserver does
		return
	}
	if r.Kind == wire.KindRevocations || r.Kind == wire.KindVoidTokens {
		s.deaf.Lock()
		defer s.deaf.Unlock()
		r.Free()
		r.Reply(nil, nil, nil)
		return
	}
	if reply, ok := map[wire.Kind]wire.Message{
		wire.KindFindKin: &wire.KinReply{}, wire.KindTrimMany: nil, wire.KindAskOrigins: &wire.OriginsReply{},
	}[r.Kind]; ok {
		r.Free() // it has no bytes to share or to trim, and keeps no origins
		r.Reply(reply, nil, nil)
		return
	}
	m := map[wire.Kind]wire.Message{
		wire.KindDelete: &wire.Delete{}, wire.KindSetVersion: &wire.SetVersion{},
		wire.KindReplicate: &wire.Replicate{}, wire.KindDigest: &wire.Digest{}, wire.KindLead: &wire.Lead{}, wire.KindReadNote: &wire.ReadNote{},
		wire.KindClone: &wire.Clone{}, wire.KindPeekNote: &wire.PeekNote{},
	}[r.Kind]
	if m == nil {
		s.t.Errorf("order of kind %#x", uint16(r.Kind))
		r.Fail(status.Unsupported)
		return
	}
	err := r.Decode(m)
	r.Free()
	s.mu.Lock()
	s.orders = append(s.orders, m)
	var reply wire.Message
	if err == nil && s.fail != nil {
		err = s.fail(m)
	}
	if err == nil {
		reply, err = s.obey(m)
	}
	s.mu.Unlock()
	if err != nil {
		r.Fail(err)
		return
	}
	if m.Kind() == wire.KindLead {
		go func() {
			s.tellNews()
			r.Reply(reply, nil, nil)
		}()
		return
	}
	r.Reply(reply, nil, nil)
}

// tellNews reports the copies that have appeared since the master was told last.
func (s *fakeChunkd) tellNews() {
	s.mu.Lock()
	report := &wire.Report{}
	for _, id := range s.news {
		if c := s.copies[id]; c != nil {
			report.Copies = append(report.Copies, wire.Copy{Chunk: id, Version: c.version})
		}
	}
	s.news = nil
	s.mu.Unlock()
	_ = s.conn.Call(context.Background(), report, nil, nil) // with the connection the master takes the list as it is
}

// obey carries out an order. mu is held.
func (s *fakeChunkd) obey(m wire.Message) (wire.Message, error) {
	switch m := m.(type) {
	case *wire.Delete:
		for _, k := range m.Copies {
			if c := s.copies[k.Chunk]; c != nil && c.version <= k.Version {
				delete(s.copies, k.Chunk)
			}
		}
	case *wire.SetVersion:
		c := s.copies[m.Chunk]
		switch {
		case c == nil:
			return nil, status.NoChunk
		case c.version != m.Version && (c.version < m.Min || c.version > m.Max):
			return nil, status.StaleVersion
		}
		if own := c.noted+1 == m.Version || m.Max+1 == m.Version && c.noted >= m.Min; own && m.Min < m.Version {
			c.noted = m.Version
		}
		c.version = m.Version
	case *wire.Replicate:
		s.copies[m.Loc.Chunk] = &fakeCopy{version: m.Version, bytes: s.fetched}
		if m.NameDisk {
			return &wire.DiskOfReply{}, nil
		}
	case *wire.Clone:
		from, to := s.copies[m.From], s.copies[m.To]
		switch {
		case to != nil && to.version == m.ToVersion:
			return nil, nil
		case from == nil:
			return nil, status.NoChunk
		case from.version != m.Version || to != nil:
			return nil, status.StaleVersion
		}
		from.cloned = from.version
		s.copies[m.To] = &fakeCopy{version: m.ToVersion, bytes: from.bytes}
		s.news = append(s.news, m.To)
	case *wire.PeekNote:
		return s.obey(&wire.ReadNote{Chunk: m.Chunk})
	case *wire.ReadNote:
		c := s.copies[m.Chunk]
		switch {
		case s.old:
			return nil, status.Unsupported
		case c == nil:
			return nil, status.NoChunk
		}
		return &wire.NoteReply{Version: c.version, Noted: c.noted, Note: c.note}, nil
	case *wire.Digest:
		c := s.copies[m.Chunk]
		if c == nil {
			return nil, status.NoChunk
		}
		return &wire.DigestReply{
			Version: c.version, Writes: c.writes, Length: uint32(len(c.bytes)), Blocks: []uint32{chunk.Sum([]byte(c.bytes))},
		}, nil
	}
	return nil, nil
}

// ordered counts the orders of m's type.
func (s *fakeChunkd) ordered(kind wire.Kind) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.orders {
		if m.Kind() == kind {
			n++
		}
	}
	return n
}

// slow passes over a test that waits for leases to run out.
func slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("it waits for time to pass, which -short does not")
	}
}

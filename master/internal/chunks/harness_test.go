package chunks

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	session     = pipelinetest.Session
	repairDelay = 10 * time.Second
	serverWait  = 30 * time.Second
	stripeDelay = 5 * time.Second
	tick        = 100 * time.Millisecond
)

// fakeHost adds to the fake loop what this package needs of it. It has one session.
type fakeHost struct {
	*pipelinetest.Host
	epoch     uint64
	grace     bool
	closed    bool        // the session
	preempted []inode.Ino // the arguments of RevokeWrite
	oldMounts []string    // without any feature

	// applied, if set, is told of the effects of what a part logs.
	applied func(*state.Effects)
}

func (h *fakeHost) State() *state.State       { return h.Host.State }
func (h *fakeHost) Epoch() uint64             { return h.epoch }
func (h *fakeHost) Index() uint64             { return uint64(len(h.Logged)) + h.epoch }
func (h *fakeHost) Leased() bool              { return true }
func (h *fakeHost) InGrace() bool             { return h.grace }
func (h *fakeHost) HasSession(id uint64) bool { return id == session && !h.closed }
func (h *fakeHost) RevokeWrite(ino inode.Ino) { h.preempted = append(h.preempted, ino) }

func (h *fakeHost) MountsWithout(wire.Features) []string { return h.oldMounts }

func (h *fakeHost) Timer(d time.Duration, f func()) (stop func()) {
	stopped := false
	h.After(d, func() {
		if !stopped {
			f()
		}
	})
	return func() { stopped = true }
}

func (h *fakeHost) Log(op state.Op, done func(state.Result, error)) {
	h.Host.Log(op, func(res state.Result, err error) {
		if h.applied != nil {
			h.applied(&res.Effects)
		}
		if done != nil {
			done(res, err)
		}
	})
}

func (h *fakeHost) Submit(c *pipeline.Change) {
	followed := *c
	followed.Done = func(res state.Result) {
		if h.applied != nil {
			h.applied(&res.Effects)
		}
		c.Done(res)
	}
	h.Host.Submit(&followed)
}

func (h *fakeHost) LogFor(_ uint64, op state.Op, done func(state.Result, error)) {
	h.Later(func() {
		res := h.Try(op)
		if res.Code != status.OK && res.Code != status.NoChunk { // a test may free the chunk meanwhile
			h.T.Fatalf("%s: %v", op, res.Code)
		}
		done(res, nil)
	})
}

type counter int

func (c *counter) Inc() { *c++ }

// cluster is a Manager with a fake host and fake chunkservers.
type cluster struct {
	*Manager
	t       testing.TB
	host    *fakeHost
	servers []*fakeServer // the one with identity i is at index i-1
	files   int

	recodes []*wire.Recode                        // that the chunkservers have got
	recode  func(*wire.Recode, *wire.RecodeReply) // may change the answer to one

	clones, recoveries, leaseFailures counter
}

// newCluster makes a leader with so many chunkservers that are ready.
func newCluster(t testing.TB, servers int) *cluster {
	c := &cluster{t: t, host: &fakeHost{Host: pipelinetest.New(t), epoch: 1}}
	c.host.Apply(&state.SetCluster{ID: "cluster"})
	c.Manager = New(c.host, Config{
		Dir: "/dir", RepairDelay: repairDelay, RepairPerServer: 4, MinCopies: 1, ServerWait: serverWait,
		StripeDelay: stripeDelay, StripeMin: stripe.MinLength,
		Beat: time.Second, OrderLimit: time.Minute, Log: slog.New(slog.DiscardHandler),
		Start: c.host.Now(), Signer: wire.NewSigner([]byte("key")),
		Clones: &c.clones, Recoveries: &c.recoveries, LeaseFailures: &c.leaseFailures,
	})
	c.lead()
	for range servers {
		c.addServer().join()
	}
	return c
}

func (c *cluster) lead() {
	c.host.epoch++
	c.Manager = c.Lead(func() {})
	c.host.Run()
}

// stepDown makes the master a standby, without connections.
func (c *cluster) stepDown() {
	for _, s := range c.servers {
		s.conn.Close()
	}
	c.Manager = c.StepDown()
}

// pass lets time pass in ticks.
func (c *cluster) pass(d time.Duration) {
	for end := c.host.Now().Add(d); c.host.Now().Before(end); {
		c.host.Advance(tick)
		c.host.Waits().Expire(c.term.nanos())
		c.Tick()
		c.host.Run()
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) server(id chunk.Server) *fakeServer { return c.servers[id-1] }

// create makes a file with the root's goal of 2, and leases its first chunk.
func (c *cluster) create() (inode.Ino, wire.ChunkLoc) {
	c.t.Helper()
	var placed Placed
	c.must(c.Placer.First(&placed, session, class.Of(2), &SmallFiles{}))
	c.files++
	ino := c.host.Apply(&state.Make{Parent: inode.Root, Name: fmt.Sprint(c.files), What: inode.File, Lease: true}).Ino
	return ino, c.Leases.Granted(session, Mount{}, ino, 0, 1, &placed)[0]
}

// write creates or changes the copies of a leased chunk.
func (c *cluster) write(loc wire.ChunkLoc) {
	for _, r := range loc.Replicas {
		copies, next := c.server(r.Server).copies, &fakeCopy{version: loc.Version, writes: 1}
		if old := copies[loc.Chunk]; old != nil {
			next.origin = old.origin
		}
		copies[loc.Chunk] = next
	}
}

// finish ends a lease as its writer does.
func (c *cluster) finish(ino inode.Ino, loc wire.ChunkLoc) {
	ended := c.Leases.Ending(session, []state.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}})
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5, Ended: ended}}})
	c.Leases.Ended(ended)
}

// store makes a file with one chunk at rest.
func (c *cluster) store() (inode.Ino, wire.ChunkLoc) {
	c.t.Helper()
	ino, loc := c.create()
	c.write(loc)
	c.finish(ino, loc)
	return ino, loc
}

func (c *cluster) chunk(id chunk.ID) state.ChunkInfo {
	info, _ := c.host.State().Chunk(id)
	return info
}

// wantValid checks where the valid copies of a chunk are.
func (c *cluster) wantValid(id chunk.ID, want ...chunk.Server) {
	c.t.Helper()
	have := c.Replicas.Valid(id)
	if !slices.Equal(slices.Sorted(slices.Values(have)), slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("chunk %v has valid copies on %v, want %v", id, have, want)
	}
}

// ordered counts the orders of a kind that all chunkservers have got.
func (c *cluster) ordered(kind wire.Kind) (n int) {
	for _, s := range c.servers {
		n += s.orders[kind]
	}
	return n
}

// other returns a chunkserver that is not in a location.
func (c *cluster) other(loc wire.ChunkLoc) chunk.Server {
	i := slices.IndexFunc(c.servers, func(s *fakeServer) bool { return !slices.Contains(serversOf(loc), s.reg.Server) })
	return c.servers[i].reg.Server
}

func serversOf(loc wire.ChunkLoc) (list []chunk.Server) {
	for _, r := range loc.Replicas {
		list = append(list, r.Server)
	}
	return list
}

// leaseRequest is a Change that calls Leases.Prepare for the first chunk of a file until that no longer waits.
type leaseRequest struct {
	last     *wire.WriteSet
	c        *cluster
	ino      inode.Ino
	index    uint32
	patience time.Time
	polled   bool
	have     Existing
	err      error
}

func (c *cluster) prepare(ino inode.Ino) *leaseRequest {
	r := &leaseRequest{c: c, ino: ino, patience: c.host.Now().Add(serverWait)}
	r.Retry()
	c.host.Run()
	return r
}

func (r *leaseRequest) Retry() {
	r.have, r.err = r.c.Leases.Prepare(r, &wire.Lease{Ino: r.ino, First: r.index, Count: 1, Last: r.last})
}

func (r *leaseRequest) Abort(err error)     { r.err = err }
func (r *leaseRequest) Session() uint64     { return session }
func (r *leaseRequest) Patience() time.Time { return r.patience }
func (r *leaseRequest) waiting() bool       { return r.err == wait.ErrWaiting }

func (r *leaseRequest) MarkPolled() (before bool) {
	before, r.polled = r.polled, true
	return before
}

// outcome holds what a function has passed to its callback.
type outcome[T any] struct {
	reply T
	err   error
}

// await calls start, and runs the host until start's callback has been called.
func await[T any](c *cluster, start func(done func(T, error))) (T, error) {
	c.t.Helper()
	o := outcome[T]{err: errNoAnswer}
	start(func(reply T, err error) { o = outcome[T]{reply, err} })
	if c.host.Run(); errors.Is(o.err, errNoAnswer) {
		c.t.Fatal(o.err)
	}
	return o.reply, o.err
}

var errNoAnswer = errors.New("there is no answer")

func wantCode(t *testing.T, what string, err error, want status.Code) {
	t.Helper()
	if status.CodeOf(err) != want {
		t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

// fakeServer is a chunkserver that keeps the versions of its copies, and answers orders at once.
type fakeServer struct {
	c      *cluster
	reg    wire.Register
	conn   *fakeConn
	copies map[chunk.ID]*fakeCopy
	orders map[wire.Kind]int
	silent bool          // it answers nothing
	late   wire.Kind     // orders of this kind are carried out at once, and answered by answerLate
	held   []func()      // their answers
	more   wire.Features // than those of a release

	refusesTrims bool
	brimful      bool // only the room for reclaiming is left

	revoked *wire.Revocations // the last list
	voided  []wire.VoidTokens
}

type fakeCopy struct {
	version  chunk.Version
	writes   uint64 // stands for the bytes, too
	size     uint32 // for wire.Measure and wire.TrimMany
	filled   []wire.Range
	note     wire.Note
	origin   string
	disk     uint64 // 0: it is not reported
	readOnly bool   // its disk
	bad      uint8  // a bit for each block that cannot be read
	latent   bool   // it cannot be copied, and nobody has been told why
	doubted  bool
}

func (c *cluster) addServer() *fakeServer {
	id := len(c.servers) + 1
	s := &fakeServer{c: c, copies: map[chunk.ID]*fakeCopy{}, orders: map[wire.Kind]int{}, reg: wire.Register{
		Server: chunk.Server(id), Addr: fmt.Sprintf("192.0.2.%d:9422", id), Pid: uint32(id),
		Disks: []wire.Disk{{ID: uint64(id), Path: "/disk", Total: 1 << 40, Free: 1 << 39}},
	}}
	c.servers = append(c.servers, s)
	return s
}

// register makes a new connection and registers.
func (s *fakeServer) register() (*wire.RegisterReply, error) {
	s.conn = &fakeConn{server: s, local: netip.MustParseAddr("192.0.2.200"), remote: netip.MustParseAddr("192.0.2.100")}
	return await(s.c, func(done func(*wire.RegisterReply, error)) { s.c.Registry.Register(s.conn, &s.reg, done) })
}

// report lists all copies.
func (s *fakeServer) report() (err error) {
	m := &wire.Report{Last: true}
	for id, k := range s.copies {
		m.Copies = append(m.Copies, wire.Copy{Chunk: id, Version: k.version, Disk: k.disk, Damaged: k.bad != 0})
	}
	s.c.Registry.Report(s.conn, m, func(e error) { err = e })
	s.c.host.Run()
	return err
}

func (s *fakeServer) join() {
	s.c.t.Helper()
	_, err := s.register()
	s.c.must(err)
	s.c.must(s.report())
}

// answerLate sends the answers that were held back.
func (s *fakeServer) answerLate() {
	held := s.held
	s.held = nil
	for _, answer := range held {
		answer()
	}
	s.c.host.Run()
}

func (s *fakeServer) die() {
	s.conn.Close()
	s.c.Registry.Disconnected(s.conn)
}

func (s *fakeServer) serve(m, reply wire.Message) error {
	switch m := m.(type) {
	case *wire.Replicate:
		if m.Heal {
			s.heal(m, reply.(*wire.DiskOfReply))
			return nil
		}
		source := *s.c.server(m.Loc.Replicas[0].Server).copies[m.Loc.Chunk]
		if source.latent {
			return status.Corrupt
		}
		source.version, source.readOnly = m.Version, false
		s.copies[m.Loc.Chunk] = &source
	case *wire.ReplicateMany:
		results := reply.(*wire.ReplicateManyReply)
		for _, k := range m.Copies {
			err := s.c.server(m.From[0].Server).with(k.Chunk, func(source *fakeCopy) error {
				if source.latent {
					return status.Corrupt
				}
				s.copies[k.Chunk] = &fakeCopy{version: source.version, writes: source.writes}
				return nil
			})
			results.Codes = append(results.Codes, status.CodeOf(err))
		}
	case *wire.Recode:
		s.c.serveRecode(m, reply.(*wire.RecodeReply))
	case *wire.AskOrigins:
		s.origins(m, reply.(*wire.OriginsReply))
	case *wire.Measure:
		s.measure(m, reply.(*wire.MeasureReply))
	case *wire.TrimMany:
		return s.trim(m, reply.(*wire.ReplicateManyReply))
	case *wire.Trim:
		return s.with(m.Chunk, func(k *fakeCopy) error {
			if k.version != m.Version {
				return status.StaleVersion
			}
			k.size = min(k.size, m.Off)
			return nil
		})
	case *wire.FindKin:
		s.findKin(reply.(*wire.KinReply))
	case *wire.Revocations:
		s.revoked = m
	case *wire.VoidTokens:
		s.voided = append(s.voided, *m)
	case *wire.MoveCopies:
		s.move(m, reply.(*wire.ReplicateManyReply))
	case *wire.Delete:
		for _, k := range m.Copies {
			if have := s.copies[k.Chunk]; have != nil && have.version <= k.Version {
				delete(s.copies, k.Chunk)
			}
		}
	case *wire.SetVersion:
		return s.with(m.Chunk, func(k *fakeCopy) error {
			if k.version != m.Version && (k.version < m.Min || k.version > m.Max) {
				return status.StaleVersion
			}
			if k.readOnly {
				return status.ReadOnly
			}
			k.version = m.Version
			return nil
		})
	case *wire.Clone:
		if s.brimful && !m.Replace && m.From != m.To {
			return status.NoSpace
		}
		return s.with(m.From, func(k *fakeCopy) error {
			if k.version != m.Version {
				return status.StaleVersion
			}
			s.copies[m.To] = &fakeCopy{version: m.ToVersion, writes: k.writes, size: k.size, bad: k.bad, origin: m.Origin}
			return nil
		})
	case *wire.FindWhole:
		s.findWhole(m, reply.(*wire.WholeReply))
	case *wire.PeekNote:
		return s.serve(&wire.ReadNote{Chunk: m.Chunk}, reply)
	case *wire.ReadNote:
		return s.with(m.Chunk, func(k *fakeCopy) error {
			*reply.(*wire.NoteReply) = wire.NoteReply{Version: k.version, Noted: k.version, Note: k.note}
			return nil
		})
	case *wire.Digest:
		return s.with(m.Chunk, func(k *fakeCopy) error {
			if m.Map {
				reply.(*wire.MapReply).Ranges = k.filled
				return nil
			}
			*reply.(*wire.DigestReply) = wire.DigestReply{
				Version: k.version, Length: 5, Writes: k.writes, Blocks: []uint32{uint32(k.writes)},
				Damaged: k.bad != 0, Doubted: k.doubted,
			}
			return nil
		})
	}
	return nil
}

func (s *fakeServer) with(id chunk.ID, f func(*fakeCopy) error) error {
	if k := s.copies[id]; k != nil {
		return f(k)
	}
	return status.NoChunk
}

// fakeConn is a Conn.
type fakeConn struct {
	server        *fakeServer
	local, remote netip.Addr
	err           error
}

func (c *fakeConn) Ends() (local, remote netip.Addr) { return c.local, c.remote }
func (c *fakeConn) Features() wire.Features          { return wire.Snapshots | c.server.more }
func (c *fakeConn) Err() error                       { return c.err }
func (c *fakeConn) Close()                           { c.err = status.Closed }

func (c *fakeConn) Start(m, reply wire.Message, done func(error)) {
	switch c.server.orders[m.Kind()]++; {
	case c.err != nil:
		done(c.err)
	case m.Kind() == c.server.late:
		err := c.server.serve(m, reply)
		c.server.held = append(c.server.held, func() { done(err) })
	case !c.server.silent:
		done(c.server.serve(m, reply))
	}
}

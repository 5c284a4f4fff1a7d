package send

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

func TestOnlyChangesTravel(t *testing.T) {
	for name, o := range map[string]struct {
		class string
		anew  bool
	}{"copies": {}, "overlay": {class: "ec(2,1)"}, "another stripe": {"ec(2,1)", true}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, rig.Options{}, o.class)
			ino := s.write("f", 0, noise(20<<20, 1))
			s.snap()
			s.send()
			for i, change := range []func(){
				func() { s.write("f", 5<<20, noise(chunk.Block, 2)) },
				func() { s.write("f", 9<<20+1, noise(chunk.Block, 3)) },
				func() { s.truncate("f", 15<<20+7); s.truncate("f", 30<<20) },
			} {
				if change(); o.anew { // into another stripe, as a fold would
					all := must(s.root.ReadFile(bg, "top/dir/f"))
					s.truncate("f", 0)
					s.write("f", 0, all)
				}
				s.snap()
				sent0, read0 := s.costs()
				s.send()
				sent, read := s.costs()
				t.Logf("change %d: %d bytes sent, %d read", i, sent-sent0, read-read0)
				if sent-sent0 > 64<<10 || !o.anew && read-read0 > 64<<10 || (s.locOf(ino).Stripe == nil) != (o.class == "") {
					t.Errorf("too many, or the chunk has the wrong form: %+v", s.locOf(ino))
				}
			}
		})
	}
}

func TestRandomChanges(t *testing.T) {
	for _, class := range []string{"", "ec(2,1)"} {
		t.Run(class, func(t *testing.T) {
			s := newSite(t, rig.Options{StripeDelay: time.Millisecond}, class)
			for seed := range seeds.Of(t, 20) {
				r := rand.New(rand.NewPCG(seed, 0))
				for range 5 {
					name, off, n := fmt.Sprint(r.IntN(2)), r.Int64N(3<<20)+r.Int64N(2)*(chunk.Size-1<<20), 1+r.IntN(1<<(8+r.IntN(15)))
					switch r.IntN(6) {
					case 0:
						s.truncate(name, uint64(off))
					case 1:
						s.edit(name, func(f *client.File, b blocks) {
							check(f.Allocate(bg, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, int64(n)))
							b.punch(uint64(off), uint64(off)+uint64(n))
						})
					case 2:
						s.write(name, off, bytes.Repeat([]byte{byte(r.IntN(2))}, n))
					default:
						s.write(name, off, noise(n, byte(n)))
					}
				}
				s.snap()
				s.send()
			}
			s.Servers[0].Stop()
			s.job.Base, s.got.files = nil, map[delta.ID]blocks{}
			if res := s.send(); res.Bytes > 32<<20 {
				t.Errorf("without a chunkserver holes have become data: %+v", res)
			}
		})
	}
}

func TestResumptionAndRestarts(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1}, "")
	for i := range int64(delta.MaxOpen + 10) {
		s.write("sparse", i*chunk.Size, noise(1000, byte(i)))
		s.write(fmt.Sprint(i%20), 0, bytes.Repeat([]byte("text"), 1000))
	}
	s.snap()
	s.job.Progress, s.job.Limit = new(Progress), 1<<20
	begin := time.Now()
	whole := s.send()
	if p := s.job.Progress.Read(); p.Left != 0 || p.Done != 265*chunk.Size+81_000 || whole.Bytes != 346_000 ||
		whole.Packed > 270_000 || time.Since(begin) < 150*time.Millisecond {
		t.Errorf("%+v, %+v after %v", whole, p, time.Since(begin))
	}

	cut := errors.New("cut")
	s.job.Checkpoint, s.got.files = 23, map[delta.ID]blocks{}
	s.got.checkpoint = func(p delta.Position) error { s.job.Resume = p; return cut }
	var sent uint64
	for s.job.Resume.Records < 200 {
		res, err := Send(bg, s.job, &s.got)
		if sent += res.Bytes; err != cut {
			t.Fatal(err)
		}
	}
	s.got.checkpoint = func(delta.Position) error {
		s.Servers[0].Stop()
		s.KillMaster()
		s.StartMaster()
		s.StartServer(0)
		s.got.checkpoint = nil
		return nil
	}
	if rest := s.send(); sent+rest.Bytes != whole.Bytes || s.job.Resume.Records+rest.Records != whole.Records {
		t.Errorf("%d bytes and %+v, want %+v", sent, rest, whole)
	}
	s.write("new", 0, noise(10, 1))
	s.snap()
	s.send() // with the position in another delta
}

func TestUnreadableFiles(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1}, "")
	bad, old := noise(5<<20, 1), noise(64<<10, 2)
	s.write("old", 0, old)
	s.snap()
	s.send()
	s.truncate("old", 0)
	s.write("old", 20_000, old[:100])
	delete(s.want, delta.ID(s.write("bad", 0, bad)))
	s.snap()
	s.damage(0, old[20_000:][:32])
	s.damage(0, bad[4<<20:][:32])
	s.job.Patience = 300 * time.Millisecond
	_, err := Send(bg, s.job, &s.got)
	if e, ok := errors.AsType[*UnreadableError](err); !ok || e.Path != "dir/bad" || s.got.lost != 0 {
		t.Fatal(err)
	}
	s.job.GiveUp = true
	if res := s.send(); len(res.Lost) != 1 || s.got.lost != 1 {
		t.Fatalf("%+v", res)
	}
	s.job.Again = []string{"dir/bad", "dir/old", "no/such"}
	s.snap()
	if res := s.send(); len(res.Lost) != 1 || res.Lost[0].Path != "dir/bad" || res.Bytes != 100 {
		t.Fatalf("again: %+v", res)
	}
	s.Servers[0].Stop()
	if res := must(Send(bg, s.job, &s.got)); len(res.Lost) != 2 {
		t.Fatalf("without the chunkserver: %+v", res)
	}
}

// TestChunkserversThatDoNotServe: neither a failed link nor an old version makes a file unreadable.
func TestChunkserversThatDoNotServe(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1}, "")
	var calls atomic.Int64
	for omit, want := range map[wire.Features]status.Code{0: status.Closed, wire.Mirrors: status.Unsupported} {
		ln := must(link.Listen("127.0.0.1:0", link.Config{Key: s.Key(), Role: wire.RoleChunkd, Omit: omit},
			link.Only(link.HandlerFunc(func(c *link.Conn, _ *link.Request) { calls.Add(1); c.Close() }), wire.RoleMount)))
		defer ln.Close()
		from := &sender{conns: newConns(t.Context(), s.writer)}
		from.watch.renew(t.Context())
		loc := &wire.ChunkLoc{Replicas: []wire.Replica{{Addr: ln.Addr().String()}}}
		err := from.attempt(&fetch{}, &place{now: wire.NewSigner(s.Key()).SignLoc(loc)})
		if _, unreadable := errors.AsType[*chunkError](err); unreadable || status.CodeOf(err) != want {
			t.Errorf("%v, want %v", err, want)
		}
	}
	if calls.Load() != 1 {
		t.Errorf("%d requests", calls.Load())
	}

	s.snap()
	s.KillMaster()
	defer s.StartMaster()
	s.job.Patience = time.Second - silence
	if _, err := Send(bg, s.job, &s.got); !errors.Is(err, status.Timeout) {
		t.Errorf("without a master: %v", err)
	}
	over, cancel := context.WithCancel(bg)
	cancel()
	if _, err := Send(over, s.job, &s.got); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestRepliesAreChecked(t *testing.T) {
	asked := wire.ChangeRange{Range: wire.Range{Off: 100, Len: 100}, Cost: wire.MaxChanges}
	for what, reply := range map[string]wire.Changes{
		"before":      {Extents: []delta.Extent{{Off: 99, Len: 1}}},
		"overflow":    {Extents: []delta.Extent{{Off: 1<<64 - 1, Len: 150}}},
		"overlap":     {Extents: []delta.Extent{{Off: 100, Len: 2}, {Off: 101, Len: 1}}},
		"too long":    {Extents: []delta.Extent{{Off: 100, Len: 1, Bytes: make([]byte, wire.MaxChanges)}}},
		"no progress": {Rest: []wire.ChangeRange{asked}},
		"costly rest": {Rest: []wire.ChangeRange{{Range: wire.Range{Off: 101, Len: 1}, Cost: 1 << 30}}},
	} {
		if err := (&fetch{asked: asked}).accept(&reply); !hopeless(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func confinedMount() Mount {
	return Mount{Features: wire.Stripes, Rule: &auth.Rule{Root: inode.Root}, Key: auth.PublicKey{1}}
}

func TestPartsHaveTokensForReading(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	c.truncate(ino, 1<<20+1)
	cut := wire.Range{Off: 5 << 16, Len: 16<<20 - 5<<16} // the fifth row and the table behind the parity are needed
	read := c.Replicas.Locate(confinedMount(), ino, 0, 1)[0]
	for _, loc := range []wire.ChunkLoc{read, c.lease(confinedMount(), ino)} {
		for _, p := range loc.Stripe.Parts {
			tok, to, err := c.term.cfg.Signer.OpenBound(p.Token)
			if err != nil || tok.Write || tok.Chunk != p.Chunk || tok.Version != wire.PartVersion || to.Cut != cut {
				t.Fatalf("%+v, %+v, %v", tok, to, err)
			}
		}
	}
}

func TestStripeIsGoneWhenNobodyIsAway(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	want := func(readable, gone bool) {
		t.Helper()
		if loc := c.first(ino); Readable(&loc) != readable || loc.Gone != gone {
			t.Fatalf("readable %v, gone %v: %+v", Readable(&loc), loc.Gone, loc)
		}
	}
	parts := c.first(ino).Stripe.Parts
	want(true, false)
	c.lose(parts[0].Loc())
	c.lose(parts[4].Loc())
	want(true, true)
	away := c.server(parts[1].Replicas[0].Server)
	away.die()
	want(false, false)
	_, err := await(c, func(done func(*wire.ForgetReply, error)) {
		c.Decommission.ForgetServer(&wire.ForgetArgs{Server: away.reg.Addr}, done)
	})
	wantCode(t, "forgetting the fourth part", err, status.Busy)
	away.join()
	want(true, true)
	overlay := c.overwrite(ino, 1)
	c.lose(overlay)
	want(false, true)
}

func TestServerWithSparePartsCanBeForgotten(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.coded()
	c.servers[0].die()
	reply, err := await(c, func(done func(*wire.ForgetReply, error)) {
		c.Decommission.ForgetServer(&wire.ForgetArgs{Server: c.servers[0].reg.Addr}, done)
	})
	if err != nil || reply.Lost != 0 {
		t.Fatalf("%+v, %v", reply, err)
	}
}

func TestDrainNeedsRoomForStripes(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.coded()
	part := placement.Part{Server: 1}
	if c.Drains.obstacle(part) == nil {
		t.Fatal("five chunkservers would do for six parts")
	}
	c.addServer().more = wire.Stripes
	c.server(7).join()
	c.must(c.Drains.obstacle(part))
}

func TestEarlierVersionsAreKeptFromStripes(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino, plain := c.coded(), c.written(1)
	wantCode(t, "layout", c.Replicas.CheckLayout(Mount{}, ino, 0, 16), status.Unsupported)
	c.must(c.Replicas.CheckLayout(Mount{}, plain, 0, 16))
	c.lease(newMount, ino)
	if locs := c.Leases.Granted(session, Mount{}, ino, 0, 1, nil); len(locs) > 0 {
		t.Fatalf("a lease that is asked for again: %+v", locs)
	}
	_, err := c.addServer().register()
	if wantCode(t, "registration", err, status.Unsupported); len(c.Registry.Conflicts()) != 1 {
		t.Fatalf("problems: %v", c.Registry.Conflicts())
	}
}

func TestEarlierChunkserverThatComesWithTheFirstStripeIsDropped(t *testing.T) {
	for _, known := range []bool{false, true} { // a new one waits for an entry of its own, behind that of the stripe
		c, ino := converting(t)
		old := c.addServer()
		if known {
			c.host.Apply(&state.ServerSeen{ID: old.reg.Server, Addr: old.reg.Addr})
		}
		c.release()
		for id := c.first(ino).Chunk; !c.Converter.running[id].switching; {
			c.host.Step()
		}
		_, err := old.register()
		c.host.Run()
		if c.wantStripe(ino, ec42); c.Servers.byID[old.reg.Server].connected() {
			t.Errorf("known %v: it is connected; its registration: %v", known, err)
		}
	}
}

func TestScanForConversionsSlowsDownAmongSnapshots(t *testing.T) {
	const files, snapshots = 64, 600
	c := codingCluster(t, 6, "", "ec(4,2)")
	var originals []inode.Ino
	for range files {
		originals = append(originals, c.written(1))
	}
	for _, ino := range originals {
		for range snapshots {
			c.share(ino)
		}
	}
	f := c.Converter.finder
	f.reclassify()
	if f.advance(); f.at == 0 || f.at >= files || f.effort > scanEffort+scanStride*(snapshots+1) {
		t.Fatalf("one step has looked at %d places and %d files", f.at, f.effort)
	}
	for steps := 0; f.at != 0; steps++ {
		if f.advance(); steps > files {
			t.Fatalf("the scan is still at %d", f.at)
		}
	}
}

func TestLayoutFitsIntoAMessage(t *testing.T) {
	c := codingCluster(t, 20, "", "ec(16,4)")
	ino, many := c.coded(), c.emptyFile()
	const most = maxLocatedParts / 20
	for i := range uint32(most + 1) {
		c.follow(&state.Share{From: ino, To: many, At: i, Count: 1, Size: uint64(i)*chunk.Size + fileSize})
	}
	wantCode(t, "too many", c.Replicas.CheckLayout(newMount, many, 0, most+1), status.TooBig)
	c.must(c.Replicas.CheckLayout(newMount, many, 0, most))
	size := 0
	for _, loc := range c.Replicas.Locate(confinedMount(), many, 0, most) {
		for _, p := range loc.Stripe.Parts {
			size += 32 + len(p.Token) + 2*(16+255) // while it is moved, and with the longest names
		}
	}
	if size > wire.MaxBody {
		t.Fatalf("%d bytes", size)
	}
}

func TestLeaseOnASharedStripe(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	bare := c.share(ino)
	if c.overwrite(bare, 1); c.ordered(wire.KindClone) > 0 || !c.first(ino).Bare {
		t.Fatalf("%d clones, and %+v", c.ordered(wire.KindClone), c.first(ino))
	}
	overlaid := c.share(bare)
	loc := c.lease(newMount, overlaid)
	if loc.Fresh || c.ordered(wire.KindClone) != 3 || loc.Stripe.Parts[0].Chunk != c.first(ino).Stripe.Parts[0].Chunk {
		t.Fatalf("%d clones, and %+v", c.ordered(wire.KindClone), loc)
	}
}

func TestOverlayOfADeadWriter(t *testing.T) {
	for _, failOver := range []bool{false, true} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		written, unwritten := c.coded(), c.coded()
		loc := c.lease(newMount, written)
		c.write(loc)
		c.lease(newMount, unwritten)
		for _, r := range loc.Replicas {
			c.server(r.Server).die()
		}
		if c.host.closed = true; failOver {
			c.changeLeader()
		} else {
			c.Recovery.StartFile(session, written, false)
			c.Recovery.StartFile(session, unwritten, false)
		}
		c.pass(3 * time.Minute)
		if is := c.first(written); is.Bare || is.Gone || Readable(&is) {
			t.Fatalf("while the overlay is away: %+v", is)
		}
		for _, r := range loc.Replicas {
			c.server(r.Server).join()
		}
		c.pass(2 * time.Second)
		if k := c.chunk(loc.Chunk); k.Lease != 0 || !k.Coded || k.Bare || len(c.Replicas.Valid(k.ID)) != 3 {
			t.Fatalf("the overlay: %+v on %v", k, c.Replicas.Valid(k.ID))
		}
		c.wantStripe(unwritten, ec42)
	}
}

// The writer has died together with one chunkserver of its set.
func TestUnwrittenOverlayEndsWithoutAllOfItsSet(t *testing.T) {
	for name, lose := range map[string]func(*cluster, wire.ChunkLoc){
		"unwritten":        nil,
		"reported as lost": (*cluster).lose,
		"gone with a restart": func(c *cluster, rest wire.ChunkLoc) {
			for _, r := range rest.Replicas {
				s := c.server(r.Server)
				s.die()
				delete(s.copies, rest.Chunk)
				s.join()
			}
		},
	} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		ino := c.coded()
		loc := c.lease(newMount, ino)
		if rest := loc; lose != nil {
			c.write(loc)
			rest.Replicas = loc.Replicas[1:]
			lose(c, rest)
		}
		c.server(loc.Replicas[0].Server).die()
		c.host.closed = true
		c.Recovery.StartFile(session, ino, false)
		c.pass(3 * time.Second)
		if is := c.first(ino); is.Bare != (lose == nil) {
			t.Errorf("%s: %+v", name, is)
		}
	}
}

func TestUnwrittenOverlayOfAnEarlierLeaderIsPreempted(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	c.lease(newMount, ino)
	c.changeLeader()
	if c.pass(preemptEvery); c.first(ino).Gone || !slices.Contains(c.host.preempted, ino) {
		t.Fatalf("%+v; preempted: %v", c.first(ino), c.host.preempted)
	}
}

func (c *cluster) salvage(ino inode.Ino) (*wire.RepairReply, error) {
	return await(c, func(done func(*wire.RepairReply, error)) { c.Salvage.File(ino, pipeline.Request{}, done) })
}

func TestSalvageOfCodedChunks(t *testing.T) {
	erased, three := wire.RepairReply{Erased: 1, ZeroedBytes: 8192}, []int{1, 4, 5}
	for name, test := range map[string]struct {
		overlay, overlayLost bool
		lost, damaged        []int // parts
		want                 wire.RepairReply
	}{
		"degraded":         {lost: []int{0, 1}, want: wire.RepairReply{Unchanged: 1}},
		"overlay":          {overlay: true, overlayLost: true, want: wire.RepairReply{Repaired: 1}},
		"stripe":           {lost: three, want: erased},
		"under an overlay": {overlay: true, lost: three, want: erased},
		"both":             {overlay: true, overlayLost: true, lost: three, want: erased},
		"a bad block":      {lost: []int{0, 5}, damaged: []int{2}, want: erased},
		"all is computed":  {lost: []int{0}, damaged: []int{2, 4}, want: wire.RepairReply{Repaired: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			c := codingCluster(t, 7, "", "ec(4,2)")
			ino := c.coded()
			if test.overlay {
				if loc := c.overwrite(ino, 1); test.overlayLost {
					c.lose(loc)
				}
			}
			c.recode = func(m *wire.Recode, reply *wire.RecodeReply) {
				if m.What == wire.RecodeParts {
					reply.Code = uint16(status.Corrupt)
					return
				}
				for i, p := range m.From.Stripe.Parts {
					if len(p.Replicas) == 0 != slices.Contains(test.lost, i) {
						t.Errorf("part %d is on %v", i, p.Replicas)
					}
				}
				if !m.Salvage || m.From.Bare == (test.overlay && !test.overlayLost) {
					t.Errorf("the order is %+v", m)
				}
				reply.Zeroed = uint32(test.want.ZeroedBytes)
			}
			parts := c.first(ino).Stripe.Parts
			for _, i := range test.lost {
				c.lose(parts[i].Loc())
			}
			for _, i := range test.damaged {
				conn := c.server(parts[i].Replicas[0].Server).conn
				c.must(c.Registry.Trouble(conn, &wire.Trouble{Damaged: []chunk.ID{parts[i].Chunk}}))
			}
			reply, err := c.salvage(ino)
			if loc := c.first(ino); err != nil || *reply != test.want || !Readable(&loc) {
				t.Fatalf("%+v, %v; %+v", reply, err, loc)
			}
			if len(test.lost)+len(test.damaged) > 2 {
				c.wantCopies(ino, 3)
			}
		})
	}
}

// The fold of a chunk that was punched as a whole leaves a stripe without bytes. Its alarm can be cleared, too.
func TestSalvageOfAnEmptyStripe(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	c.recode = func(_ *wire.Recode, reply *wire.RecodeReply) { reply.Length = 0 }
	ino := c.coded()
	for _, p := range c.first(ino).Stripe.Parts[:3] {
		c.lose(p.Loc())
	}
	if reply, err := c.salvage(ino); err != nil || *reply != (wire.RepairReply{Repaired: 1}) {
		t.Fatalf("%+v, %v", reply, err)
	}
	c.wantCopies(ino, 3)
}

// The part does not make the stripe whole, but its bytes were given up for nothing.
func TestSalvageEndsIfAPartComesBack(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	was := c.first(ino)
	for _, p := range was.Stripe.Parts[:4] {
		c.lose(p.Loc())
	}
	c.recode = func(_ *wire.Recode, reply *wire.RecodeReply) {
		reply.Zeroed = fileSize
		back := was.Stripe.Parts[0]
		c.Replicas.plan.Settle(back.Chunk, []chunk.Server{back.Replicas[0].Server})
	}
	_, err := c.salvage(ino)
	if wantCode(t, "salvage", err, status.Again); c.first(ino).Chunk != was.Chunk {
		t.Fatal("the chunk has changed")
	}
}

func TestSalvageWaitsForPartsThatAreAway(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	was := c.first(ino)
	c.lose(was.Stripe.Parts[0].Loc())
	c.lose(was.Stripe.Parts[1].Loc())
	c.server(was.Stripe.Parts[2].Replicas[0].Server).die()
	_, err := c.salvage(ino)
	if wantCode(t, "salvage", err, status.Busy); c.first(ino).Chunk != was.Chunk {
		t.Fatal("the chunk has changed")
	}
}

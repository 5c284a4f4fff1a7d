package chunks

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// originCluster is a codingCluster whose chunkservers keep origins.
func originCluster(t *testing.T, servers int, rules ...string) *cluster {
	c := codingCluster(t, servers, rules...)
	for _, s := range c.servers {
		s.more |= wire.Origins
	}
	c.pass(tick) // the term is logged
	return c
}

func (s *fakeServer) origins(m *wire.AskOrigins, reply *wire.OriginsReply) {
	for _, id := range m.Chunks {
		if k := s.copies[id]; k != nil && k.origin != "" {
			reply.Copies = append(reply.Copies, wire.CopyOrigin{Chunk: id, Version: k.version, Writes: k.writes, Origin: k.origin})
		}
	}
}

// backup returns a copy of the state.
func (c *cluster) backup() *state.State {
	view, loader := c.host.State().Freeze(), state.NewLoader()
	defer view.Release()
	c.must(view.Save(func(section string, block []byte) error { return loader.Block(section, slices.Clone(block)) }))
	st, err := loader.Done(func(steps []func() error) error {
		for _, step := range steps {
			c.must(step())
		}
		return nil
	})
	c.must(err)
	return st
}

// restore starts the master on a backup, as after 'varve master recover', with the chunkservers that live.
func (c *cluster) restore(backup *state.State) {
	alive := slices.DeleteFunc(slices.Clone(c.servers), func(s *fakeServer) bool { return s.conn.err != nil })
	c.host.Depose()
	c.stepDown()
	c.host.Advance(time.Second)
	c.host.Host.State, c.host.epoch = backup, c.host.epoch+1000
	c.host.Apply(&state.Leap{Epoch: c.host.epoch})
	c.Rollback.Recover()
	c.lead()
	c.Rollback.Tick()
	c.follow(&state.DropParts{Parts: c.Rollback.LostReservations()})
	for _, s := range alive {
		s.join()
	}
	c.pass(2 * time.Second)
	c.must(backup.Check())
}

func (c *cluster) unknown(args wire.UnknownArgs) (*wire.UnknownReply, error) {
	return await(c, func(done func(*wire.UnknownReply, error)) { c.Unknown.Ask(&args, done) })
}

// Whatever the cluster does to a chunk by itself, the files of a backup have it afterwards, and nothing is left over.
func TestRestoreAdoptsWhatNobodyHasWritten(t *testing.T) {
	rest := stripeDelay + 2*time.Second
	for name, x := range map[string]struct {
		before string
		after  []string
		want   stripe.Geometry
	}{
		"coded":          {"2", []string{"ec(4,2)"}, stripe.Geometry{}},
		"recoded twice":  {"ec(2,1)", []string{"ec(3,1)", "ec(4,2)"}, stripe.Geometry{K: 2, M: 1}},
		"made copies":    {"ec(4,2)", []string{"2"}, ec42},
		"there and back": {"2", []string{"ec(4,2)", "2", "ec(2,1)", "2"}, stripe.Geometry{}},
	} {
		t.Run(name, func(t *testing.T) {
			c := originCluster(t, 7, "2", x.before)
			ino := c.written(fileSize)
			twin := c.share(ino)
			c.pass(rest)
			backup := c.backup()
			for _, rule := range x.after {
				c.defineRoot("2", rule)
				c.pass(rest)
			}
			c.restore(backup)
			c.pass(rest) // it gets the form of its class in the backup
			for _, ino := range []inode.Ino{ino, twin} {
				if x.want.Coded() {
					c.wantStripe(ino, x.want)
				} else if loc := c.first(ino); loc.Stripe != nil || len(loc.Replicas) < 2 {
					t.Fatalf("%+v", loc)
				}
			}
			if c.first(ino).Chunk != c.first(twin).Chunk || c.Adopter.adopted != 1 || c.Unknown.Count() > 0 || c.Adopter.Searching() {
				t.Errorf("%d chunks are unknown, searching: %t", c.Unknown.Count(), c.Adopter.Searching())
			}
		})
	}
}

func TestRestoreAfterRebuildsAndLosses(t *testing.T) {
	c := originCluster(t, 8, "2", "2")
	ino := c.written(fileSize)
	first := c.backup()
	c.defineRoot("2", "ec(4,2)")
	c.pass(stripeDelay + 2*time.Second)
	second, was := c.backup(), c.wantStripe(ino, ec42).Parts
	for i := range was {
		c.lose(c.first(ino).Stripe.Parts[i].Loc())
		c.pass(repairDelay + 2*time.Second)
	}
	c.restore(second)
	for i, p := range c.wantStripe(ino, ec42).Parts {
		if p.Chunk != was[i].Chunk {
			t.Fatalf("part %d was %v, and is %v", i, was[i].Chunk, p.Chunk)
		}
	}
	for _, p := range c.first(ino).Stripe.Parts[4:] { // two of those that have the origin
		c.server(p.Replicas[0].Server).die()
	}
	if c.restore(first); !c.readable(ino) {
		t.Fatalf("%+v", c.first(ino))
	}
}

// A conversion that is under way during the backup has reserved the numbers of the parts.
func TestRestoreOfABackupDuringAConversion(t *testing.T) {
	c := originCluster(t, 6, "2", "ec(4,2)")
	ino := c.written(fileSize)
	c.hold(wire.KindRecode)
	c.pass(stripeDelay + time.Second)
	backup := c.backup()
	c.release()
	c.pass(time.Second)
	c.restore(backup)
	c.wantStripe(ino, ec42)
	c.wantStored(6)
}

// The session of a lease in the backup ends long after the first search, which has had to leave its chunk alone. The
// chunk is not taken for unwritten, even when nothing waits any more for searches that fail.
func TestRestoreOfABackupDuringAWrite(t *testing.T) {
	for name, prepare := range map[string]func(*cluster) inode.Ino{
		"new chunk": (*cluster).emptyFile,
		"copies":    func(c *cluster) inode.Ino { return c.written(fileSize) },
		"overlay":   (*cluster).coded,
	} {
		for _, failing := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", failing), func(t *testing.T) {
				c := originCluster(t, 6, "2", "ec(4,2)")
				ino := prepare(c)
				loc := c.lease(newMount, ino)
				c.writeCopies(loc, fileSize)
				c.follow(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: fileSize}}})
				backup := c.backup()
				c.commit(ino, loc, fileSize, true)
				c.pass(time.Hour)
				c.restore(backup)
				c.pass(time.Minute)
				for _, force := range []bool{false, true} {
					_, err := c.unknown(wire.UnknownArgs{Remove: true, Force: force})
					wantCode(t, "while the lease is open", err, status.Busy)
				}
				if c.host.closed = true; failing {
					c.hold(wire.KindClone)
				}
				if c.Recovery.StartFile(session, ino, false); failing {
					if c.pass(10 * time.Minute); c.readable(ino) {
						t.Fatal("the file shows zeros")
					}
					c.hold(0)
					c.pass(30 * time.Minute)
				}
				if c.pass(2 * time.Second); c.Adopter.adopted != 1 || c.Unknown.Count() > 0 || c.Recovery.Len() > 0 {
					t.Fatalf("%d adopted, %d unknown, %d in recovery", c.Adopter.adopted, c.Unknown.Count(), c.Recovery.Len())
				}
				c.wantStripe(ino, ec42)
			})
		}
	}
}

// What was written since goes to the file that has written it, and to no other.
func TestRestoreGivesNoFileTheBytesOfAnother(t *testing.T) {
	c := originCluster(t, 3, "2", "2")
	ino := c.written(fileSize)
	snapshot := c.share(ino)
	backup, old := c.backup(), c.first(ino)
	for range 2 {
		c.pass(time.Second)
		c.share(ino)
		c.overwrite(ino, 4096)
	}
	newest := c.first(ino)
	for _, r := range newest.Replicas {
		c.server(r.Server).copies[newest.Chunk].writes = 77
	}
	c.lose(old)
	backup.Apply(&state.Entry{Time: c.host.Now().Add(time.Second).UnixNano(), Op: &state.SetAttr{Ino: ino, Valid: inode.SetMode}})
	c.restore(backup)
	loc := c.first(ino)
	if len(loc.Replicas) != 2 || c.server(loc.Replicas[0].Server).copies[loc.Chunk].writes != 77 || c.readable(snapshot) {
		t.Fatalf("the file has %+v, its snapshot %+v", loc, c.first(snapshot))
	}
}

// The last file that has a chunk does not write it under the number that a backup gives to others, too.
func TestRestoreAfterAllSharersHaveWritten(t *testing.T) {
	for _, sharedBefore := range []bool{true, false} {
		c := originCluster(t, 3, "2", "2")
		a, b := c.written(fileSize), c.emptyFile()
		share := func() { c.follow(&state.Share{From: a, To: b, Count: 1, Size: fileSize}) }
		if sharedBefore {
			share()
		}
		backup := c.backup()
		if c.pass(time.Second); !sharedBefore {
			share()
		}
		for _, ino := range []inode.Ino{a, b} {
			loc := c.overwrite(ino, 4096)
			for _, r := range loc.Replicas {
				c.server(r.Server).copies[loc.Chunk].writes = uint64(ino)
			}
		}
		c.pass(time.Second)
		c.wantStored(4)
		c.restore(backup)
		for _, ino := range []inode.Ino{a, b} {
			if ino == b && !sharedBefore {
				continue
			}
			if loc := c.first(ino); len(loc.Replicas) == 0 || c.server(loc.Replicas[0].Server).copies[loc.Chunk].writes != uint64(ino) {
				t.Errorf("shared before the backup: %t; inode %d has %+v", sharedBefore, ino, loc)
			}
		}
	}
}

// The overlays of a coded chunk are adopted over its stripe, each by the file that has written it.
func TestRestoreAfterOverlaysWereCloned(t *testing.T) {
	c := originCluster(t, 6, "2", "ec(4,2)")
	a := c.coded()
	c.overwrite(a, 4096)
	b := c.share(a)
	backup, parts := c.backup(), c.first(a).Stripe.Parts
	c.pass(time.Second)
	for _, ino := range []inode.Ino{a, b} {
		loc := c.overwrite(ino, 4096)
		for _, r := range loc.Replicas {
			c.server(r.Server).copies[loc.Chunk].writes = uint64(ino)
		}
	}
	c.pass(time.Second)
	c.hold(wire.KindRecode)
	c.restore(backup)
	for _, ino := range []inode.Ino{a, b} {
		loc := c.first(ino)
		if len(loc.Replicas) == 0 || c.server(loc.Replicas[0].Server).copies[loc.Chunk].writes != uint64(ino) ||
			loc.Stripe == nil || loc.Stripe.Parts[0].Chunk != parts[0].Chunk {
			t.Errorf("inode %d has %+v", ino, loc)
		}
	}
}

// A chunk gets its new number though one of its copies cannot be cloned, and is not leased if none can.
func TestRenumberingWithCopiesThatFail(t *testing.T) {
	for failing, renumbered := range map[int]bool{1: true, 3: false} {
		c := originCluster(t, 3, "3", "3")
		ino := c.written(fileSize)
		c.overwrite(c.share(ino), 4096)
		was := c.first(ino)
		for _, r := range was.Replicas[:failing] {
			delete(c.server(r.Server).copies, was.Chunk)
		}
		if !renumbered {
			wantCode(t, "a lease under the old number", c.prepare(ino).err, status.NoServers)
		} else if loc := c.lease(newMount, ino); loc.Chunk == was.Chunk || len(loc.Replicas) != 2 {
			t.Errorf("%d fail: %v became %+v", failing, was.Chunk, loc)
		}
	}
}

func TestWornChunkIsRenumbered(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	worn := c.lease(newMount, ino)
	worn.Version = math.MaxUint32 - 1
	c.host.Apply(&state.LeaseFail{Ino: ino, Chunk: worn.Chunk, Version: worn.Version})
	for _, r := range worn.Replicas {
		c.server(r.Server).copies[worn.Chunk].version = worn.Version
	}
	end := state.LeaseEnd{Chunk: worn.Chunk, Version: worn.Version, Written: true}
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: fileSize, Ended: []state.LeaseEnd{end}}}})
	c.Leases.Ended([]state.LeaseEnd{end})
	for range 3 {
		c.overwrite(ino, 4096)
	}
	if now := c.first(ino); now.Chunk == worn.Chunk || now.Version > 4 || len(now.Replicas) != 2 {
		t.Errorf("%v became %+v", worn.Chunk, now)
	}
}

// A successor that cannot be cloned does not keep the operator waiting for ever, and is adopted when it can.
func TestSearchThatFailsEnds(t *testing.T) {
	c := originCluster(t, 3, "2", "2")
	ino := c.written(fileSize)
	backup := c.backup()
	c.defineRoot("2", "ec(2,1)")
	c.pass(stripeDelay + 2*time.Second)
	c.hold(wire.KindClone)
	if c.restore(backup); !c.Adopter.Searching() || c.first(ino).Gone {
		t.Fatal("it does not search, or readers do not wait for that")
	}
	_, err := c.salvage(ino)
	wantCode(t, "filerepair during the search", err, status.Again)
	if c.pass(10 * time.Minute); c.Adopter.Searching() {
		t.Fatal("it still searches")
	}
	c.hold(0)
	if c.pass(30 * time.Minute); !c.readable(ino) {
		t.Fatalf("%+v", c.first(ino))
	}
}

func TestUnknownChunksStayUntilTheyAreOrderedAway(t *testing.T) {
	c := originCluster(t, 3, "2", "2")
	removed := c.written(fileSize)
	backup := c.backup()
	c.truncate(removed, 0)
	for range 3 {
		c.written(1000)
	}
	c.pass(time.Second)
	c.restore(backup)
	for range 5 { // in the slots of the unknown ones
		c.written(1000)
	}
	c.changeLeader()
	c.pass(3 * time.Minute)
	c.wantStored(2 * (3 + 5))
	if r, err := c.unknown(wire.UnknownArgs{}); err != nil || r.Chunks != 3 || r.Bytes != 6000 || c.Unknown.Count() != 3 {
		t.Fatalf("%+v, %v", r, err)
	}
	_, err := c.unknown(wire.UnknownArgs{Remove: true})
	wantCode(t, "while a file lacks a chunk", err, status.Busy)
	c.truncate(removed, 0)
	if r, err := c.unknown(wire.UnknownArgs{Remove: true}); err != nil || r.Chunks != 3 || !r.Removed {
		t.Fatalf("%+v, %v", r, err)
	}
	c.pass(time.Second)
	c.wantStored(2 * 5)
}

// A part that comes back after it was rebuilt is a copy of that part.
func TestOldPartSavesItsStripe(t *testing.T) {
	c := originCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	holder := func(part int) *fakeServer { return c.server(c.first(ino).Stripe.Parts[part].Replicas[0].Server) }
	away := holder(0)
	away.die()
	c.pass(repairDelay + 2*time.Second)
	c.wantStripe(ino, ec42)
	for _, s := range []*fakeServer{holder(0), holder(1), holder(2)} {
		s.die()
	}
	away.join()
	if c.pass(2 * time.Minute); !c.readable(ino) {
		t.Fatalf("%+v", c.first(ino).Stripe)
	}
}

// A copy that was away while its chunk was coded is kept as long as the stripe is lost, and takes its place when the
// parts are given up. One that has missed a write does not.
func TestOldCopySavesALostStripe(t *testing.T) {
	for _, written := range []bool{false, true} {
		c := originCluster(t, 7, "2", "2")
		ino := c.written(fileSize)
		was := c.first(ino)
		away := c.server(was.Replicas[0].Server)
		away.copies[was.Chunk].size = fileSize
		away.die()
		if c.pass(repairDelay + 2*time.Second); written {
			c.overwrite(ino, 4096)
		}
		c.defineRoot("2", "ec(4,2)")
		c.pass(stripeDelay + 2*time.Second)
		c.truncate(ino, 4096)
		var dead []*fakeServer
		for _, p := range c.first(ino).Stripe.Parts[3:] {
			dead = append(dead, c.server(p.Replicas[0].Server))
			dead[len(dead)-1].die()
		}
		away.join()
		if c.pass(5 * time.Minute); c.readable(ino) || away.copies[was.Chunk] == nil {
			t.Fatalf("while the parts may come back: %+v, and the copy is %v", c.first(ino), away.copies[was.Chunk])
		}
		for _, s := range dead {
			_, err := await(c, func(done func(*wire.ForgetReply, error)) {
				c.Decommission.ForgetServer(&wire.ForgetArgs{Server: s.reg.Addr, Force: true}, done)
			})
			c.must(err)
		}
		if c.pass(5 * time.Minute); c.readable(ino) == written || (away.copies[was.Chunk] != nil) != written {
			t.Errorf("written: %t: %+v, and the copy is %v", written, c.first(ino), away.copies[was.Chunk])
		}
		if k := away.copies[c.first(ino).Chunk]; !written && (k == nil || k.size != 4096) {
			t.Errorf("the adopted copy is not cut like its file: %+v", k)
		}
		c.must(c.host.State().Check())
	}
}

func TestPartRebuiltForARemovedFileIsDeleted(t *testing.T) {
	c := originCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	c.hold(wire.KindRecode)
	c.lose(c.first(ino).Stripe.Parts[0].Loc())
	c.pass(repairDelay + 2*time.Second)
	c.truncate(ino, 0)
	c.release()
	c.pass(2 * time.Minute)
	c.wantStored(0)
}

// A rebuilt part has its first number so briefly that its report often comes when that is freed.
func TestLateReportOfADeletedCopyDoesNotCount(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	loc := c.first(ino)
	c.hold(wire.KindDelete)
	c.truncate(ino, 0)
	c.pass(time.Second)
	late := &wire.Report{Copies: []wire.Copy{{Chunk: loc.Chunk, Version: loc.Version}}}
	c.Registry.Report(c.server(loc.Replicas[0].Server).conn, late, c.must)
	c.host.Run()
	if c.Replicas.Known(loc.Chunk) != 1 {
		t.Fatal("the report has not come between the order and its answer")
	}
	c.release()
	if c.pass(time.Second); c.Replicas.Known(loc.Chunk) > 0 {
		t.Errorf("%+v", c.Replicas.Describe(loc.Chunk))
	}
}

func TestDamagedPartIsRebuiltInPlace(t *testing.T) {
	c := originCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	p := c.first(ino).Stripe.Parts[5]
	s := c.server(p.Replicas[0].Server)
	c.must(c.Registry.Trouble(s.conn, &wire.Trouble{Damaged: []chunk.ID{p.Chunk}}))
	c.pass(repairDelay + 2*time.Second)
	c.wantValid(p.Chunk, s.reg.Server)
	if c.wantStored(6); s.copies[p.Chunk].origin == "" || c.Converter.Stats().Rebuilt != 1 {
		t.Errorf("%+v, %+v", s.copies[p.Chunk], c.Converter.Stats())
	}
}

// Copies that the lost history has written in place count without a reader having to ask.
func TestRestoreAdoptsNewerVersions(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	backup := c.backup()
	c.overwrite(ino, 4096)
	if c.restore(backup); c.Census.Counts().Missing > 0 || !c.readable(ino) {
		t.Errorf("%+v", c.first(ino))
	}
}

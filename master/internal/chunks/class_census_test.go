package chunks

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// recount finds the figures of all classes by a walk.
func (c *cluster) recount() (counts [256]ClassCount, survives [256]*wire.Survives) {
	st, plan := c.host.State(), c.Replicas.plan
	st.Chunks(func(k state.ChunkInfo) bool {
		if k.Part || k.Reserved {
			return true
		}
		lower := func(by chunk.ID) {
			t, _ := plan.Layout().Tolerance(by)
			for ino := range state.FilesWith(st, k.ID) {
				number, least := state.ClassesOf(st).Of(ino).Number, wire.Survives{Hosts: int(t.Hosts), Rack: t.Rack}
				if was := survives[number]; was != nil {
					least = wire.Survives{Hosts: min(least.Hosts, was.Hosts), Rack: least.Rack && was.Rack}
				}
				survives[number] = &least
			}
		}
		n, need, valid := &counts[k.Class], class.Met, len(c.Replicas.Valid(k.ID))
		if !k.Bare && !k.Fresh || valid > 0 {
			need = k.Policy().Need(valid)
		}
		if !k.Bare && !k.Fresh || valid > 0 || plan.LeaseSet(k.ID) != nil {
			lower(k.ID)
		}
		if t, coded := state.StripesOf(st).Of(k.ID); coded {
			n.Coded++
			need = max(need, class.Of(max(t.M+1, k.Goal)).Need(class.Worth(t.Geometry, plan.Stripes().Valid(t.IDs[0]))))
			lower(t.IDs[0])
		}
		if n.Chunks++; need == class.Missing {
			n.Missing++
		} else if need.Repairable() {
			n.Under++
		}
		return true
	})
	return counts, survives
}

// wantRecount checks the figures, as soon as placement has looked at what has changed.
func (c *cluster) wantRecount(when string) {
	c.t.Helper()
	c.Census.Recount()
	c.ClassCensus.tick(c.Census)
	counts, survives := c.recount()
	for _, k := range state.ClassesOf(c.host.State()).All() {
		if !c.ClassCensus.complete {
			survives[k.Number] = nil
		}
		got, want := c.ClassCensus.Survives(k.Number), survives[k.Number]
		if n := c.ClassCensus.Of(k.Number); n != counts[k.Number] || (got == nil) != (want == nil) || got != nil && *got != *want {
			c.t.Fatalf("%s: class %d has %+v and survives %+v, want %+v and %+v", when, k.Number, n, got, counts[k.Number], want)
		}
	}
}

// churn changes a cluster at random.
type churn struct {
	*cluster
	*rand.Rand
	dirs []string // the first is written to, the others are snapshots
}

func oneOf[T any](r *churn, list ...T) T { return list[r.IntN(len(list))] }

// try applies an operation that the state may refuse.
func (r *churn) try(op state.Op) {
	res := r.host.State().Apply(&state.Entry{Time: r.host.Now().UnixNano(), Session: session, Op: op})
	r.Applied(&res.Effects)
}

func (r *churn) define(number uint8) {
	def := state.ClassDef{Number: number, Name: fmt.Sprint("c", number), ArchiveBy: state.ByMtime}
	def.Rules[class.Keep] = oneOf(r, "2", "4", "ec(2,1)", "ec(2,2)", "ec(4,2)")
	def.Rules[class.Archive], def.Rules[class.Trash] = oneOf(r, "", "3", "ec(3,1)"), oneOf(r, "", "1")
	r.follow(&state.SetClass{Def: def})
}

// changeFile changes a file, which it makes if need be.
func (r *churn) changeFile(when string) {
	dir, name := oneOf(r, r.dirs[0], oneOf(r, r.dirs...)), fmt.Sprint(r.IntN(5))
	parent := r.host.At(dir)
	r.try(&state.Make{Parent: parent, Name: name, What: inode.File})
	ino := r.host.At(dir + "/" + name)
	locs := r.Replicas.Locate(newMount, ino, 0, 1)
	switch n := r.IntN(11); {
	case ino == 0:
	case n < 3 || len(locs) == 0:
		if r.prepare(ino).err != nil {
			return
		}
		loc, written := r.lease(newMount, ino), r.IntN(5) > 0
		if r.wantRecount(when + ", under a lease"); written {
			r.writeCopies(loc, fileSize)
		}
		r.commit(ino, loc, fileSize, written)
	case n == 3:
		r.try(&state.SetAttr{Ino: ino, Valid: inode.SetSize, Size: oneOf[uint64](r, 0, 100, fileSize/2)})
	case n < 7:
		r.try(&state.SetAttr{Ino: ino, Valid: inode.SetGoal, Goal: oneOf[uint8](r, 1, 3, 10, 200)})
	case n == 7:
		r.try(&state.Archive{Inos: []inode.Ino{ino}, Action: oneOf(r, state.ArchiveSet, state.ArchiveClear)})
	case n == 8:
		remove := state.Remove{Parent: parent, Name: name}
		r.try(oneOf[state.Op](r, &remove, &state.DiscardBy{Remove: remove}))
	case locs[0].Bare:
		part := oneOf(r, locs[0].Stripe.Parts...)
		r.lose(part.Loc())
	default:
		locs[0].Replicas = locs[0].Replicas[:min(1, len(locs[0].Replicas))]
		r.lose(locs[0])
	}
}

func (r *churn) step(when string) {
	up := slices.DeleteFunc(slices.Clone(r.servers), func(s *fakeServer) bool { return s.conn.err != nil })
	switch s := oneOf(r, r.servers...); r.IntN(20) {
	case 0:
		r.define(oneOf[uint8](r, 10, 200))
	case 1:
		name := fmt.Sprint("d", len(r.dirs))
		r.try(&state.Snapshot{Source: r.host.At(r.dirs[0]), Parent: inode.Root, Name: name})
		r.changeFile(when)
		r.try(&state.SnapshotStep{Most: 100})
		if r.try(&state.SnapshotEnd{}); r.host.At(name) != 0 {
			r.dirs = append(r.dirs, name)
		}
	case 2, 3:
		if s.conn.err != nil {
			s.join()
		} else if len(up) > 5 {
			s.die()
		}
	case 4:
		oneOf(r, up...).relabel(oneOf(r, "a", "b", "c", "d"), "")
	case 5:
		if r.IntN(3) == 0 {
			r.host.Depose()
			r.stepDown()
			r.host.Host.State = r.backup()
			for _, s := range up {
				s.join()
			}
			r.lead()
		}
	case 6, 7, 8:
		r.pass(oneOf(r, tick, time.Second, stripeDelay+time.Second))
	default:
		r.changeFile(when)
	}
}

func TestClassFiguresAgreeWithARecount(t *testing.T) {
	for seed := range seeds.Of(t, 20) {
		r := &churn{codingCluster(t, 7, "", "ec(2,1)"), rand.New(rand.NewPCG(seed, 0)), []string{"d"}}
		r.setRacks("aabbccd")
		r.follow(&state.UpgradeTrash{})
		r.follow(&state.SetAttr{Ino: r.host.Mkdir("d"), Valid: inode.SetTrash, Trash: 3600})
		r.define(200)
		for i := range 200 {
			when := fmt.Sprintf("seed %d, step %d", seed, i)
			r.step(when)
			r.wantRecount(when)
		}
	}
}

// crowded makes a cluster with so many chunks under a rule, of which its leader knows nothing. They have two copies,
// or a stripe of ec(4,2).
func crowded(t testing.TB, chunks int, rule string, coded bool) *cluster {
	c := newCluster(t, 6)
	c.defineRoot("", rule)
	for i := range chunks {
		if ino := c.host.Create(fmt.Sprint(i), 0, fileSize); coded {
			c.host.Code(ino, 4, 2)
		}
	}
	next := 0
	c.host.State().Chunks(func(k state.ChunkInfo) bool {
		ids := []chunk.ID{k.ID, k.ID}
		if t, ok := c.term.stripes().At(&k.ChunkSlot); ok || k.Part {
			ids = t.List()
		}
		for _, id := range ids {
			c.servers[next%6].copies[id] = &fakeCopy{version: 1}
			next++
		}
		return true
	})
	for _, s := range c.servers {
		s.more = wire.Stripes | wire.Credentials
	}
	return c
}

func TestClassFiguresNeedNoTickAfterAFailover(t *testing.T) {
	for rule, want := range map[string]ClassCount{
		"3":       {Chunks: 3 * ScanStep, Under: 3 * ScanStep},
		"ec(4,2)": {Chunks: ScanStep, Coded: ScanStep},
	} {
		c := crowded(t, int(want.Chunks), rule, want.Coded > 0)
		c.failOver()
		if got := c.ClassCensus.Of(state.FirstNamedClass); got != want {
			t.Errorf("%s: %+v, want %+v", rule, got, want)
		}
	}
}

func TestFinderHurriesOnlyAfterAChange(t *testing.T) {
	c := crowded(t, ScanStep/2, "ec(4,2)", true)
	c.failOver()
	f := c.Converter.finder
	if c.pass(tick); f.at != 0 || !f.routine {
		t.Errorf("one tick after a failover the first pass is at %d", f.at)
	}
	c.host.Advance(maxScanPause)
	if c.pass(tick); f.at != ScanStep {
		t.Errorf("one tick takes a routine pass to %d", f.at)
	}
	c.defineRoot("3", "ec(4,2)")
	if c.pass(tick); f.at != 0 || !f.routine {
		t.Errorf("one tick after a change of rules the pass is at %d", f.at)
	}
}

// BenchmarkCensus measures for one chunk what it costs to name it and to count it, and a pass of the finder.
func BenchmarkCensus(b *testing.B) {
	const chunks = 20_000
	for _, rule := range []string{"2", "ec(4,2)"} {
		c := crowded(b, chunks, rule, rule != "2")
		c.failOver()
		var all []state.ChunkInfo
		c.host.State().Chunks(func(k state.ChunkInfo) bool { all = append(all, k); return true })
		run := func(name string, f func()) {
			b.Run(rule+"/"+name, func(b *testing.B) {
				for b.Loop() {
					f()
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*chunks), "ns/chunk")
			})
		}
		touch := func() {
			for i := range all {
				stateView{c.host.State(), c.Replicas}.Touched(all[i].ID, all[i].Part)
			}
		}
		run("touch", touch)
		run("count", func() {
			for i := range all {
				c.ClassCensus.totals.set(uint32(all[i].ID), rating{})
			}
			touch()
			c.host.Run()
		})
		run("find", func() {
			f := c.Converter.finder
			for f.step(); f.at != 0; {
				f.step()
			}
		})
	}
}

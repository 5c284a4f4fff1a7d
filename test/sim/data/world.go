package data

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

const (
	sessionLease = 1000 * seed.Ms
	beat         = 200 * seed.Ms // of chunkservers
)

// key is that of the cluster.
var key = []byte("a key for simulations, 32 bytes.")

// set is for all: a set of each process would never be collected.
var set = metrics.NewSet()

// world is one run.
type world struct {
	*seed.Run
	plan    plan
	hosts   []*host
	masters []*masterHost
	servers []*serverHost
	mounts  []*mount
	files   []inode.Ino
	copies  int         // that were asked for
	spares  []spareCopy // that programs have made and do not use
	cuts    map[[2]int]bool
	narrow  map[[2]int]bool // from one host to another large packets are lost
	truth   truth
	stats   Stats
	tally   tally
	marks   map[mark]bool // that it has reached

	operator *operator   // nil: the plan has no chores
	demanded []demands   // by the trees of masters, in the order of time
	cold     []inode.Ino // see cold.go
	access   *access     // nil: all mounts have the cluster key
	coding   *coding     // nil: no class has an erasure code
	sharing  *sharing    // nil: no calls are bounded
	snapper  *snapper    // nil: it has no read-only snapshots
	naming   *naming     // nil: programs use files

	unwritten *unwrittenLeases // nil: it is no world that loses SSDs

	after situation // for Stats.Kept

	variation *rand.Rand // see drawDisabled

	pausedUntil seed.Nanos // see workInParallel

	kinAsked func(*serverHost, chunk.ID) (split bool) // told when the source of a copy is asked for its relatives; may be nil
}

// plan is what a seed makes of a run.
type plan struct {
	roundTrip seed.Nanos // that every link adds

	length   seed.Nanos // of the time with faults
	pause    seed.Nanos // between two faults, on average
	think    seed.Nanos // of a program between two calls
	age      seed.Nanos // of what is written, until a mount pushes it by itself
	masters  int
	servers  int
	machines int // that the servers are on; 0: each has its own
	mounts   int
	files    int
	goal     uint8
	disk     seed.Nanos // that chunkservers' disks take longer for one operation
	hiccup   int        // of so many messages one is slow
	moment   int        // of so many promises one is followed by a fault
	crisis   int        // of so many steps that make up for a fault one is accompanied by another
	pairs    int        // of so many faults one is followed by another at once
	wrong    int        // of so many examinations one finds a healthy chunkserver slow
	far      bool       // files reach into a second chunk
	notes    bool       // chunkservers keep what a sync would tell the master
	copy     int        // of so many calls one copies a file
	trash    bool       // removed files are kept
	others   int        // of so many calls one is not of workInParallel; 0: none is
	rests    int        // of so many calls one is followed by a rest; 0: none is
	chores   int        // a bit for each of the operator's chores that this run has

	credentials int        // that the mounts but the first share; 0: they have the cluster key
	log         seed.Nanos // that a write of the changelog takes longer

	ruinous  bool   // disks are damaged, set back and filled: data may be lost, and truth.go does not apply
	ssds     bool   // chunkservers have them: see ssd.go
	lateSSDs bool   // blackouts may delay all SSDs; a site does that itself
	room     uint64 // bytes of a chunkserver's disk; 0: plenty

	lives      bool // programs remove and replace files: see lives.go
	references bool // and can refer to a file without opening it

	names    int           // that a mount may cache; 0: any number
	padding  int           // further names in the first directory, so that a contended one keeps D
	listed   int           // room of a mount for the listings of shared directories; 0: no limit
	nameLog  int           // master.Config.NameLogBytes
	lacks    wire.Features // the last mount does, in a world of names
	oldMount bool          // the last mount speaks the protocol of 0.5.0

	disabled optim.Set // in all processes, unless the seed varies that

	codingPlan
}

// Stats are what a run went through.
type Stats struct {
	Ops, Reads, Errors, Doubts, Recalls, Recoveries, Copies, Resent, Lost, Regained, Noted, Snapshots, Restored int

	Withdrawn int // stranded files that had nothing to lose

	Batched                                                        int // of the Copies
	Kills, PowerCuts, Blackouts, Pauses, Cuts, Sick, Left, Refills int
	Drains, Removed, Classes                                       int // Classes: changes of them
	Trimmed                                                        int // current copies that were deleted
	Async, MovedOut, Narrowed, Revoked, Failovers, Unlocked        int // with credentials
	Pages, Laundered                                               int // cached pages that were checked; dirty ones that an invalidation wrote
	Snaps, SnapReads                                               int // read-only ones
	Shared                                                         SharedStats
	Warm                                                           WarmStats
	Kept                                                           KeptStats
	SSDs                                                           SSDStats
	Names                                                          NameStats
	Listings                                                       ListingStats
	Lives                                                          LifeStats
	Stripes                                                        StripeStats
	Disasters                                                      DisasterStats
	Disabled                                                       optim.Set // by some process
	Virtual                                                        time.Duration
	Sum                                                            uint64 // over all that happened
}

// Run runs a seed. The error is a *seed.Failure. trace may be nil.
func Run(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(n)
		w.start()
	})
}

// play runs the cluster that build starts.
func play(n uint64, trace io.Writer, build func(*world)) (Stats, error) {
	w := &world{}
	r, err := seed.Play(n, trace, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		build(w)
		w.After(1500*seed.Ms, w.fault)
		w.Pass(w.plan.length, nil)
		w.finish()
	})
	return w.outcome(r), err
}

// outcome is the Stats of a run that has ended.
func (w *world) outcome(r *seed.Run) Stats {
	w.stats.Virtual, w.stats.Sum = time.Duration(r.Now), r.Sum()
	return w.stats
}

// end ends all processes, so that nothing of them is left behind.
func (w *world) end() {
	for _, h := range w.hosts {
		if h.proc != nil {
			h.proc.Kill()
		}
	}
}

// wall is the time of all clocks.
func (w *world) wall() time.Time { return time.Unix(1_700_000_000, int64(w.Now)) }

// draw makes the plan that the seed asks for.
func (w *world) draw(n uint64) {
	r := w.Rng
	w.plan = plan{
		length: w.Between(3000*seed.Ms, 8000*seed.Ms), pause: w.Between(100*seed.Ms, 1500*seed.Ms), think: w.Between(2*seed.Ms, 40*seed.Ms),
		age: w.Between(100*seed.Ms, 1500*seed.Ms), masters: []int{1, 1, 3}[r.IntN(3)], servers: 1 + r.IntN(4), mounts: 1 + r.IntN(3), files: 1 + r.IntN(3),
		hiccup: []int{30, 300, 100_000}[r.IntN(3)], moment: []int{20, 100, 100_000}[r.IntN(3)], far: w.One(2),
		disk: []seed.Nanos{0, 0, 10 * seed.Ms}[r.IntN(3)], crisis: []int{4, 20, 100_000}[r.IntN(3)], pairs: []int{2, 5, 100_000}[r.IntN(3)],
	}
	w.plan.goal, w.plan.notes = uint8(1+r.IntN(min(3, w.plan.servers))), !w.One(4)
	w.plan.wrong = []int{5, 100_000}[r.IntN(2)]
	w.plan.copy, w.plan.trash = []int{40, 150, 100_000}[r.IntN(3)], w.One(2)
	if w.plan.servers > 2 && w.plan.goal > 1 && n%2 == 0 {
		w.plan.machines = 2
	}
	if n%4 >= 2 {
		w.plan.chores, w.plan.servers = 1+r.IntN(1<<len(chores)-1), 3+r.IntN(2)
		w.plan.goal, w.plan.machines = uint8(1+r.IntN(3)), []int{0, 0, 2, 3}[r.IntN(4)]
	}
}

// startServers starts the masters and the chunkservers of the plan.
func (w *world) startServers() {
	w.cuts, w.narrow = map[[2]int]bool{}, map[[2]int]bool{}
	w.truth.begin(w)
	w.Notef("%+v", w.plan)
	for i := range w.plan.masters {
		w.masters = append(w.masters, w.newMaster(uint64(i+1)))
	}
	for i := range w.plan.servers {
		w.servers = append(w.servers, w.newServer(i+1))
	}
	for _, h := range w.masters {
		h.start()
	}
	for _, h := range w.servers {
		h.start()
	}
}

// start starts the cluster of the plan.
func (w *world) start() {
	w.startServers()
	for i := range w.plan.mounts {
		w.mounts = append(w.mounts, w.newMount(w.newHost(fmt.Sprint("mount ", i+1)), i))
	}
	w.mounts[0].Go(w.makeFiles)
	if w.plan.chores != 0 {
		w.startOperator()
	}
}

// newMount starts a mount with its programs.
func (w *world) newMount(h *host, n int) *mount {
	m := h.startMount(n)
	if w.naming != nil {
		m.startNamers()
		return m
	}
	for range 1 + w.Rng.IntN(2) {
		if w.plan.lives {
			m.Go(m.useFiles)
		} else if w.coding != nil && w.plan.others == 0 && !w.One(4) {
			m.Go(m.visitor)
		} else {
			m.Go(m.program)
		}
	}
	if w.access != nil {
		m.Go(m.mover)
	}
	if w.plan.rests > 0 {
		m.Go(m.giveBack)
	}
	if w.snapper != nil && n == 0 {
		m.Go(m.readSnaps)
	}
	if m.guest != nil {
		m.Go(m.maker)
		m.Go(m.locker)
	}
	return m
}

// makeFiles makes what all programs use.
func (w *world) makeFiles() {
	m := w.mounts[0]
	must := func(err error) {
		if err != nil {
			w.Failf("make files: %v", err)
		}
	}
	if w.coding == nil {
		must(m.do(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetGoal, Goal: w.plan.goal}, &wire.AttrReply{}, nil))
	}
	for w.coding != nil && !w.coding.classed {
		w.Sleep(10 * seed.Ms)
	}
	if w.plan.trash {
		must(m.do(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetTrash, Trash: 3600}, &wire.AttrReply{}, nil))
	}
	if w.access != nil {
		w.access.makeTree(m)
		return
	}
	if w.plan.lives {
		m.makeDirs()
		return
	}
	var list []inode.Ino
	for i := range w.plan.files {
		var reply wire.EntryReply
		must(m.do(&wire.Make{Parent: inode.Root, Name: fmt.Sprint(i), What: inode.File, Mode: 0o644}, &reply, nil))
		list = append(list, reply.Attr.Ino)
	}
	if w.operator != nil {
		m.makeCold()
	}
	w.files = list
	for _, ino := range w.cold {
		m.useCold(ino, true)
	}
}

// finish heals everything and looks whether all mounts see the same, and all copies are equal.
func (w *world) finish() {
	w.Calm = true
	w.Notef("peace")
	clear(w.cuts)
	for _, h := range w.hosts {
		if h.proc != nil {
			h.proc.Resume()
		}
	}
	w.Pass(3000*seed.Ms, nil)
	if w.compare(); w.snapper != nil {
		w.snapper.awaitEnd(w)
	}
	if w.operator != nil {
		w.awaitPlaced()
	}
	if w.access != nil {
		w.access.awaitRest()
	}
	if w.plan.lives {
		w.awaitReleases()
	}
	done := 0
	for _, m := range w.mounts {
		m.Go(func() {
			m.readAll()
			done++
		})
	}
	for end := w.Now + 60_000*seed.Ms; done < len(w.mounts); w.Pass(100*seed.Ms, nil) {
		if w.Now > end {
			w.Failf("the mounts do not come to rest within a minute of peace%s", w.waiting())
		}
	}
	if w.operator == nil {
		w.awaitSpread()
	}
	w.compare()
	if w.access != nil {
		w.access.checkLeases()
	}
	if w.coding != nil {
		w.coding.checkAtRest()
	}
}

// readAll reads all files.
func (m *mount) readAll() {
	if m.w.access != nil {
		m.w.access.readAll(m)
		return
	}
	if m.w.plan.lives {
		m.readLiving()
		return
	}
	for _, ino := range slices.Concat(m.w.files, m.w.cold) {
		m.file(ino).all()
	}
}

// waiting says what mounts wait for.
func (w *world) waiting() (text string) {
	for _, m := range w.mounts {
		for _, k := range m.ses.Pending() {
			text += fmt.Sprintf("; %s: %T %+v", m.host, k.Req, k.Req)
		}
		for _, f := range m.sorted() {
			if f.caps.Held() != 0 || f.caps.Revocations() > 0 || f.data.Pending() || f.life.InUse() || f.pins > 0 {
				text += fmt.Sprintf("\n%s: file %d: %+v, %+v, %d pins, claimed %v, stranded %v",
					m.host, f.ino, f.caps, f.life, f.pins, f.data.Claimed(), f.data.Stranded())
			}
		}
	}
	return text
}

// compare makes sure that copies which count as good have the same bytes.
func (w *world) compare() {
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if k.Lease != 0 || k.Reserved || w.coding != nil && w.coding.spoiled[k.ID] {
			return true
		}
		var first *serverHost
		var sum uint64
		for _, h := range w.servers {
			if h.run == nil {
				continue
			}
			info, ok := h.run.store.Stat(k.ID)
			if !ok || info.Version != k.Version {
				continue
			}
			n := h.run.contents(k.ID, k.Valid)
			if k.Coded {
				n += h.run.cover(&k)
			}
			if first != nil && n != sum {
				w.Failf("chunk %v of file %d, version %d, is not the same on %s and %s", k.ID, k.Ino, k.Version, first, h)
			}
			first, sum = h, n
		}
		return true
	})
}

// hashSeed is for sums that are only compared with each other.
var hashSeed = maphash.MakeSeed()

// contents is a sum over the bytes of a copy that count.
func (s *server) contents(id chunk.ID, valid uint32) (sum uint64) {
	ranges, err := s.store.Map(id)
	if err != nil {
		s.w.Failf("%s: %v", s.h, err)
	}
	next, buf, zero := uint32(0), new(page), new(page)
	for _, g := range ranges {
		for off := max(next, g.Off&^(pageSize-1)); off < min(g.Off+g.Len, valid); off += pageSize {
			p := buf[:min(pageSize, valid-off)]
			if _, err := s.store.Read(id, 0, 1<<31, off, p, nil); err != nil {
				s.w.Failf("%s: %v", s.h, err)
			}
			if !bytes.Equal(p, zero[:len(p)]) {
				sum = sum*31 + maphash.Bytes(hashSeed, p) + uint64(off)
			}
			next = off + pageSize
		}
	}
	return sum
}

// all reads everything that programs may have written.
func (f *file) all() {
	if err := f.lookAtAll(); err != nil {
		f.m.w.Failf("%s: file %d cannot be read: %v", f.m.host, f.ino, err)
	}
}

func (f *file) lookAtAll() error {
	for _, off := range []uint64{0, chunk.Size - window/2, 2 * chunk.Size} {
		if off == 2*chunk.Size && f.m.w.plan.others == 0 {
			break
		}
		for range 4 {
			if err := f.look(off, window/2); err != nil {
				return err
			}
			off += window / 2
		}
	}
	return nil
}

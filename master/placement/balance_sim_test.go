package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

const (
	fleetTick  = second / 10
	fleetLag   = 4     // beats by which reports are late
	fleetSpeed = 100e6 // bytes that a batch copies in a second
	fleetSpace = 16 << 30
)

// store is a chunkserver of a fleet.
type store struct {
	id          chunk.Server
	host        string
	labels      string
	total, used uint64
	copies      map[chunk.ID]bool // true: rebalancing has brought it
	reports     []uint64          // used, at the last beats
	down        bool
}

func (s *store) use() float64 { return float64(s.used) / float64(s.total) }

func (s *store) info(used uint64) ServerInfo {
	return ServerInfo{ID: s.id, Total: s.total, Used: used, Free: s.total - used, Disks: 1, Batches: true}
}

// underWay is an order and the time at which it ends.
type underWay struct {
	Order
	ends int64
}

// fleet is chunkservers that count bytes, take time for their orders, and report their space late.
type fleet struct {
	*Placement
	t      testing.TB
	rnd    *rand.Rand
	now    int64
	files  *files
	sizes  map[chunk.ID]uint32
	stores []*store
	orders []underWay
	limits Limits

	failOneIn int // of the copies; 0: none
	copied    [Reasons]uint64
	twice     uint64 // bytes that rebalancing has brought to a server and taken from it
}

func newFleet(t testing.TB, seed uint64) *fleet {
	f := &fleet{
		t: t, rnd: rand.New(rand.NewPCG(seed, 1)), now: second, files: &files{chunks: map[chunk.ID]Want{}, next: 1},
		sizes: map[chunk.ID]uint32{}, limits: Limits{Balance: true},
	}
	f.lead()
	return f
}

// lead starts a new Placement, as a failover does. The orders of the old one are carried out all the same.
func (f *fleet) lead() {
	for _, o := range f.orders {
		_ = f.execute(o.Order) // nobody hears the answer
	}
	size := SizeFunc(func(id chunk.ID) uint32 { return f.sizes[id] })
	f.Placement, f.orders = New(Config{Seed: f.rnd.Uint64(), Size: size}, f.files), nil
	f.Background().SetLimits(f.limits)
	var known []chunk.Server
	for _, s := range f.stores {
		known = append(known, s.id)
	}
	f.Start(f.now, known)
	for _, s := range f.stores {
		f.join(s)
	}
}

// add starts an empty server, by default on a host of its own.
func (f *fleet) add(total uint64, host string) *store {
	s := &store{id: chunk.Server(len(f.stores) + 1), host: host, total: total, copies: map[chunk.ID]bool{}}
	if host == "" {
		s.host = fmt.Sprint("host", s.id)
	}
	f.stores = append(f.stores, s)
	f.join(s)
	return s
}

func (f *fleet) join(s *store) {
	s.down, s.reports = false, slices.Repeat([]uint64{s.used}, fleetLag)
	if err := f.ServerUp(f.now, s.info(s.used)); err != nil {
		f.t.Fatal(err)
	}
	f.SetHost(s.id, s.host)
	f.Layout().SetLabels(s.id, class.LabelsOf(s.labels))
	var list []Copy
	for _, id := range slices.Sorted(maps.Keys(s.copies)) {
		list = append(list, Copy{Chunk: id, Version: 1})
	}
	f.Report(f.now, s.id, list, true)
}

// anySize draws the size of a chunk: most are small, and most bytes are in full ones.
func (f *fleet) anySize() uint32 {
	switch n := f.rnd.IntN(10); {
	case n < 6:
		return 1 + f.rnd.Uint32N(64<<10)
	case n < 9:
		return 1 + f.rnd.Uint32N(16<<20)
	}
	return chunk.Size
}

// put stores a chunk. The Placement learns of it by lead.
func (f *fleet) put(w Want, size uint32, on ...*store) {
	id := f.files.next
	w.Version, w.Min = 1, 1
	f.files.next, f.files.chunks[id], f.sizes[id] = id+1, w, size
	for _, s := range on {
		s.copies[id], s.used = false, s.used+uint64(size)
	}
}

// fill stores chunks of all sizes on some of the given servers each, until too few of them are below a use.
func (f *fleet) fill(w Want, use float64, on ...*store) {
	for {
		size := f.anySize()
		open := slices.DeleteFunc(slices.Clone(on), func(s *store) bool {
			return float64(s.used+uint64(size)) > use*float64(s.total)
		})
		if len(open) < int(w.Goal) {
			f.lead()
			return
		}
		f.rnd.Shuffle(len(open), func(i, j int) { open[i], open[j] = open[j], open[i] })
		f.put(w, size, open[:w.Goal]...)
	}
}

// holders returns how many servers have a chunk, and on how many hosts they are.
func (f *fleet) holders(id chunk.ID) (servers, hosts int) {
	seen := map[string]bool{}
	for _, s := range f.stores {
		if _, has := s.copies[id]; has {
			servers, seen[s.host] = servers+1, true
		}
	}
	return servers, len(seen)
}

func (f *fleet) execute(o Order) status.Code {
	s := f.stores[o.Server-1]
	if o.Kind == Replicate {
		size := uint64(f.sizes[o.Chunk])
		switch {
		case float64(s.used+size) > float64(s.total)*90/95:
			return status.NoSpace
		case f.failOneIn > 0 && f.rnd.IntN(f.failOneIn) == 0:
			return status.Timeout
		}
		s.copies[o.Chunk], s.used = o.Reason == ForBalance, s.used+size
		f.copied[o.Reason] += size
	}
	for _, d := range o.Deletes {
		size := uint64(f.sizes[d.Chunk])
		if s.copies[d.Chunk] {
			f.twice += size
		}
		_, before := f.holders(d.Chunk)
		delete(s.copies, d.Chunk)
		s.used -= size
		goal := class.Of(f.files.chunks[d.Chunk].Goal).Copies()
		if servers, hosts := f.holders(d.Chunk); servers < goal || hosts < min(before, goal) {
			f.t.Fatalf("chunk %v of goal %d is left with %d copies on %d hosts", d.Chunk, goal, servers, hosts)
		}
	}
	return status.OK
}

func (f *fleet) send(orders []Order) {
	bytes := map[uint64]float64{}
	for _, o := range orders {
		bytes[o.Batch] += float64(o.Size)
	}
	for _, o := range orders {
		f.orders = append(f.orders, underWay{o, f.now + fleetTick + int64(bytes[o.Batch]/fleetSpeed*float64(second))})
	}
}

// step lets a tick pass.
func (f *fleet) step() {
	f.now += fleetTick
	f.orders = slices.DeleteFunc(f.orders, func(o underWay) bool {
		if o.ends <= f.now && !f.stores[o.Server-1].down {
			f.Done(f.now, o.ID, f.execute(o.Order))
		}
		return o.ends <= f.now
	})
	for _, s := range f.stores {
		if f.now%second == 0 && !s.down {
			f.Beat(f.now, s.info(s.reports[0]))
			s.reports = append(s.reports[1:], s.used)
		}
	}
	f.send(f.Next(f.now))
}

func (f *fleet) pass(d int64) {
	for end := f.now + d; f.now < end; {
		f.step()
	}
}

// rest lets time pass until there has been no order for a minute.
func (f *fleet) rest() {
	for last, end := f.now, f.now+7200*second; f.now < last+60*second; f.step() {
		if len(f.orders) > 0 {
			last = f.now
		}
		if f.now > end {
			f.t.Fatalf("it does not come to rest: %+v", f.Background().Imbalance())
		}
	}
}

// spreadOf is the difference of use between the fullest and the emptiest of some servers.
func spreadOf(stores ...*store) float64 {
	var uses []float64
	for _, s := range stores {
		uses = append(uses, s.use())
	}
	return slices.Max(uses) - slices.Min(uses)
}

// necessary is the bytes that some servers have above their mean use.
func necessary(stores ...*store) (bytes float64) {
	var used, total float64
	for _, s := range stores {
		used, total = used+float64(s.used), total+float64(s.total)
	}
	for _, s := range stores {
		bytes += max(0, float64(s.used)-used/total*float64(s.total))
	}
	return bytes
}

// wantEven lets rebalancing come to its end, and checks that it has evened out some servers, with few moves.
func (f *fleet) wantEven(necessary float64, stores ...*store) {
	f.t.Helper()
	f.rest()
	spread, moved := spreadOf(stores...), float64(f.copied[ForBalance])/necessary
	f.t.Logf("use within %.1f %%, %.3f times the necessary bytes moved, at rest after %d s",
		100*spread, moved, f.now/second-60)
	if spread > 0.05 || moved > 1.1 || float64(f.twice) > necessary/50 {
		f.t.Errorf("use within %.3f, %.3f times the necessary bytes moved, %d twice", spread, moved, f.twice)
	}
	if st, left := f.Stats(), f.Background().Imbalance(); st.UnderGoal+st.OverGoal > 0 || left != (Imbalance{}) {
		f.t.Errorf("at the end: %+v, %+v", st, left)
	}
}

// fullFleet has so many servers that are 90 % full.
func fullFleet(t testing.TB, seed uint64, servers int, goal uint8) *fleet {
	f := newFleet(t, seed)
	for range servers {
		f.add(fleetSpace, "")
	}
	f.fill(Want{Goal: goal}, 0.9, f.stores...)
	return f
}

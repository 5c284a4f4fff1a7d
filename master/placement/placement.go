// Package placement knows where the copies of chunks are and where they should
// be: a registry of chunkservers and copies, and a planner of orders.
//
// It is pure: time comes in as nanoseconds of any clock that only goes forward,
// chance from a seed, knowledge of files through View; what is to be done goes
// out as orders. Package master/internal/chunks owns a Placement and is the only caller:
//
//	Start, Load                              after the changelog was replayed
//	ServerUp, Report, Beat, ServerDown       as chunkservers come, tell and go
//	Warm, Warming                            what they told this master as a standby
//	Lost, Damaged                            as they have trouble
//	Disks                                    as they describe their disks
//	SetHost                                  as it becomes known which of them share a host
//	Layout                                   racks, labels and drains; whether a rule can be met
//	SetHealth                                as they fall sick and recover
//	Keep                                     as an operator says that one will be back
//	Background                               as an operator limits copying, or pauses rebalancing
//	SetQueued                                as they say what waits for them
//	Draw, Created, Lease, LeaseFail,
//	LeaseEnd, Settle, Freed, Changed         after the change was applied to the state
//	Reclassify                               after a class was changed
//	Next, Refill, Hasten, Done               orders out, results in
//	Stripes                                  all that concerns erasure-coded chunks as a whole
//	Healing                                  chunks with blocks that no copy has
//	FamiliesOf                               as chunkservers say which chunks share bytes
//	Copies, Usable, Matrix, Stats, Servers   questions
//
// Every known chunk has a slot of 24 bytes without pointers. No call walks all
// slots: what concerns all of them (a server went) is noted by a sweep that
// Next carries on, Config.Sweep slots at a time. A server that comes back while
// the sweep still works on its last visits is asked to try again: that bounds what
// one that never stays can take. Nothing here is ever written to disk: chunkservers
// tell again what they have.
package placement

import (
	"unsafe"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// second in nanoseconds; package time is banned here with its clock.
const second = int64(1_000_000_000)

// Config has the limits of repair. Zero values are replaced by the defaults.
type Config struct {
	Seed uint64 // of the choice among servers; the same calls give the same answers

	Delay           int64  // ns until the copies of a lost server are replaced; default 10 s
	EndangeredDelay int64  // the same for chunks with one copy left; default 1 s
	OrphanDelay     int64  // ns until a copy of a chunk that was freed is removed; default 60 s
	RetryMin        int64  // ns until a failed order is tried again; doubles up to RetryMax; default 1 s
	RetryMax        int64  // default 60 s
	Settle          int64  // ns after which reports of space show all changes, for rebalancing; default 10 s
	Incoming        int    // batches being copied to a server at once, for each disk; default 4
	Outgoing        int    // the same for those read from it; default 4
	Deletes         int    // delete orders of a server at once; default 2
	DeleteBatch     int    // copies in one of them; default 256
	Reserve         uint64 // bytes of free space below which a server is a last resort; default 256 MiB
	Sweep           int    // slots that one Next looks at after a server came or went; default 50,000

	Heal bool // the caller carries out Order.Heal; else a chunk stays as it is when all its copies are damaged

	// Size estimates the bytes of a chunk that is to be copied. By default all chunks are full.
	Size Sizer
}

// Sizer estimates the bytes of chunks. It is an interface so that Config stays comparable.
type Sizer interface{ Size(chunk.ID) uint32 }

// SizeFunc is a function as a Sizer.
type SizeFunc func(chunk.ID) uint32

// Size calls f.
func (f SizeFunc) Size(id chunk.ID) uint32 { return f(id) }

// Want is what the changelog says about a chunk.
type Want struct {
	Version chunk.Version
	Min     chunk.Version // lower than Version only while Leased
	Goal    uint8
	Rule    *class.Rule // where its copies belong; nil: on any servers
	Leased  bool
	Doubted bool // a copy that counts may yet be found outdated, so none is deleted

	Part     bool // of a stripe: see StripeView. Rule does not matter then
	Reserved bool // it is Leased, belongs to nothing yet, and is not counted as a chunk
}

// View lets placement look into the master's state.
type View interface {
	// Chunk returns false for a chunk that no file has.
	Chunk(id chunk.ID) (Want, bool)
	// Allocated reports whether the number was ever given to a chunk. A copy with
	// a number that was not is a riddle (an old image was loaded?) and never removed.
	Allocated(id chunk.ID) bool
}

// ServerInfo is what a chunkserver says about itself at ServerUp and Beat.
type ServerInfo struct {
	ID    chunk.Server
	Total uint64 // bytes
	Free  uint64
	Used  uint64 // by live data, on the disks that do not drain

	Disks   int  // that serve
	Batches bool // it takes batches; else it gets one chunk at a time, and counts as one disk
	Stripes bool // it can convert and rebuild
}

// Copy is one copy that a chunkserver reports.
type Copy struct {
	Chunk   chunk.ID
	Version chunk.Version
	Disk    uint64 // the identity of its disk; 0: the chunkserver does not say
	Damaged bool
}

// CopyState says what a copy is good for.
type CopyState uint8

// States of copies. Only Valid ones count.
const (
	Valid   CopyState = iota
	Unsure            // may have missed writes; its version is being asked for
	Stale             // has missed writes; removed when there are enough valid copies
	Damaged           // its bytes do not match their checksums; replaced
	Ahead             // newer than the changelog says; never removed
)

var copyStates = [...]string{Valid: "valid", Unsure: "unsure", Stale: "stale", Damaged: "damaged", Ahead: "ahead"}

func (s CopyState) String() string { return copyStates[s] }

// CopyInfo is one copy for Copies.
type CopyInfo struct {
	Server   chunk.Server
	State    CopyState
	Up       bool // the server is connected
	InLease  bool // part of the set that the writer writes to
	Deleting bool
	Disk     uint64 // the identity of its disk; 0: not known
}

// OrderKind says what a server is to do.
type OrderKind uint8

// The orders. Each of them may be repeated without harm.
const (
	Replicate OrderKind = iota + 1 // make a copy of Chunk at Version from From
	Delete                         // remove the copies in Deletes
	Verify                         // say whether the copy of Chunk has Version (wire.SetVersion from Version to Version)
	Move                           // move the copy of Chunk to one of Disks
	Rebuild                        // make the Targets of the stripe of the part Chunk anew, under new numbers
	Convert                        // see Stripes.Convert
)

func (k OrderKind) String() string {
	return [...]string{
		Replicate: "replicate", Delete: "delete", Verify: "verify", Move: "move", Rebuild: "rebuild", Convert: "convert",
	}[k]
}

// Order is for one server. Its end is told to Done; that of a Rebuild or a Convert to Stripes.Done.
type Order struct {
	ID      uint64
	Kind    OrderKind
	Server  chunk.Server
	Chunk   chunk.ID       // Replicate, Verify
	Version chunk.Version  // Replicate, Verify
	From    []chunk.Server // Replicate: best first; Rebuild: those of the valid parts, first the K to be read
	Size    uint32         // Replicate: see Config.Size; Rebuild: of one part
	Batch   uint64         // Replicate: the orders of one call that agree in it are sent as one; they agree in From too
	Reason  Reason         // Replicate, Move, Rebuild
	Deletes []Copy         // Delete: each is to be removed if its version is at most this
	Disks   []uint64       // Replicate, Move: the disks of Server that will do, the same for a batch; nil: any
	Targets []Target       // Rebuild, Convert
	Heal    bool           // Replicate: From has damaged copies, and may have Server. Its end is told to Healing.Done

	// Family is the same for the Replicate or Move orders of a batch whose chunks share bytes; 0: none is known.
	Family uint64
	Bases  []Copy // Replicate: members of that family which Server has, and which have no lease
}

// Stats counts chunks and orders. The parts of stripes count as copies, but not as chunks: see StripeStats.
type Stats struct {
	Chunks      uint64 // known to the changelog
	Copies      uint64 // reported by servers that are up, all states
	UnderGoal   uint64
	OverGoal    uint64
	Endangered  uint64 // one valid copy where the goal is higher
	Missing     uint64 // no valid copy, or incomplete: see Healing
	Damaged     uint64 // copies reported since start
	Leased      uint64
	Replicating uint64 // chunks in flight
	Deleting    uint64 // copies waiting or in flight
	Queued      uint64 // chunks waiting for an order
	Orphans     uint64 // copies of no chunk, waiting to be removed
	Riddles     uint64 // copies with numbers that were never given, kept
}

// ServerStats is one chunkserver.
type ServerStats struct {
	ServerInfo
	Up       bool
	Ready    bool   // has told all its copies
	Copies   uint64 // of all states
	Incoming int    // batches
	Outgoing int
	Deleting int // copies waiting or in flight
}

// Placement is the registry and the planner. It belongs to one goroutine.
type Placement struct {
	cfg     Config
	view    View
	watcher Watcher // the view, if it is one
	lottery lottery

	table   table
	servers []*server
	byID    map[chunk.Server]int
	awaited map[chunk.Server]struct{} // the changelog knows them, and they have not been ready yet
	hold    int64                     // see held; 0: over
	kept    map[chunk.Server]int64    // in maintenance, until then
	absent  int                       // those of them that have not come since Start: nobody knows what they have
	doubt   bool                      // copies were lost since Start: a missing one need not be with them

	health health
	hosts  domains
	layout *Layout

	matrix  Matrix
	leased  uint64
	oneHost uint64 // slots
	orphans uint64 // slots
	riddles uint64 // slots
	damaged uint64 // reports

	keepOrphans bool // see Unknown.KeepOrphans

	queues  [places]queue
	delayed heap
	retries map[chunk.ID]retry

	incomplete map[chunk.ID]bool // see Healing
	sweeps     [2]round          // of the changelog's chunks and of strays
	warm       warmLists

	reclassifying bool // the sweep asks the View about each chunk
	overcounted   bool // a server has gone, and slots that the sweep has not come to still count its copies

	orders    map[uint64]*order
	lastOrder uint64
	flow      flow
	balance   balancer
	stripes   stripeState
}

// Matrix counts chunks by goal (first index) and valid copies (second; 10 stands
// for 10 or more).
type Matrix [11][11]uint64

// New makes an empty Placement.
func New(cfg Config, view View) *Placement {
	def(&cfg.Delay, 10*second)
	def(&cfg.EndangeredDelay, second)
	def(&cfg.OrphanDelay, 60*second)
	def(&cfg.RetryMin, second)
	def(&cfg.RetryMax, 60*second)
	def(&cfg.Settle, 10*second)
	def(&cfg.Incoming, 4)
	def(&cfg.Outgoing, 4)
	def(&cfg.Deletes, 2)
	def(&cfg.DeleteBatch, 256)
	def(&cfg.Reserve, 256<<20)
	def(&cfg.Sweep, 50_000)
	if cfg.Size == nil {
		cfg.Size = SizeFunc(func(chunk.ID) uint32 { return chunk.Size })
	}
	p := &Placement{
		cfg: cfg, view: view, lottery: lottery{seed: cfg.Seed},
		byID:    map[chunk.Server]int{},
		hosts:   domains{byName: map[string]*domain{}},
		awaited: map[chunk.Server]struct{}{},
		retries: map[chunk.ID]retry{},
		orders:  map[uint64]*order{},
		stripes: newStripeState(view),
	}
	p.watcher, _ = view.(Watcher)
	p.layout, p.incomplete = newLayout(p), map[chunk.ID]bool{}
	p.flow, p.balance.p = flow{p: p, copying: map[chunk.ID]*order{}, open: map[likeness]*batch{}}, p
	p.flow.families = Families{p: p, byChunk: map[chunk.ID]*family{}}
	return p
}

// def sets *v to d when it is zero.
func def[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// Matrix returns the counts of all chunks that the changelog knows.
func (p *Placement) Matrix() Matrix { return p.matrix }

// Memory is what the slots of all chunks take, in bytes.
func (p *Placement) Memory() uint64 {
	t := &p.table
	slots := uint64(len(t.pages)*pageSlots + cap(t.strays))
	return slots*uint64(unsafe.Sizeof(slot{})) + uint64(cap(t.blocks))*maxCopies*uint64(unsafe.Sizeof(copyRef{}))
}

// Stats sums up. It is cheap enough for every tick.
func (p *Placement) Stats() Stats {
	st := Stats{Leased: p.leased, Damaged: p.damaged, Orphans: p.orphans, Riddles: p.riddles}
	st.Missing = uint64(len(p.incomplete))
	for goal := range p.matrix {
		for valid, n := range p.matrix[goal] {
			st.Chunks += n
			switch class.Of(uint8(goal)).Need(valid) {
			case class.Missing:
				st.Missing += n
			case class.Endangered:
				st.Endangered += n
				st.UnderGoal += n
			case class.Degraded:
				st.UnderGoal += n
			case class.Excess:
				st.OverGoal += n
			}
		}
	}
	for _, s := range p.servers {
		if s.up {
			st.Copies += s.copies[s.seat&1]
		}
		st.Deleting += uint64(len(s.doomed) + s.dooming)
		st.Queued += uint64(len(s.inquiry.chunks))
	}
	st.Replicating = uint64(p.Copying())
	for i := range p.queues {
		st.Queued += uint64(p.queues[i].len())
	}
	st.Queued += uint64(p.delayed.len())
	return st
}

package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/segment/internal/fdcache"
	"github.com/varvefs/varve/status"
)

// Config says what a store is made of. Disk is needed, all else has a default.
type Config struct {
	Disk              engine.Disk
	Limit             uint64 // bytes to use at most; 0: what the file system has, less a reserve
	Share             int    // stores on that file system, each of which takes its part of what is free; 0: 1
	SegmentSize       uint32 // bytes, of a new store; 16 MiB and 128 KiB
	ContainerSegments uint32 // segments in one file, of a new store; 32, or 8 if SegmentSize is set
	Metrics           *metrics.Set
	Log               *slog.Logger
	Create            *Identity // make a store if the disk has none; nil: refuse

	// Medium is the kind of the disk, by which its time is scheduled. It may differ from one Open to the next.
	Medium engine.Medium

	// Buffers is the memory, in bytes, with which the store of a hard disk gathers writes and reads ahead. It takes
	// 16 MiB at least and 160 MiB at most; 0: the most.
	Buffers int64

	// Cache is the read cache, which stores may share. That of an SSD does not use it. nil: the store of a hard disk
	// has one of its own, half as large as Buffers.
	Cache *blockcache.Cache
	// SSDCache is the second level of that cache, which also keeps extent maps; nil: there is none.
	SSDCache *ssdcache.Cache

	// WAL is an SSD on which the store of a hard disk keeps a write-ahead log, so that small writes are durable sooner. Stores
	// may share it. After Close the disk is whole by itself.
	WAL *wal.Device

	// FindWAL gets the log on which the disk depends after a crash, and may take any time: it returns nil when use has
	// accepted the log's payloads. Open fails with its error, and leaves the disk as it was; but with wal.ErrDiscarded it
	// goes on without the log, and sets Ledger.LogLost. nil: the log is read from WAL.
	FindWAL func(w wal.Wanted, use func(payloads [][]byte) error) error

	// Scrub is the time in which the whole store is read and checked, again and again; 0:
	// never. What was done survives a restart.
	Scrub time.Duration

	// SlowAfter is how long an operation of a good disk takes at most, FailAfter when one
	// is held for never ending; 0: 2 s and 60 s.
	SlowAfter, FailAfter time.Duration

	// descriptors is for tests: the cache for containers, in place of that of the process.
	descriptors *fdcache.Cache

	// IndexCache is the memory for the extent maps and checksums of chunks, in bytes; 0: 256 MiB. A GiB of large files
	// has a MiB of them. The others are read from the disk when they are needed.
	IndexCache int64

	// Checks gets the outcomes of background work; it may be nil.
	Checks *checks.Set

	resident resident // for tests; zero: the usual

	// offline is for Check and InspectIndex: no goroutine runs, and abandon ends it.
	offline bool

	// step is for tests: no goroutine runs by itself, and whoever waits calls step, which
	// ends one disk operation or reports that there is none.
	step func() bool
}

const (
	minSegments = 16 // segments that a store must have room for
	dataFloor   = 5  // free segments that data does not touch
	metaFloor   = 2  // free segments that only the cleaner touches
	reserved    = 10 // segments that are no room for data: open ones, and those above
	lsnSlack    = 1 << 32
)

// The smaller a segment, the fewer files share it, and the less is copied to reuse the space of one. But each costs a
// hard disk four seeks, and the table a row. The usual one holds sixteen of the largest frames and their seal.
const (
	largeSegment = 16<<20 + blockSize // bytes; smaller ones are for small stores
	usualSegment = 16<<20 + 128<<10
)

// Store is the segment store of one disk. All methods may be called from several
// goroutines.
type Store struct {
	checks *checks.Set

	disk  engine.Disk
	log   *slog.Logger
	limit uint64
	share uint64
	step  func() bool
	stat  *stats
	work  work

	findWAL walFinder // during recovery

	queues bool // what is submitted to the disk from many goroutines shares system calls

	diskID  uint64 // these do not change once the store is open
	segSize uint32 // bytes of a segment
	perFile uint32 // segments of a container

	superMu     sync.Mutex // orders changes of the superblock; taken before mu
	superFile   engine.File
	superClosed bool   // guarded by superMu
	superFormat uint32 // the highest that a copy may have; guarded by superMu

	mu          sync.Mutex
	changed     *sync.Cond // frames done, segments freed, reads done
	super       super
	containers  containers
	index       *index
	segs        []*segment
	free        freePool
	loading     map[chunk.ID]bool // chunks whose maps are being read
	frames      frameLog
	imports     map[uint64]*Import
	still       map[chunk.ID]int // chunks that take no data for a moment: see holdStill
	lsn         uint64           // last LSN given out
	frameMax    uint32           // bytes of a frame
	partMax     uint32           // bytes of one data entry
	maxSegments int              // segments that the limit allows
	starved     error            // why no container can be opened, while the process has no descriptors
	failed      error            // the disk is given up
	closing     bool
	readOnly    bool // see OpenReadOnly; constant once the store is open
	hidden      hidden
	opened      openChunks
	warned      bool // that it is nearly full
	pacing      pacing

	sched    scheduler
	gathered gatherer
	ahead    readPlanner
	wal      walWriter

	health health
	short  shortage
	scrub  scrubber

	besideSum [1]uint32 // scratch

	ready  *frame   // to be handed to the engine by unlock
	lent   *frame   // whose buffers are to be given back by unlock
	acked  []answer // to be given by unlock
	acking bool     // somebody does that
	inKeep bool     // with step: the keeper's work is being done

	merger      merger
	picker      picker
	cleaner     cleaner
	defrag      defragmenter
	checkpoints checkpointer

	events  chan Event
	keeper  chan struct{}
	prepare chan struct{}
	stop    chan struct{}
	workers sync.WaitGroup
	running bool // constant: the workers run
}

// Info is what is known of one chunk.
type Info struct {
	Version chunk.Version
	Length  uint32 // bytes up to the end of the last data
	Writes  uint64 // writes taken at Version

	Open       bool // it was written with Write.Open, and not finalized since: see Ledger
	Doubted    bool // it has been Open since before the store was opened, and Ledger.Trust was not called
	Incomplete bool // it may have lost pieces: see Import.Lose
}

// Range is a run of bytes of a chunk.
type Range struct{ Off, Len uint32 }

// Space is the state of a store's room in bytes.
type Space struct {
	Total  uint64 // that data can take
	Used   uint64 // by live data with its checksums
	Free   uint64 // for new data
	Chunks uint64
}

// EventKind says what an Event announces.
type EventKind uint8

// The events.
const (
	Damaged EventKind = iota + 1 // Chunk has bytes that fail their checksum; once for each chunk
	Lost                         // entries of the log that were durable are unreadable, and whose they are is not known
	Failed                       // the disk takes no more writes
)

// Event is what a store has to announce by itself.
type Event struct {
	Kind  EventKind
	Chunk chunk.ID
	Err   error

	// Blocks says of Damaged that reads fail where the damage is. Else entries may be missing, and old bytes show.
	Blocks bool
}

func (c *Config) defaults() {
	if c.SegmentSize == 0 {
		c.SegmentSize, c.ContainerSegments = usualSegment, cmp.Or(c.ContainerSegments, 32)
	}
	c.ContainerSegments = cmp.Or(c.ContainerSegments, 8)
	c.SlowAfter, c.FailAfter = cmp.Or(c.SlowAfter, slowAfter), cmp.Or(c.FailAfter, failAfter)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewSet()
	}
}

// inMemory reports whether all that is written to the disk stays in memory.
func (c *Config) inMemory() bool { return c.offline || c.Disk.Backend() == readOnlyBackend }

// Open opens the store of a disk, or makes one if there is none and cfg.Create is set.
// After a crash it finds everything that was acknowledged; what is damaged is announced
// by Events and does not keep it from opening. The disk stays the caller's and must be
// open until the store is closed.
func Open(cfg Config) (*Store, error) {
	cfg.defaults()
	s := &Store{disk: cfg.Disk, log: cfg.Log, limit: cfg.Limit, share: uint64(max(cfg.Share, 1)), step: cfg.step, queues: strings.HasPrefix(cfg.Disk.Backend(), "uring"), imports: make(map[uint64]*Import), still: make(map[chunk.ID]int),
		events: make(chan Event, 1024), keeper: make(chan struct{}, 1), prepare: make(chan struct{}, 1), stop: make(chan struct{})}
	s.changed, s.checks = sync.NewCond(&s.mu), cfg.Checks
	if s.schedule(&cfg); s.sched.hdd {
		if err := s.ahead.shared.open(cfg.Cache); err != nil {
			return nil, fmt.Errorf("open segment store: %w", err)
		}
		s.ahead.shared.useSSD(cfg.SSDCache)
	}
	s.short.began = make(chan struct{}, 1)
	s.frames.s, s.picker.s, s.cleaner.s, s.scrub.s = s, s, s, s
	s.wal.s, s.wal.device, s.findWAL = s, cfg.WAL, cfg.walFinder()
	s.defrag = defragmenter{s: s, seeks: defragSeeks}
	s.merger = merger{s: s, mergeable: make(map[chunk.ID]struct{}), crowded: make(map[chunk.ID]time.Time)}
	s.checkpoints, s.loading = checkpointer{s: s, resident: cmp.Or(cfg.resident, usualResident)}, make(map[chunk.ID]bool)
	s.health.enter, s.health.giveUp = cfg.SlowAfter, cfg.FailAfter
	for i := range s.frames.heads {
		s.frames.heads[i].n = uint8(i)
		s.frames.heads[i].durable.seg = noSegment
	}
	var err error
	if s.superFile, s.super, err = openSuper(&cfg); err != nil {
		s.ahead.shared.close()
		return nil, fmt.Errorf("open segment store: %w", err)
	}
	s.diskID, s.segSize, s.perFile = s.super.id.Disk, s.super.segment, s.super.perFile
	s.scrub.at = s.super.scrub
	s.stat = newStats(cfg.Metrics)
	s.containers = newContainers(&cfg, int64(s.perFile)*int64(s.segSize))
	if err := s.open(&cfg); err != nil || s.containers.err() != nil {
		err = cmp.Or(s.containers.err(), err)
		return nil, errors.Join(fmt.Errorf("open segment store: %w", err), s.closeFiles())
	}
	s.findWAL, cfg.FindWAL = nil, nil // the store must not keep alive what they refer to
	if err := s.start(&cfg); err != nil {
		s.Abandon(err)
		_ = s.Close() // it has the same error
		return nil, fmt.Errorf("open segment store: %w", err)
	}
	return s, nil
}

// start makes a store that has recovered ready for its callers.
func (s *Store) start(cfg *Config) error {
	if s.step == nil && !cfg.inMemory() {
		s.running = true
		s.makeBallast()
		s.workers.Add(5)
		go s.keep()
		go s.checkpoints.run()
		go s.watch()
		go s.roomLoop()
		if cfg.Scrub > 0 {
			s.workers.Add(1)
			go s.scrub.scrubLoop(cfg.Scrub)
		}
		go s.prepareLoop()
		s.wakeKeeper()
	}
	switch err := s.replayWAL(); {
	case err != nil || cfg.offline:
		return err
	case cfg.inMemory():
		s.mu.Lock()
		s.readOnly = true
		s.unlock()
		s.workers.Add(1)
		go s.watch()
	case cfg.WAL != nil && s.sched.hdd:
		return s.wal.begin()
	}
	return nil
}

func (s *Store) open(cfg *Config) error {
	s.partMax = min(1<<20, s.segSize/8&^(blockSize-1))
	s.frameMax = headerSize + s.partMax + blockSize
	s.lsn = s.super.lsn
	if err := s.changeSuper(func(p *super) { p.lsn += lsnStride }); err != nil {
		return err
	}
	if err := s.openContainers(); err != nil {
		return err
	}
	if err := s.recover(cmp.Or(cfg.IndexCache, defaultIndexCache), cfg.inMemory()); err != nil {
		return err
	}
	s.opened.doubtAll(&s.index.dir)
	if err := s.measure(); err != nil {
		return err
	}
	return s.growLeast()
}

// growLeast makes the containers without which a store cannot always take deletions and
// clean: later the host may have given their room to others. A store that has some
// already opens without.
func (s *Store) growLeast() error {
	for len(s.segs) < minSegments {
		fresh := len(s.segs) == 0
		if err := s.grow(); err != nil {
			if fresh {
				return err
			}
			return nil
		}
	}
	return nil
}

// changeSuper changes the superblock durably. mu is not held.
func (s *Store) changeSuper(change func(*super)) error {
	s.superMu.Lock()
	defer s.superMu.Unlock()
	if s.superClosed {
		return status.Errorf(status.Closed, "segment store")
	}
	s.mu.Lock()
	p := s.super
	s.unlock()
	before := p.format()
	change(&p)
	s.superFormat = max(s.superFormat, before, p.format())
	err := s.writeSuper(p)
	if err == nil && p.format() < s.superFormat { // an earlier release refuses a disk if any copy has a later format
		p.generation++
		if err = s.writeSuper(p); err == nil {
			s.superFormat = p.format()
		}
	}
	return err
}

// writeSuper writes the generation after that of p, which replaces two of the four copies. superMu is held.
func (s *Store) writeSuper(p super) error {
	p.generation++
	err := p.write(s.superFile, s.step)
	for noRoom(err) {
		s.mu.Lock()
		s.runShort(err)
		s.short.tries = roomTries // new data would take what is left
		s.unlock()
		if !s.dropBallast() {
			break
		}
		err = p.write(s.superFile, s.step)
	}
	s.checks.Report(checks.Superblock, err)
	if err != nil {
		s.mu.Lock()
		s.super.generation++ // the next change must not meet this one's copies
		s.unlock()
		return err
	}
	s.mu.Lock()
	s.super = p
	s.unlock()
	return nil
}

// openContainers takes the containers that the superblock counts into the table, and removes
// one whose creation was cut short.
func (s *Store) openContainers() error {
	names, err := s.disk.List()
	if err != nil {
		return err
	}
	there := make([]bool, min(int(s.super.containers), len(names)+1))
	for _, name := range names {
		if n, ok := containerNumber(name); ok && int(n) < len(there) {
			there[n] = true
		} else if ok && n >= s.super.containers {
			s.log.Info("remove container that was never used", "file", name)
			if err := s.disk.Remove(name); err != nil {
				return err
			}
		}
	}
	if err := missingContainer(there); err != nil {
		return err
	}
	want := int64(s.perFile) * int64(s.segSize)
	for n := range s.super.containers {
		f, err := s.containers.open(s.disk, n)
		if err != nil {
			return err
		}
		s.addContainer(f)
		if f.Size() != want {
			return fmt.Errorf("%s: %d bytes, %d expected", f.Name(), f.Size(), want)
		}
	}
	return nil
}

// nextLSN draws a number. mu is held.
func (s *Store) nextLSN() uint64 {
	s.lsn++
	if s.lsn == s.super.lsn-lsnSlack {
		s.wakeKeeper() // sets more numbers aside, long before these are used up
	}
	if s.lsn >= s.super.lsn {
		panic("BUG: log numbers used up")
	}
	return s.lsn
}

// Identity tells whose disk this is.
func (s *Store) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.super.id
}

// SetCluster notes, durably, the cluster whose chunks the disk holds.
func (s *Store) SetCluster(cluster string) error {
	if len(cluster) > maxCluster {
		return status.Errorf(status.Invalid, "cluster name of %d bytes", len(cluster))
	}
	return s.changeSuper(func(p *super) { p.id.Cluster = cluster })
}

// SetServer notes, durably, the chunkserver that the disk belongs to.
func (s *Store) SetServer(server chunk.Server) error {
	return s.changeSuper(func(p *super) { p.id.Server = server })
}

// Epoch is the highest one given to SetEpoch.
func (s *Store) Epoch() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.super.epoch
}

// SetEpoch notes an epoch durably. A lower one than before changes nothing.
func (s *Store) SetEpoch(epoch uint64) error {
	if epoch <= s.Epoch() {
		return nil
	}
	return s.changeSuper(func(p *super) { p.epoch = max(p.epoch, epoch) })
}

// Events announces damage and failure. It is closed by Close. Who does not read it
// loses events of damage, not of failure.
func (s *Store) Events() <-chan Event { return s.events }

// announce sends an event and tells whether it could. mu is held.
func (s *Store) announce(e Event) bool {
	if s.closing {
		return false
	}
	for {
		select {
		case s.events <- e:
			return true
		default:
		}
		if e.Kind != Failed {
			return false
		}
		select { // mu is held: nobody else sends
		case <-s.events:
		default:
		}
	}
}

// announceDamage tells once of a chunk with bytes that cannot be trusted. mu is held.
func (s *Store) announceDamage(r *record, err error) {
	if r.flags&recDamaged != 0 {
		return
	}
	if !s.announce(Event{Kind: Damaged, Chunk: r.id, Err: err, Blocks: errors.As(err, new(badBlocks))}) {
		return
	}
	r.flags |= recDamaged
	s.log.Error("damaged chunk", "chunk", r.id, "disk", s.diskID, "error", err)
}

// Close makes what was accepted durable, stops all goroutines and closes the files. The
// disk stays open. Calls under way end with status.Closed.
func (s *Store) Close() error {
	s.mu.Lock()
	unlogged := s.stopGathering()
	if s.closing {
		s.unlock()
		return status.Errorf(status.Closed, "segment store")
	}
	s.closing = true
	close(s.stop)
	s.changed.Broadcast()
	s.writeAgain(true) // for the last time
	s.drain()
	s.unlock()
	s.workers.Wait()
	s.mu.Lock()
	if s.drain() == nil && !s.readOnly {
		s.frames.mark()
	}
	err := s.drain()
	last := err == nil && !s.readOnly && s.checkpoints.dueAtClose()
	s.unlock()
	if last {
		if err := s.checkpoints.take(false); err != nil {
			s.log.Warn("no checkpoint at the end", "disk", fmt.Sprintf("%016x", s.diskID), "error", err)
		}
	}
	detached := s.wal.detach()
	s.mu.Lock()
	close(s.events)
	s.unlock()
	return errors.Join(cmp.Or(err, unlogged, detached), s.closeFiles())
}

// drain waits until nothing is in flight and returns why the disk failed, if it has.
// mu is held.
func (s *Store) drain() error {
	for i := range s.frames.heads {
		h := &s.frames.heads[i]
		for len(h.flight) > 0 || h.open != nil {
			if s.failed != nil && len(h.flight) == 0 {
				break
			}
			if h.open != nil {
				s.frames.want(h.open)
			}
			s.wait()
		}
	}
	return s.failed
}

func (s *Store) closeFiles() error {
	s.superMu.Lock()
	defer s.superMu.Unlock()
	s.superClosed = true
	s.ahead.shared.close()
	err := errors.Join(s.superFile.Close(), s.containers.close())
	if w := s.checkpoints.maps; w != nil {
		err = errors.Join(err, w.Close())
	}
	return err
}

var _ io.Closer = (*Store)(nil)

// Space tells how much room there is.
func (s *Store) Space() Space {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := Space{Used: s.hidden.from(s.index), Chunks: s.index.count}
	capacity := s.capacity()
	p.Total = uint64(max(0, capacity))
	if s.failed == nil && !s.short.refuses() {
		p.Free = uint64(max(0, capacity-s.index.live))
	}
	return p
}

// How full a store may get, in percent of what its segments hold without the reserve: the
// rest is what cleaning lives on. Deletions, trims and the cleaner are never refused.
const (
	fillWarn   = 85 // from here on it is told
	fillImport = 90 // no copies of chunks from elsewhere
	fillWrite  = 95 // no data at all, but for Write.Reclaim
)

// capacity is the cost of live extents that the store takes, in bytes. mu is held.
func (s *Store) capacity() int64 {
	return max(s.level(fillWrite), s.level(fillWrite+1)-1<<30) // a large store can spare a further percent
}

// level is the cost of live extents at which the store is full to the given percentage. mu
// is held.
func (s *Store) level(percent int64) int64 {
	return int64(s.dataSegments()) * s.payload() / 100 * percent
}

// dataSegments is the segments without the reserve. mu is held.
func (s *Store) dataSegments() int {
	return max(0, s.maxSegments-s.frames.retired-max(reserved, s.lowWater()+heads))
}

// payload is the cost of extents that a segment is sure to hold: what frame headers, the
// seal and the end that is too short for another frame leave.
func (s *Store) payload() int64 {
	part := int64(s.partMax)
	end := part * 3 / 4
	if s.segSize >= largeSegment { // the cleaner fills them up to the end; for small ones that is too much work
		end = int64(s.splitLeast())
	}
	usable := int64(s.segSize) - end - 2*blockSize
	return usable * part / (part + headerSize)
}

// Stat tells what is known of a chunk, and whether there is one.
func (s *Store) Stat(id chunk.ID) (Info, bool) {
	if s.index.dir.filter.lacks(hashOf(id)) {
		return Info{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.index.find(id)
	if r == nil || !r.alive() {
		return Info{}, false
	}
	info := r.info()
	if st := s.gathered.of(id); st != nil {
		info = st.info
	}
	info.Doubted = info.Open && s.opened.doubts(id)
	return info, true
}

func (r *record) info() Info {
	return Info{
		Version: r.version, Length: r.length, Writes: uint64(r.writes &^ writeFlags),
		Open: r.writes&flagOpen != 0, Incomplete: r.writes&flagIncomplete != 0,
	}
}

// Chunks calls fn for every chunk, in no order, until it returns false. Chunks that come
// or go meanwhile may be seen or not. fn may call the store.
func (s *Store) Chunks(fn func(chunk.ID, Info) bool) {
	type listed struct {
		id   chunk.ID
		info Info
	}
	batch := make([]listed, 0, directoryPage)
	for next, more := uint32(0), true; more; batch = batch[:0] {
		s.mu.Lock()
		for dir := &s.index.dir; len(batch) < cap(batch); next++ {
			if next, more = dir.used.next(next); !more {
				break
			}
			if r := dir.at(next); r.alive() {
				batch = append(batch, listed{r.id, r.info()})
			}
		}
		s.unlock()
		for _, c := range batch {
			if !fn(c.id, c.info) {
				return
			}
		}
	}
}

package master

import (
	"fmt"
	"math"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// All masters hold the same tree, so the leader keeps its state.Demand within the smallest limit that a master has
// announced. It refuses before an entry is logged, and never what a mount has already acknowledged to a program:
//
//  1. Shortly below the limit it reserves no more inode numbers. Its answers to Ping make mounts wait for the master
//     before they acknowledge a new inode, link, extended attribute or chunk.
//  2. At the limit it refuses those with NoSpace, and clones, snapshots and the receipts of mirrors.
//  3. Well above the limit it also refuses what an old or confined mount may have acknowledged, except reserved inodes.
const (
	shortPart   = 32 // stage 1 begins one part in so many below the limit
	overrunPart = 8  // stage 3 begins one part in so many above it
	numbersPart = 8  // a Reserve gets at most one part in so many of the room up to stage 1
)

// memoryLimit is what the loop knows of the masters' memory.
type memoryLimit struct {
	meter  *state.Meter
	demand state.Demand
	at     uint64 // the index at which demand was measured

	pressedAt uint64 // the demand that the tables had room for when this process became nearly full; 0: it is not
	smallest  uint64 // the least limit of a master; math.MaxUint64: none has one
	owner     string // the name of that master

	reserving uint64 // demand of the inode numbers that are being logged
	reached   bool   // the limit was reached, and memory has been short since
}

// follow begins to measure a state, with nothing being logged.
func (m *memoryLimit) follow(st *state.State) {
	m.meter, m.at, m.reserving = state.NewMeter(st), math.MaxUint64, 0
}

// lower takes a limit of a master; 0 is none.
func (m *memoryLimit) lower(limit uint64, owner string) {
	if limit != 0 && limit < m.smallest {
		m.smallest, m.owner = limit, owner
	}
}

// memoryUse returns the demand and its limit. The bound on records counts as a limit in the same proportion.
func (l *loop) memoryUse() (demand, limit uint64) {
	m := &l.memory
	if m.at != l.index {
		m.demand, m.at = m.meter.Demand(), l.index
	}
	byRecords := float64(m.demand.Bytes) * (float64(l.cfg.maxRecords) / float64(m.demand.Records))
	return m.demand.Bytes, min(m.smallest, uint64(min(byRecords, 1<<62)))
}

// memoryLevel is the stage, as mounts know it.
func (l *loop) memoryLevel() wire.MemoryLevel {
	switch demand, limit := l.memoryUse(); {
	case demand >= limit:
		return wire.MemoryFull
	case demand >= limit-limit/shortPart:
		return wire.MemoryShort
	}
	return wire.MemoryFree
}

// freeInodes estimates how many more files the masters can hold.
func (l *loop) freeInodes() uint64 {
	demand, limit := l.memoryUse()
	return l.memory.demand.Files(limit - min(limit, demand))
}

// checkMemory refuses a change that adds to the metadata, if that is full or has no room for so many inodes.
func (l *loop) checkMemory(inodes uint64) error {
	if l.memoryLevel() == wire.MemoryFull {
		l.memory.reached = true
		return l.errMemory("the masters' memory is full")
	}
	if inodes > 0 && inodes > l.freeInodes() {
		return l.errMemory(fmt.Sprintf("the masters' memory has no room for %d more files or chunks", inodes))
	}
	return nil
}

// checkMemoryFor is checkMemory for a request of a mount that may have acknowledged it. A mount with Release7 stops
// doing so by itself, but a confined one is not trusted to.
func (l *loop) checkMemoryFor(s *session, acknowledged bool) error {
	if acknowledged {
		if demand, limit := l.memoryUse(); demand < limit+limit/overrunPart || s.peer.Has(wire.Release7) && !s.confined() {
			return nil
		}
	}
	return l.checkMemory(0)
}

func (l *loop) errMemory(what string) error {
	return status.Limitf(status.NoSpace, "%s: %s; remove files or snapshots and purge the trash, or see 'varve status'",
		what, l.describeMemory())
}

func (l *loop) describeMemory() string {
	m := &l.memory
	demand, limit := l.memoryUse()
	if limit < m.smallest {
		return fmt.Sprintf("a table of the metadata has %d records, and no memory allows more than %d",
			m.demand.Records, l.cfg.maxRecords)
	}
	return fmt.Sprintf("the metadata needs %s, and master %s can give it %s", units.Bytes(demand), m.owner, units.Bytes(limit))
}

// reserveNumbers returns how many of the inode numbers that a mount wants it can get, and counts them until c is over.
func (l *loop) reserveNumbers(c *change, want uint32) uint32 {
	m := &l.memory
	demand, limit := l.memoryUse()
	short := limit - limit/shortPart
	room := (short - min(short, demand+m.reserving)) / state.FileNeed
	count := min(uint64(want), room/numbersPart)
	m.reserving += count * state.FileNeed
	c.Defer(func() { m.reserving -= min(m.reserving, count*state.FileNeed) })
	return uint32(count)
}

// tickMemory follows the limits of all masters. That of a master which is down still counts: it has to come back. If a
// process fills its memory before that limit is reached, because of capabilities or a limit that is too high, the tables
// must stay as large as they are while it runs.
func (l *loop) tickMemory() {
	m := &l.memory
	if !l.published.pressed.Load() {
		m.pressedAt = 0
	} else if m.pressedAt == 0 {
		m.pressedAt = m.meter.Demand().Refilled()
	}
	m.smallest, m.owner = math.MaxUint64, l.cfg.Name
	m.lower(l.cfg.MemoryLimit, l.cfg.Name)
	m.lower(m.pressedAt, l.cfg.Name)
	if l.net == nil {
		return
	}
	for _, b := range l.net.Beats() {
		if m.lower(b.MemoryLimit, b.Name); b.Connected {
			m.lower(b.PressedLimit, b.Name)
		}
	}
}

// reportMemory updates the health checks of the limit. Only the leader fails them, for all masters.
func (l *loop) reportMemory() {
	var use checks.Use
	m, level, refusal := &l.memory, l.memoryLevel(), ""
	if l.helm.Ready() {
		use.Used, use.Limit = l.memoryUse()
		use.Text = l.describeMemory()
	}
	if m.reached = level == wire.MemoryFull || m.reached && level == wire.MemoryShort; m.reached {
		refusal = use.Text
	}
	l.published.metadata.Store(&use)
	l.published.checks.Trouble(checks.MemoryLimit, refusal)
}

package state

import (
	"slices"
	"unsafe"

	"github.com/varvefs/varve/inode"
)

// MaxRecords is the number of records in one table at which a leader refuses to add more. Slots have 32 bits, and
// placement gives 31 to chunks. The rest is for what cannot be refused: the trash, saved versions and repair.
const MaxRecords = 2_000_000_000

// What a master keeps of a chunk outside the State: the leader a slot in its placement, a standby an entry in a Go map
// for each copy, and both during a failover.
const (
	placedBytes = 24
	listedBytes = 36
	usualCopies = 2
)

// A typical file has a name of 16 bytes and one chunk.
const (
	inodeBytes = uint64(unsafe.Sizeof(inodeRec{}))
	fileBytes  = inodeBytes + uint64(unsafe.Sizeof(edgeRec{})+unsafe.Sizeof(chunkRec{})) + 16 + 6 // 6 in indexes

	// FileNeed is what such a file adds to Demand.Bytes, and reusedNeed what it adds in the records of a removed one.
	FileNeed   = fileBytes + reusedNeed + placedBytes
	reusedNeed = fileBytes + usualCopies*listedBytes
)

// Demand is the memory that a master must be able to get for a State. It is the same on all masters.
type Demand struct {
	// Bytes counts a free record once, since tables do not shrink and no other table can use it. It counts a live
	// record twice, since the pages that change while an image is written are copied. It counts a reserved inode number
	// as a file. It leaves out the trash's own tables, which have their own limit: else their free records could take
	// more than a purge has freed.
	Bytes uint64
	// Records is the number of live records in the table that has the most.
	Records uint32

	freeInodes uint32
}

// Files estimates how many more typical files add so many bytes to the demand.
func (d Demand) Files(bytes uint64) uint64 {
	reused := min(uint64(d.freeInodes), bytes/reusedNeed)
	return reused + (bytes-reused*reusedNeed)/FileNeed
}

// Refilled estimates Bytes when typical files have taken the records of all removed ones.
func (d Demand) Refilled() uint64 { return d.Bytes + uint64(d.freeInodes)*reusedNeed }

// recordTable is a table whose records are allocated and freed.
type recordTable interface {
	table
	live() uint32
	recordBytes() uint64
}

func (t *slabTable[T]) recordBytes() uint64 { return uint64(unsafe.Sizeof(*new(T))) }
func (t *shelfTable) recordBytes() uint64   { return uint64(t.size) }
func (t *shelfTable) live() uint32          { return max(t.n, 1) - 1 - t.free.n }

// Meter measures the Demand of a State, in a time that does not depend on the number of files.
type Meter struct {
	s      *State
	tables []metered
}

type metered struct {
	table
	records recordTable // the same table; nil: it is an index or a list
	bytes   uint64      // that an element counts
}

// NewMeter makes the Meter of a State.
func NewMeter(s *State) *Meter {
	m, trash := &Meter{s: s}, s.trash.tables()
	for _, c := range sectionsOf(s) {
		p, isTable := c.content.(paged)
		if !isTable {
			continue
		}
		t := metered{table: p.table, bytes: uint64(p.width())}
		if t.records, _ = p.table.(recordTable); t.records != nil {
			t.bytes = t.records.recordBytes()
		}
		if slices.ContainsFunc(trash, func(n named) bool { return n.name == c.name }) {
			t.bytes = 0
		}
		m.tables = append(m.tables, t)
	}
	return m
}

// Demand returns that of the State as it is now.
func (m *Meter) Demand() Demand {
	s := m.s
	d := Demand{freeInodes: s.inodes.free.n}
	for _, t := range m.tables {
		d.Bytes += uint64(t.len()) * t.bytes
		if t.records != nil {
			live := t.records.live()
			d.Bytes, d.Records = d.Bytes+uint64(live)*t.bytes, max(d.Records, live)
		}
	}
	for _, ses := range s.sessions {
		d.Bytes += uint64(len(ses.numbers)) * (FileNeed - 2*inodeBytes)
	}
	d.Bytes += uint64(s.chunks.n)*placedBytes + m.copies()*listedBytes
	return d
}

// copies estimates the copies of all chunks. Only the tallies of the living tree say which chunks have more than usual.
func (m *Meter) copies() uint64 {
	s := m.s
	coded, parts := StripesOf(s).Count()
	sum := (s.head.chunks-min(s.head.chunks, coded))*usualCopies + parts
	for i := s.dirs.at(s.inodes.at(s.slotOf(inode.Root)).ext).tally; i != 0; i = s.tallies.at(i).next {
		t := s.tallies.at(i)
		sum += t.chunks * uint64(max(s.classes.copies(t.goal), usualCopies)-usualCopies)
	}
	return sum
}

// Abandon gives the memory of the tables back to the kernel at once. The State must not be used any more, and no image
// of it may be in progress.
func Abandon(s *State) { s.clk.mem.Clear() }

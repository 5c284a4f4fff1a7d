package segment

import (
	"iter"
	"math/bits"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// record is what is always in memory of a chunk, in 88 bytes. It holds no pointers.
type record struct {
	id      chunk.ID
	hide    uint64 // entries of the log with lower numbers do not count...
	base    uint64 // ...except those of this import
	seq     uint64 // last frame of head that has an entry of this chunk
	version chunk.Version
	writes  uint32
	body    body        // the extent map, unless recUncached
	place   blobs.Place // of the map as it was last saved; none: it was empty
	length  uint32      // end of the last data
	attest  uint32      // segment of the newest entry that tells the version
	state   uint32      // segment of the entry that tells hide and base, noSegment: both are 0
	refs    uint32      // segments that have entries of this chunk
	next    uint32      // the directory's: number of the next record of the bucket, 0: none
	flags   uint16
	head    uint8
}

const (
	recAlive    = 1 << iota // the chunk exists
	recDead                 // it was deleted, and older entries may be in the log
	recDamaged              // damage was announced
	recSwitch               // an import took its place, and that is not durable yet
	recUncached             // its map is on the disk only
	recSaving               // the checkpoint that is being taken has its map
	recUsed                 // its map was used since the cache last looked

	recOfChunk = recAlive | recDead | recDamaged | recSwitch // the others are of the record
)

func (r *record) alive() bool  { return r.flags&recAlive != 0 }
func (r *record) cached() bool { return r.flags&recUncached == 0 }

// directory finds the record of a chunk. It is a hash table with chains through the records that grows by linear
// hashing, one bucket at a time: that costs 4 bytes a record where a map costs 30, and no insertion moves much.
// Records have numbers, from 1, and stay where they are.
type directory struct {
	pages   []*[directoryPage]record
	buckets []uint32
	filter  filter
	used    bitset // numbers of the records
	last    uint32 // the highest number so far
	free    uint32 // a number to be given again, which leads to the others by next; 0: none
}

const directoryPage = 1024 // records

func (d *directory) len() int { return d.used.len }

// at returns the record with a number.
func (d *directory) at(n uint32) *record { return &d.pages[n/directoryPage][n%directoryPage] }

func hashOf(id chunk.ID) uint64 {
	hi, lo := bits.Mul64(uint64(id), 0x9e3779b97f4a7c15)
	hi, lo = bits.Mul64(hi^lo, 0xd6e8feb86659fd93)
	return hi ^ lo
}

// bucketOf returns the one of so many buckets that a hash belongs to.
func bucketOf(hash uint64, buckets int) uint32 {
	mask := uint64(1)<<bits.Len(uint(buckets)) - 1
	i := hash & mask
	if i >= uint64(buckets) {
		i &= mask >> 1
	}
	return uint32(i)
}

// index returns the bucket that a chunk belongs to. There must be one.
func (d *directory) index(id chunk.ID) uint32 { return bucketOf(hashOf(id), len(d.buckets)) }

// bucket returns the start of its chain.
func (d *directory) bucket(id chunk.ID) *uint32 { return &d.buckets[d.index(id)] }

// chainBits returns the filter's word for a bucket.
func (d *directory) chainBits(bucket uint32) (bits uint32) {
	for n := d.buckets[bucket]; n != 0; n = d.at(n).next {
		bits |= bitsOf(hashOf(d.at(n).id))
	}
	return bits
}

// number returns that of a chunk's record, 0 if there is none.
func (d *directory) number(id chunk.ID) uint32 {
	if len(d.buckets) == 0 {
		return 0
	}
	n := *d.bucket(id)
	for n != 0 && d.at(n).id != id {
		n = d.at(n).next
	}
	return n
}

// add makes the record of a chunk that has none, and returns its number.
func (d *directory) add(id chunk.ID) uint32 {
	if d.len() >= len(d.buckets) {
		d.split()
	}
	n := d.free
	if n != 0 {
		d.free = d.at(n).next
	} else {
		d.last++
		if n = d.last; int(n/directoryPage) == len(d.pages) {
			d.pages = append(d.pages, new([directoryPage]record))
		}
	}
	*d.at(n) = record{id: id, attest: noSegment, state: noSegment}
	d.link(n)
	d.filter.word(d.index(id)).Or(bitsOf(hashOf(id)))
	d.used.add(n)
	return n
}

func (d *directory) link(n uint32) {
	r := d.at(n)
	b := d.bucket(r.id)
	r.next, *b = *b, n
}

// split adds a bucket, which takes its records from one of the others.
func (d *directory) split() {
	fresh := uint32(len(d.buckets))
	d.buckets = append(d.buckets, 0)
	old := fresh &^ (1 << bits.Len32(fresh) >> 1)
	n := d.buckets[old]
	for d.buckets[old] = 0; n != 0; {
		next := d.at(n).next
		d.link(n)
		n = next
	}
	d.filter.grow(d.chainBits(fresh))
	d.filter.word(old).Store(d.chainBits(old))
}

// remove drops the record with a number.
func (d *directory) remove(n uint32) {
	r := d.at(n)
	to := d.bucket(r.id)
	for *to != n {
		to = &d.at(*to).next
	}
	*to = r.next
	d.filter.word(d.index(r.id)).Store(d.chainBits(d.index(r.id)))
	r.next, d.free = d.free, n
	d.used.remove(n)
}

// all yields the records. Some may be removed meanwhile.
func (d *directory) all() iter.Seq[*record] {
	return func(yield func(*record) bool) {
		for n := range d.used.all() {
			if !yield(d.at(n)) {
				return
			}
		}
	}
}

package chunks

import (
	"container/heap"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
)

// backlogSize bounds the chunks that rest in a backlog: some 10 MiB. As many again may be due. What finds no room is
// found again by the scan.
const backlogSize = 1 << 16

// candidate is a chunk that may have to be converted.
type candidate struct {
	id      chunk.ID
	due     time.Time // when to look at it
	written time.Time // when it was written last, as far as that is known; zero: it needs no rest
	shared  time.Time // when a chunkserver last said that clones keep the bytes of its copies

	want stripe.Geometry // of its class, when it was entered

	passedOver bool   // it was being written when it was due
	unplaced   bool   // the last look at it has found no chunkservers
	overlay    uint32 // bytes
	measured   bool   // overlay is known, for one look
	failures   uint8  // in a row
	doubted    bool   // it has failed other than while a chunkserver restarted
	at         int    // in the heap; -1: it is being measured or converted
}

// backlog has a bounded number of candidates, by the time at which they are due.
type backlog struct {
	size  int
	byID  map[chunk.ID]*candidate
	queue byDue
}

func newBacklog(size int) *backlog { return &backlog{size: size, byID: map[chunk.ID]*candidate{}} }

// add enters a new candidate; false: there is no room.
func (b *backlog) add(k *candidate, now time.Time) bool {
	if n := len(b.byID); n >= 2*b.size || n >= b.size && k.due.After(now) {
		return false
	}
	b.byID[k.id] = k
	heap.Push(&b.queue, k)
	return true
}

// take returns a candidate that is due, or nil. It stays known until it is put back or removed.
func (b *backlog) take(now time.Time) *candidate {
	if len(b.queue) == 0 || b.queue[0].due.After(now) {
		return nil
	}
	return b.lift(b.queue[0])
}

// lift is take for one candidate in the queue, due or not.
func (b *backlog) lift(k *candidate) *candidate {
	heap.Remove(&b.queue, k.at)
	return k
}

// put gives a candidate another time, unless it has been removed.
func (b *backlog) put(k *candidate, due time.Time) {
	switch k.due = due; {
	case b.byID[k.id] != k:
	case k.at < 0:
		heap.Push(&b.queue, k)
	default:
		heap.Fix(&b.queue, k.at)
	}
}

// shelve is put for a candidate that may stay for long. Such ones must not take the room of all others.
func (b *backlog) shelve(k *candidate, due time.Time) {
	if len(b.byID) > b.size/2 {
		b.remove(k.id)
	}
	b.put(k, due)
}

// recall makes the unplaced candidates due, and lets their pauses begin anew.
func (b *backlog) recall(now time.Time) {
	for _, k := range b.queue {
		if k.unplaced {
			k.due, k.failures = now, 1
		}
	}
	heap.Init(&b.queue)
}

func (b *backlog) remove(id chunk.ID) {
	if k := b.byID[id]; k != nil && k.at >= 0 {
		heap.Remove(&b.queue, k.at)
	}
	delete(b.byID, id)
}

// byDue implements heap.Interface.
type byDue []*candidate

func (q *byDue) Len() int { return len(*q) }

func (q *byDue) Less(i, j int) bool {
	a, b := (*q)[i], (*q)[j]
	return a.due.Before(b.due) || a.due.Equal(b.due) && a.id < b.id
}

func (q *byDue) Swap(i, j int) {
	list := *q
	list[i], list[j] = list[j], list[i]
	list[i].at, list[j].at = i, j
}

func (q *byDue) Push(x any) {
	k := x.(*candidate)
	k.at, *q = len(*q), append(*q, k)
}

func (q *byDue) Pop() any {
	last := len(*q) - 1
	k := (*q)[last]
	k.at, (*q)[last] = -1, nil
	*q = (*q)[:last]
	return k
}

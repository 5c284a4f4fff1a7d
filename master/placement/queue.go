package placement

// Places where a slot can wait, most urgent first. A slot is in at most one of
// them by slot.place; entries elsewhere that it left behind are passed over.
const (
	placeNone       uint8 = iota
	placeHot              // one valid copy left, or a part of a stripe with none to spare
	placeVerify           // a copy must be asked for its version
	placeHotLate          // in delayed, and was hot
	placeExposed          // fewer valid copies than the goal, and all on one host of several
	placeUnder            // fewer valid copies than the goal, or a part of a stripe with one to spare
	placeTwoSpare         // a part that is lacking, of a stripe with two to spare
	placeThreeSpare       // likewise with three
	placeExcess           // more copies than the goal, or bad ones that can go
	placeDrain            // all its copies, but one that it needs is on a server or disk that drains
	placeOneHost          // all its copies, but on one host, and another could take one
	placeMisplaced        // all its copies, but with another fault that a move may mend
	placeLate             // in delayed
	places
)

// turns are the places that have a queue, in the order in which they are served.
var turns = [...]uint8{
	placeHot, placeVerify, placeExposed, placeUnder, placeTwoSpare, placeThreeSpare,
	placeExcess, placeDrain, placeOneHost, placeMisplaced,
}

// repairs reports whether what waits in a place lacks a copy.
func repairs(place uint8) bool {
	return place == placeHot || place >= placeExposed && place <= placeThreeSpare
}

// queueBlock is how many slot numbers lie together, 16 KiB.
const queueBlock = 4096

// queue is a FIFO of slot numbers. It can have tens of millions for a moment, when a server
// has gone: it grows without a copy, and gives back what it has been emptied of.
type queue struct {
	blocks     []*[queueBlock]uint32
	head, tail int // the first in the first block; the next free one in the last
	n          int
}

func (q *queue) len() int { return q.n }

func (q *queue) push(ref uint32) {
	if len(q.blocks) == 0 || q.tail == queueBlock {
		q.blocks, q.tail = append(q.blocks, new([queueBlock]uint32)), 0
	}
	q.blocks[len(q.blocks)-1][q.tail] = ref
	q.tail++
	q.n++
}

func (q *queue) pop() uint32 {
	ref := q.blocks[0][q.head]
	q.head++
	q.n--
	switch {
	case q.n == 0:
		q.blocks, q.head, q.tail = q.blocks[len(q.blocks)-1:], 0, 0
	case q.head == queueBlock:
		q.blocks[0] = nil
		q.blocks, q.head = q.blocks[1:], 0
	}
	return ref
}

// late is a slot that is to be looked at again at due.
type late struct {
	due int64
	ref uint32
}

// before orders entries that are due together by their slots, which is about how small files lie on the disks.
func (e late) before(o late) bool { return e.due < o.due || e.due == o.due && e.ref < o.ref }

// heapBlock is how many entries of a heap lie together, 16 KiB.
const heapBlock = 1024

// heap has the earliest first. Like a queue it grows without a copy, and gives back what it has been emptied of.
type heap struct {
	blocks []*[heapBlock]late
	n      int
}

func (h *heap) len() int { return h.n }

func (h *heap) at(i int) *late { return &h.blocks[uint(i)/heapBlock][uint(i)%heapBlock] }

// due reports whether the time of an entry has come.
func (h *heap) due(now int64) bool { return h.n > 0 && h.at(0).due <= now }

func (h *heap) push(e late) {
	if h.n == len(h.blocks)*heapBlock {
		h.blocks = append(h.blocks, new([heapBlock]late))
	}
	i := h.n
	for h.n++; i > 0 && e.before(*h.at((i - 1) / 2)); i = (i - 1) / 2 {
		*h.at(i) = *h.at((i - 1) / 2)
	}
	*h.at(i) = e
}

func (h *heap) pop() late {
	h.n--
	top, last, i := *h.at(0), *h.at(h.n), 0
	for c := 1; c < h.n; i, c = c, 2*c+1 {
		if c+1 < h.n && h.at(c+1).before(*h.at(c)) {
			c++
		}
		if !h.at(c).before(last) {
			break
		}
		*h.at(i) = *h.at(c)
	}
	*h.at(i) = last
	if spare := len(h.blocks) - 1; h.n <= (spare-1)*heapBlock {
		h.blocks[spare], h.blocks = nil, h.blocks[:spare]
	}
	return top
}

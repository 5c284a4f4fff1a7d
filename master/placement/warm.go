package placement

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// A master that begins to lead has the lists of copies that chunkservers told it
// as a standby. To take in millions of them would keep everybody waiting: that of
// a chunk is taken in when something is asked or told about the chunk, and Warming
// does the others bit by bit.

// List is the copies that a chunkserver has reported to a standby. The zero value is empty.
type List struct {
	copies map[chunk.ID]listed
	disks  []uint64
}

// listed is a copy in a List. In a map it takes no more than its version alone.
type listed struct {
	version chunk.Version
	disk    uint16 // index in List.disks
	damaged bool
}

// Add enters a copy, in place of what the list had of its chunk.
func (l *List) Add(c Copy) {
	i := slices.Index(l.disks, c.Disk)
	if i < 0 {
		i, l.disks = len(l.disks), append(l.disks, c.Disk)
	}
	if l.copies == nil {
		l.copies = map[chunk.ID]listed{}
	}
	l.copies[c.Chunk] = listed{c.Version, uint16(i), c.Damaged}
}

// Damage notes that the copy of a chunk is damaged, if the list has one.
func (l *List) Damage(id chunk.ID) {
	if k, ok := l.copies[id]; ok {
		k.damaged = true
		l.copies[id] = k
	}
}

// Remove takes the copy of a chunk out.
func (l *List) Remove(id chunk.ID) { delete(l.copies, id) }

// HandOver gives p the copies, as those of a server, right after ServerUp. The list is empty afterwards. Report with
// last must wait until Warming has taken all in.
func (l *List) HandOver(p *Placement, now int64, id chunk.Server) {
	if i, ok := p.lookup(id); ok && len(l.copies) > 0 {
		p.warm = append(p.warm, warmList{List: *l, server: i, now: now})
	}
	*l = List{}
}

// warmList is what is left of a server's list.
type warmList struct {
	List
	server int
	now    int64
}

type warmLists []warmList

// drop drops what is left of a server's list: it will tell all anew, or nothing.
func (ws *warmLists) drop(server int) {
	*ws = slices.DeleteFunc(*ws, func(w warmList) bool { return w.server == server })
}

// Warm is List.HandOver for copies whose disks are not known.
func (p *Placement) Warm(now int64, id chunk.Server, copies map[chunk.ID]chunk.Version) {
	var l List
	for c, v := range copies {
		l.Add(Copy{Chunk: c, Version: v})
	}
	l.HandOver(p, now, id)
}

// Warming takes in up to n copies; false: there is none left.
func (p *Placement) Warming(n int) bool {
	for len(p.warm) > 0 {
		ids := maps.Keys(p.warm[0].copies)
		if len(p.warm[0].copies) <= n { // as in a simulation, which must take the same course each time
			ids = slices.Values(slices.Sorted(ids))
		}
		for id := range ids {
			if n <= 0 {
				return true
			}
			p.thaw(id)
			n--
		}
		p.warm = slices.Delete(p.warm, 0, 1)
	}
	return false
}

// thaw takes in what the lists say of one chunk.
func (p *Placement) thaw(id chunk.ID) {
	for i := range p.warm {
		w := &p.warm[i]
		k, ok := w.copies[id]
		if !ok {
			continue
		}
		delete(w.copies, id) // first: reported comes back here
		p.reported(w.now, w.server, Copy{Chunk: id, Version: k.version, Disk: w.disks[k.disk], Damaged: k.damaged})
	}
}

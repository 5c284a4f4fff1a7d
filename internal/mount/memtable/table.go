package memtable

import (
	"fmt"
	"io"
	"iter"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Key names a record, in all processes. It is never 0, and names no other record for 2^31 uses of its slot.
type Key uint64

// Index is the number of the record's slot. These numbers are dense.
func (k Key) Index() int { return int(uint32(k)) }

type slot[T any] struct {
	generation atomic.Uint64 // odd: in use
	record     T
}

func (s *slot[T]) used() bool        { return s.generation.Load()%2 == 1 }
func (s *slot[T]) key(index int) Key { return Key(s.generation.Load()<<32 | uint64(index)) }

// Table is a set of records. A T consists of booleans, numbers of a fixed size, arrays and structs.
//
// Add and Remove happen entirely or not at all. A record never moves, and its owner may change it in place: a store of
// one number is never torn, but a process may be killed between two.
type Table[T any] struct {
	file *File
	id   uint32

	mu    sync.Mutex
	slots []*slot[T]
	fresh []slot[T] // never used; their indexes follow those of slots
	free  []uint32
}

// NewTable returns table number id of f, with its existing records. Call it once for each id.
func NewTable[T any](f *File, id uint32) (*Table[T], error) {
	t := &Table[T]{file: f, id: id}
	if typ := reflect.TypeFor[T](); !flat(typ) || t.slotSize() > unit-extentHeaderSize {
		panic(fmt.Sprintf("BUG: %v cannot be a record", typ))
	}
	for _, extent := range f.extents {
		h := headerOf(extent)
		if h.table != id {
			continue
		}
		if int(h.slotSize) != t.slotSize() {
			return nil, fmt.Errorf("%w: table %d has slots of %d bytes, not %d", ErrDamaged, id, h.slotSize, t.slotSize())
		}
		for t.fresh = t.slotsOf(extent); len(t.fresh) > 0 && t.fresh[0].generation.Load() != 0; t.fresh = t.fresh[1:] {
			if !t.fresh[0].used() {
				t.free = append(t.free, uint32(len(t.slots)))
			}
			t.slots = append(t.slots, &t.fresh[0])
		}
	}
	slices.Reverse(t.free)
	return t, nil
}

func flat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return flat(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if !flat(field.Type) {
				return false
			}
		}
		return true
	case reflect.Int, reflect.Uint, reflect.Uintptr:
		return false
	}
	return t.Kind() <= reflect.Float64
}

func (t *Table[T]) slotSize() int { return int(unsafe.Sizeof(slot[T]{})) }

func (t *Table[T]) slotsOf(extent []byte) []slot[T] {
	return unsafe.Slice((*slot[T])(unsafe.Pointer(&extent[extentHeaderSize])), (len(extent)-extentHeaderSize)/t.slotSize())
}

// Add stores a record, and returns its key and address, which are valid until Remove.
func (t *Table[T]) Add(record T) (Key, *T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	index := len(t.slots)
	if n := len(t.free); n > 0 {
		index, t.free = int(t.free[n-1]), t.free[:n-1]
	} else {
		if len(t.fresh) == 0 {
			length := min(index*t.slotSize()/unit*unit+unit, maxExtent)
			t.fresh = t.slotsOf(t.file.grow(extentHeader{t.id, uint32(t.slotSize()), uint64(length)}))
		}
		t.slots, t.fresh = append(t.slots, &t.fresh[0]), t.fresh[1:]
	}
	s := t.slots[index]
	s.record = record
	s.generation.Add(1)
	return s.key(index), &s.record
}

// find returns the slot of a record, or nil. mu is held.
func (t *Table[T]) find(k Key) *slot[T] {
	if i := k.Index(); i < len(t.slots) && t.slots[i].used() && t.slots[i].key(i) == k {
		return t.slots[i]
	}
	return nil
}

// Get returns a record, or nil.
func (t *Table[T]) Get(k Key) *T {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.find(k); s != nil {
		return &s.record
	}
	return nil
}

// Remove removes a record, if it is there.
func (t *Table[T]) Remove(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.find(k); s != nil {
		s.generation.Add(1)
		t.free = append(t.free, uint32(k.Index()))
	}
}

// Len is the number of records.
func (t *Table[T]) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.slots) - len(t.free)
}

// All visits the records, in no order of age. The loop may add and remove some.
func (t *Table[T]) All() iter.Seq2[Key, *T] {
	return func(yield func(Key, *T) bool) {
		t.mu.Lock()
		slots := t.slots
		t.mu.Unlock()
		for i, s := range slots {
			if s.used() && !yield(s.key(i), &s.record) {
				return
			}
		}
	}
}

// Dump prints the records, a line each.
func (t *Table[T]) Dump(w io.Writer, name string) {
	for key, record := range t.All() {
		fmt.Fprintf(w, "%s %d: %+v\n", name, key, *record)
	}
}

// Only returns the record of a single-record table. If the table is empty, it first adds a zero record.
func (t *Table[T]) Only() *T {
	for _, record := range t.All() {
		return record
	}
	var zero T
	_, record := t.Add(zero)
	return record
}

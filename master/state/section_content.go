package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/codec"
)

// paged is the content of a table: many records of one size in each block.
type paged struct{ table }

func (t paged) saveBlocks(emit func([]byte) error) (err error) {
	var buf []byte
	n, step := t.len(), uint32(blockBytes/t.width())
	for first := uint32(0); first < n && err == nil; first += min(step, n-first) {
		buf = t.save(buf[:0], first, min(step, n-first))
		err = emit(buf)
	}
	return err
}

func (t paged) loadBlock(block []byte, first uint32) (uint32, error) {
	width := t.width()
	if len(block)%width != 0 {
		return 0, fmt.Errorf("%d bytes are no whole number of records of %d", len(block), width)
	}
	n := uint32(len(block) / width)
	if err := t.load(block, first, n); err != nil {
		return 0, err
	}
	t.setLen(first + n)
	return n, nil
}

// blockEach is content that has a block for each record.
type blockEach[T any] struct {
	fields func(*T, *codec.Codec)
	all    func() []T
	add    func(T) error // a record of an image
	clone  func()        // for freeze; nil: the state replaces the data, and never changes it in place
}

func (b blockEach[T]) freeze() {
	if b.clone != nil {
		b.clone()
	}
}

func (b blockEach[T]) len() uint32 { return uint32(len(b.all())) }

func (b blockEach[T]) saveBlocks(emit func([]byte) error) error {
	for _, rec := range b.all() { // a copy: Fields may write to what it encodes
		if err := emit(codec.Append(nil, fieldsFunc(func(c *codec.Codec) { b.fields(&rec, c) }))); err != nil {
			return err
		}
	}
	return nil
}

func (b blockEach[T]) loadBlock(block []byte, _ uint32) (uint32, error) {
	var rec T // may keep bytes of the block
	if err := codec.Decode(slices.Clone(block), fieldsFunc(func(c *codec.Codec) { b.fields(&rec, c) })); err != nil {
		return 0, err
	}
	return 1, b.add(rec)
}

// listOf is the content of a slice. precedes is its order; nil: it has none.
func listOf[S ~[]T, T any](list *S, fields func(*T, *codec.Codec), precedes func(a, b T) bool) blockEach[T] {
	return blockEach[T]{
		fields: fields,
		all:    func() []T { return *list },
		clone:  func() { *list = slices.Clone(*list) },
		add: func(rec T) error {
			if n := len(*list); precedes != nil && n > 0 && !precedes((*list)[n-1], rec) {
				return fmt.Errorf("record %d is out of order", n)
			}
			*list = append(*list, rec)
			return nil
		},
	}
}

// single is the content of one value, which has no record while it is unset.
func single[T any](value *T, fields func(*T, *codec.Codec), unset func(*T) bool) blockEach[T] {
	return blockEach[T]{
		fields: fields,
		all: func() []T {
			if unset(value) {
				return nil
			}
			return []T{*value}
		},
		add: func(rec T) error {
			if !unset(value) || unset(&rec) {
				return errors.New("there is a second record, or an empty one")
			}
			*value = rec
			return nil
		},
	}
}

// orNew returns what p points to, which it makes for a record that is being decoded.
func orNew[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

func sessionRecords(s *State) content {
	b := listOf(&s.sessions, func(ses **session, c *codec.Codec) { orNew(ses).Fields(c) },
		func(a, b *session) bool { return a.info.ID < b.info.ID })
	b.clone = func() {
		s.sessions = slices.Clone(s.sessions)
		for i, ses := range s.sessions {
			c := *ses
			c.replies, c.numbers = slices.Clone(ses.replies), slices.Clone(ses.numbers)
			s.sessions[i] = &c
		}
	}
	return b
}

// orphanBlocks is the content of State.orphans.
type orphanBlocks struct{ s *State }

func (b orphanBlocks) len() uint32 { return uint32(len(b.s.orphans)) }

func (b orphanBlocks) freeze() {
	b.s.orphans = maps.Clone(b.s.orphans)
	for slot, holds := range b.s.orphans {
		b.s.orphans[slot] = slices.Clone(holds)
	}
}

func (b orphanBlocks) saveBlocks(emit func([]byte) error) error {
	for slots := range slices.Chunk(b.s.orphanSlots(), blockHolds) {
		o := &orphanList{slots: slots}
		for _, slot := range slots {
			o.holds = append(o.holds, slices.Clone(b.s.orphans[slot]))
		}
		if err := emit(codec.Append(nil, o)); err != nil {
			return err
		}
	}
	return nil
}

func (b orphanBlocks) loadBlock(block []byte, first uint32) (uint32, error) {
	var o orphanList
	if err := codec.Decode(block, &o); err != nil {
		return 0, err
	}
	for i, slot := range o.slots {
		b.s.orphans[slot] = o.holds[i]
	}
	return b.len() - first, nil
}

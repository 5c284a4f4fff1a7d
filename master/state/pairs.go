package state

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// pairs is a small map of numbers that is a table of an image.
type pairs[K, V ~uint64 | ~int64] struct {
	list []pair[K, V] // by key
}

type pair[K, V ~uint64 | ~int64] struct {
	key   K
	value V
}

const pairBytes = 16

func (t *pairs[K, V]) find(key K) (int, bool) {
	return slices.BinarySearchFunc(t.list, key, func(p pair[K, V], key K) int { return cmp.Compare(p.key, key) })
}

// get returns 0 for a key that is not there.
func (t *pairs[K, V]) get(key K) V {
	if i, ok := t.find(key); ok {
		return t.list[i].value
	}
	return 0
}

func (t *pairs[K, V]) put(key K, value V) {
	i, ok := t.find(key)
	if !ok {
		t.list = slices.Insert(t.list, i, pair[K, V]{key: key})
	}
	t.list[i].value = value
}

func (t *pairs[K, V]) drop(key K) {
	if i, ok := t.find(key); ok {
		t.list = slices.Delete(t.list, i, i+1)
	}
}

func (t *pairs[K, V]) freeze()         { t.list = slices.Clone(t.list) }
func (t *pairs[K, V]) unread()         {}
func (t *pairs[K, V]) bytes() uint64   { return uint64(cap(t.list)) * pairBytes }
func (t *pairs[K, V]) setClock(*clock) {}
func (t *pairs[K, V]) len() uint32     { return uint32(len(t.list)) }
func (t *pairs[K, V]) setLen(uint32)   {} // load makes room for as many as it adds
func (t *pairs[K, V]) width() int      { return pairBytes }

func (t *pairs[K, V]) save(dst []byte, first, n uint32) []byte {
	for _, p := range t.list[first : first+n] {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(p.key))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(p.value))
	}
	return dst
}

func (t *pairs[K, V]) load(b []byte, _, _ uint32) error {
	for rec := range slices.Chunk(b, pairBytes) {
		p := pair[K, V]{K(binary.LittleEndian.Uint64(rec)), V(binary.LittleEndian.Uint64(rec[8:]))}
		if n := len(t.list); n > 0 && t.list[n-1].key >= p.key {
			return fmt.Errorf("record %d is out of order", p.key)
		}
		t.list = append(t.list, p)
	}
	return nil
}

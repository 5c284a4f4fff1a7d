package scale

import (
	"bytes"
	"encoding/binary"
	"unsafe"

	"github.com/varvefs/varve/engine"
	"golang.org/x/sys/unix"
)

const (
	blockSize = engine.Align
	unit      = 16         // bytes; what the arena hands out is a multiple of it
	arenaSize = unit << 32 // bytes of address space
	maxPacked = 2 + 4 + blockSize
)

var (
	le        = binary.LittleEndian
	zeroBlock [blockSize]byte
)

// offHeap returns n bytes of zeros that take memory only where they are written.
func offHeap(n int) []byte {
	b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_NORESERVE)
	if err != nil {
		panic(err)
	}
	_ = unix.Madvise(b, unix.MADV_NOHUGEPAGE) // a kernel without huge pages refuses it
	return b
}

func release(b []byte) {
	if err := unix.Munmap(b); err != nil {
		panic(err)
	}
}

// blockRef is the place of a block in the arena, in units; 0 is a block of zeros.
type blockRef uint32

// refsIn reinterprets b as a slice of blockRef.
func refsIn(b []byte) []blockRef { return unsafe.Slice((*blockRef)(unsafe.Pointer(&b[0])), len(b)/4) }

// arena stores blocks with run-length encoding of their 32-bit words: the checksums of zeros are all the same.
type arena struct {
	memory  []byte
	used    blockRef
	free    [maxPacked/unit + 2]blockRef // by size in units: a list that is linked through the free places
	scratch [maxPacked]byte
}

func newArena() *arena { return &arena{memory: offHeap(arenaSize), used: 1} }

func (a *arena) at(r blockRef) []byte { return a.memory[int(r)*unit:] }

func unitsOf(packed []byte) int { return (int(le.Uint16(packed)) + unit - 1) / unit }

// put stores a block.
func (a *arena) put(block []byte) blockRef {
	if bytes.Equal(block, zeroBlock[:]) {
		return 0
	}
	packed := pack(a.scratch[:0], block)
	n := unitsOf(packed)
	r := a.free[n]
	if r != 0 {
		a.free[n] = blockRef(le.Uint32(a.at(r)))
	} else {
		r = a.used
		a.used += blockRef(n)
	}
	copy(a.at(r), packed)
	return r
}

// get copies a block out.
func (a *arena) get(block []byte, r blockRef) {
	if r == 0 {
		clear(block)
		return
	}
	for packed := a.at(r)[2:]; len(block) > 0; {
		literal, repeats := 4*int(le.Uint16(packed)), int(le.Uint16(packed[2:]))
		copy(block, packed[4:4+literal])
		for i := range repeats {
			copy(block[literal+4*i:], block[literal-4:literal])
		}
		block, packed = block[literal+4*repeats:], packed[4+literal:]
	}
}

// drop frees the place of a block.
func (a *arena) drop(r blockRef) {
	if r != 0 {
		n := unitsOf(a.at(r))
		le.PutUint32(a.at(r), uint32(a.free[n]))
		a.free[n] = r
	}
}

// pack appends the encoding of a block: its bytes (2), then runs, each with the number of its literal words (2),
// the repeats of the last of them (2), and the words.
func pack(to, block []byte) []byte {
	const words = blockSize / 4
	word := func(i int) uint32 { return le.Uint32(block[4*i:]) }
	to = append(to, 0, 0)
	for i := 0; i < words; {
		end := i + 1
		for end < words && (end+1 == words || word(end) != word(end-1) || word(end+1) != word(end)) {
			end++
		}
		next := end
		for next+32 <= words && bytes.Equal(block[4*next:][:128], block[4*next-4:][:128]) {
			next += 32
		}
		for next < words && word(next) == word(end-1) {
			next++
		}
		to = le.AppendUint16(le.AppendUint16(to, uint16(end-i)), uint16(next-end))
		to, i = append(to, block[4*i:4*end]...), next
	}
	le.PutUint16(to, uint16(len(to)))
	return to
}

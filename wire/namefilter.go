package wire

// NameFilter is a Bloom filter of the names in a directory. A name sets filterProbes bits: with a and b the lower and
// the upper half of its hash (FNV-1a of 64 bits, mixed once more), the bits a + i*b modulo the length. Only
// masters of 0.5.0 and 0.6.0 send one.
type NameFilter []byte

const (
	// MaxFiltered is the most names for which there is a NameFilter.
	MaxFiltered = 1 << 15

	filterBytes  = 2 // for each name
	filterProbes = 4 // about 1 of 400 absent names finds all set
)

// NewNameFilter makes an empty filter for so many names.
func NewNameFilter(names int) NameFilter { return make(NameFilter, filterBytes*max(names, 1)) }

// Add enters a name.
func (f NameFilter) Add(name string) {
	for _, bit := range f.bits(name) {
		f[bit/8] |= 1 << (bit % 8)
	}
}

// Lacks reports whether a name was surely not added. A filter without bytes says that of none.
func (f NameFilter) Lacks(name string) bool {
	if len(f) == 0 {
		return false
	}
	for _, bit := range f.bits(name) {
		if f[bit/8]&(1<<(bit%8)) == 0 {
			return true
		}
	}
	return false
}

func (f NameFilter) bits(name string) (bits [filterProbes]uint32) {
	const basis, prime, mixer = 0xcbf29ce484222325, 0x100000001b3, 0x9e3779b97f4a7c15
	h := uint64(basis)
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * prime
	}
	h = (h ^ h>>32) * mixer // FNV carries the last byte into few upper bits
	for i := range bits {
		bits[i] = (uint32(h) + uint32(i)*uint32(h>>32)) % uint32(8*len(f))
	}
	return bits
}

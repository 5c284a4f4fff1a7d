package replica

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// leasesKept is how many ended leases Voided remembers at least. It remembers at most twice as many.
const leasesKept = 1 << 16

// issued is the position of a token with a wire.Binding in the order in which the masters signed them.
type issued struct{ epoch, serial uint64 }

func (a issued) before(b issued) bool {
	return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.serial, b.serial)) < 0
}

// raise raises the floor a above the token with this epoch and serial, unless it is above already.
func (a *issued) raise(epoch, serial uint64) {
	if floor := (issued{epoch, serial + 1}); a.before(floor) {
		*a = floor
	}
}

// floors are the earliest tokens of one chunk that may still write and read.
type floors struct{ write, read issued }

// Voided accumulates the wire.VoidTokens that a chunkserver has received, in any order. The zero Voided voids nothing.
// The caller serializes Add with all other use.
//
// Its size is bounded: when it forgets leases it voids all tokens that are as old. Their holders ask for new ones.
type Voided struct {
	all   issued
	roots map[inode.Ino]issued

	leases, older       map[chunk.ID]floors
	newest, newestOlder issued // the highest floor in leases, and in older
}

// Add voids the tokens that m names.
func (v *Voided) Add(m *wire.VoidTokens) {
	if v.roots == nil {
		v.roots, v.leases = map[inode.Ino]issued{}, map[chunk.ID]floors{}
	}
	if m.All {
		if v.all.raise(m.Epoch, m.Serial); !v.all.before(v.newest) { // the floors of leases add nothing to v.all
			v.leases, v.older = map[chunk.ID]floors{}, nil
		}
	}
	for _, r := range m.Roots {
		floor := v.roots[r.Root]
		floor.raise(m.Epoch, r.Serial)
		v.roots[r.Root] = floor
	}
	for _, l := range m.Leases {
		if len(v.leases) == leasesKept {
			v.forgetOlder()
		}
		f := v.of(l.Chunk)
		if f.write.raise(m.Epoch, l.Serial); l.Reads {
			f.read.raise(m.Epoch, l.Serial)
		}
		v.leases[l.Chunk] = f
		v.newest.raise(m.Epoch, l.Serial)
	}
}

func (v *Voided) forgetOlder() {
	if v.all.before(v.newestOlder) {
		v.all = v.newestOlder
	}
	v.older, v.newestOlder, v.leases = v.leases, v.newest, map[chunk.ID]floors{}
}

func (v *Voided) of(id chunk.ID) floors {
	if f, ok := v.leases[id]; ok {
		return f
	}
	return v.older[id]
}

// CheckWrite refuses a token with a wire.Binding that has been voided for writing.
func (v *Voided) CheckWrite(tok *wire.Token, to *wire.Binding) error {
	if at := (issued{tok.Epoch, to.Serial}); at.before(v.all) || at.before(v.of(tok.Chunk).write) {
		return errVoid(tok.Chunk)
	}
	return nil
}

// CheckRead refuses a token with a wire.Binding that has been voided for reading on the chunkserver self. The token of
// an open lease outlives the voiding of its root, since the file has not left the root. That holds only on the lease's
// chunkservers, since no others learn of the lease's end.
func (v *Voided) CheckRead(tok *wire.Token, to *wire.Binding, self chunk.Server) error {
	at, f := issued{tok.Epoch, to.Serial}, v.of(tok.Chunk)
	if at.before(v.all) || at.before(f.read) {
		return errVoid(tok.Chunk)
	}
	if !at.before(v.roots[to.Root]) {
		return nil
	}
	if _, target := to.Targets.Addr(self); !target || at.before(f.write) {
		return errVoid(tok.Chunk)
	}
	return nil
}

func errVoid(id chunk.ID) error {
	return status.Errorf(status.BadToken, "chunk %v: the token is void", id)
}

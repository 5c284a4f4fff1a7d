package segment

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// Repair is a store as the source or the target of copies, which are background work.
type Repair struct{ Store *Store }

// Yield waits until repair may use the disk: at once if that is idle or an SSD, else when its clients have had
// their share.
func (r Repair) Yield() {
	if r.Store.sched.hdd {
		r.Store.rest(iosched.Repair)
	}
}

// Read is Store.Read as background work. The caller calls Yield first.
func (r Repair) Read(
	id chunk.ID, lowest, highest chunk.Version, off uint32, buf []byte, sums []uint32,
) ([]uint32, error) {
	return readAs(r.Store, purpose{class: iosched.Repair}, id, lowest, highest, off, buf, sums)
}

// ReadMedium is Store.ReadMedium as background work. The caller calls Yield first.
func (r Repair) ReadMedium(id chunk.ID, version chunk.Version, off uint32, buf []byte) error {
	_, err := readAs(r.Store, purpose{class: iosched.Repair, medium: true}, id, version, version, off, buf, nil)
	return err
}

// Begin is Store.Begin for one of many small copies, which CommitAll ends: their data shares frames.
func (r Repair) Begin(id chunk.ID, version chunk.Version) (*Import, error) {
	imp, err := r.Store.Begin(id, version)
	if err == nil {
		imp.shared = true
	}
	return imp, err
}

// BeginMove is Begin for a chunk that comes from another store of the chunkserver, where Stat has described it. It
// keeps its count of writes, and stays open if it is.
func (r Repair) BeginMove(id chunk.ID, info Info) (*Import, error) {
	imp, err := r.Store.Begin(id, info.Version)
	if err == nil {
		imp.shared, imp.writes = info.Length <= sharedLength, uint32(info.Writes)
		if info.Open {
			imp.writes |= flagOpen
		}
	}
	return imp, err
}

// sharedLength is up to how many bytes a chunk that is moved shares frames with others.
const sharedLength = 4 << 20

// Shares reports whether a chunk has bytes in common with a clone.
func (r Repair) Shares(id chunk.ID) bool {
	s := r.Store
	s.mu.Lock()
	defer s.unlock()
	if len(s.index.shares) == 0 || s.load(id) != nil {
		return false
	}
	rec := s.index.find(id)
	return rec != nil && rec.alive() &&
		slices.ContainsFunc(s.index.unpacked(rec.extents()), func(e extent) bool { return s.index.several(&e) })
}

// CommitAll is Commit for several copies of this store, with as few flushes as may be. It returns the result of each.
// After a crash each of them is there whole, or not at all.
func (r Repair) CommitAll(imports []*Import) []error {
	tickets, errs := make([]Ticket, len(imports)), make([]error, len(imports))
	r.Store.mu.Lock()
	for i, imp := range imports {
		tickets[i].f, errs[i] = imp.logCommit()
	}
	r.Store.sched.chargeRepair(2 * r.Store.sched.model.Access) // of the flush
	r.Store.unlock()
	for i, t := range slices.Backward(tickets) { // the last frame takes those before it along
		if errs[i] == nil {
			errs[i] = t.Wait()
		}
	}
	return errs
}

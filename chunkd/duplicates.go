package chunkd

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
)

// A disk that was away, or was another server's, may have chunks that the other disks have, too. The masters know of one
// copy for each server, so only one stays: that of the highest version, else the one that has served so far, unless
// reading it finds damage, or that it lacks writes of the other (replica.Supersedes). Whether it is recent enough is
// for the masters to say. A crash in the middle of a move between two disks leaves duplicates, too.
// A disk that is only read has all that was moved off it again after a start, and yields to the others.

const (
	duplicateBatch = 1024                  // chunks that are removed together
	duplicateReads = 16                    // copies that are read at the same time
	duplicateRetry = 20 * time.Millisecond // after which a chunk is looked at again that an order was changing
)

// idFilter says of most chunks that they were not added. It spares the start asking all disks about the chunks of each,
// and takes a bit for each number that the cluster has given out, 32 MiB at most.
type idFilter [1 << 13]atomic.Pointer[idPage]

type idPage [512]atomic.Uint64

// add adds a chunk, and tells whether it may have been there.
func (f *idFilter) add(id chunk.ID) bool {
	const pageBits = 64 * len(idPage{})
	n := uint64(id)
	slot := &f[n/uint64(pageBits)%uint64(len(f))]
	if slot.Load() == nil {
		slot.CompareAndSwap(nil, new(idPage))
	}
	bit := uint64(1) << (n % 64)
	return slot.Load()[n%uint64(pageBits)/64].Or(bit)&bit != 0
}

// removeDuplicatesOf removes the duplicates that a disk has brought.
func (s *Server) removeDuplicatesOf(d *disk) {
	if len(s.shelf.all()) < 2 {
		return
	}
	seen, removed := s.intake.seen.Load(), 0
	var batch []chunk.ID
	for k := range d.copies {
		if s.ctx.Err() != nil {
			return
		}
		if seen != nil && !seen.add(k.Chunk) || len(s.duplicates(k.Chunk, nil)) == 0 {
			continue
		}
		if batch = append(batch, k.Chunk); len(batch) == duplicateBatch {
			removed += s.removeDuplicates(batch)
			batch = batch[:0]
		}
	}
	if removed += s.removeDuplicates(batch); removed > 0 {
		s.log.Warn("of chunks that were on two disks one copy was removed", "dir", d.path, "chunks", removed)
	}
}

// madeBeside is called when a copy was made that the disks of before did not have: one that has arrived since may.
func (s *Server) madeBeside(before *lookup, id chunk.ID) {
	if s.shelf.lookup.Load() != before {
		go s.removeDuplicates([]chunk.ID{id})
	}
}

// duplicate is a copy that is to go.
type duplicate struct {
	disk   *disk
	served bool // it is the one that was found so far
	equal  bool // it has the version of that one
	ahead  bool // and it supersedes that one, if their bytes differ
}

// duplicates lists the copies of a chunk but for the one that stays. differs is a disk whose copy has other bytes
// than the one that has served so far, or nil.
func (s *Server) duplicates(id chunk.ID, differs *disk) (list []duplicate) {
	var best duplicate
	var kept replica.Info
	for _, d := range s.shelf.lookup.Load().disks {
		if !d.ok() {
			continue
		}
		stat, ok := d.store.Stat(id)
		info := replica.Info(stat)
		equal := best.served && info.Version == kept.Version
		ahead := equal && replica.Supersedes(info, kept)
		switch {
		case !ok:
		case best.disk == nil:
			best, kept = duplicate{disk: d, served: true}, info
		case info.Version > kept.Version || equal && s.isBroken(id) || ahead && d == differs,
			equal && kept == replica.Info{}, // see MakeEmpty
			equal && kept.Incomplete && !info.Incomplete, equal && best.disk.readOnly && !d.readOnly:
			list = append(list, best)
			best, kept = duplicate{disk: d}, info
		default:
			list = append(list, duplicate{disk: d, equal: equal, ahead: ahead})
		}
	}
	return list
}

func (s *Server) isBroken(id chunk.ID) bool { return s.damageOf(id) != undamaged }

func (s *Server) damageOf(id chunk.ID) damageKind {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.broken[id]
}

// verifyServed reads the copies that would stay in the place of an equal one. Those that are damaged are known as such
// afterwards: the other may be the last good one of the cluster. It returns the disks of the others that have taken
// more writes and have other bytes.
func (s *Server) verifyServed(ids []chunk.ID) map[chunk.ID]*disk {
	found := make([]*disk, len(ids))
	concurrently(len(ids), duplicateReads, func(i int) { found[i] = s.verify(ids[i]) })
	differs := map[chunk.ID]*disk{}
	for i, d := range found {
		if d != nil {
			differs[ids[i]] = d
		}
	}
	return differs
}

// verify is verifyServed for one chunk. A copy that gets another version meanwhile stays for that reason.
func (s *Server) verify(id chunk.ID) (differs *disk) {
	list := s.duplicates(id, nil)
	d, _, err := s.shelf.find(id)
	if err != nil || !slices.ContainsFunc(list, func(k duplicate) bool { return k.equal }) {
		return nil
	}
	served, err := d.checksums(s.ctx, id)
	if err != nil {
		s.readFailed(d, id, err)
		return nil
	}
	for _, k := range list {
		if !k.ahead {
			continue
		}
		if sums, err := k.disk.checksums(s.ctx, id); k.disk.check(err) == nil && !slices.Equal(sums, served) {
			return k.disk
		}
	}
	return nil
}

// checksums reads a chunk whole. The last checksum is that of its map: in an overlay a hole and stored zeros differ.
func (d *disk) checksums(ctx context.Context, id chunk.ID) ([]uint32, error) {
	info, _ := d.store.Stat(id)
	filled, err := d.filled(id, info.Version, info.Version, 0, chunk.Size)
	if err != nil {
		return nil, err
	}
	sums, err := checksums(ctx, info.Length, func(off uint32, p []byte) error {
		return d.store.ReadMedium(id, info.Version, off, p)
	})
	return append(sums, replica.SumOfRuns(filled)), err
}

// removeDuplicates leaves one copy of each chunk, and returns how many it has removed.
func (s *Server) removeDuplicates(ids []chunk.ID) (removed int) {
	if len(ids) == 0 {
		return 0
	}
	differs := s.verifyServed(ids)
	for len(ids) > 0 && s.ctx.Err() == nil {
		var begun, busy, replaced []chunk.ID
		byDisk := make(map[*disk][]chunk.ID)
		for _, id := range ids {
			if s.fence.begin(id) != nil {
				busy = append(busy, id)
				continue
			}
			begun = append(begun, id)
			list := s.duplicates(id, differs[id])
			for _, k := range list {
				byDisk[k.disk] = append(append(byDisk[k.disk], id), replica.Beside(id)...)
				k.disk.forget(replica.Beside(id))
			}
			if removed += len(list); slices.ContainsFunc(list, func(k duplicate) bool { return k.served }) {
				replaced = append(replaced, id)
			}
		}
		if err := eachDisk(byDisk, func(d *disk, ids []chunk.ID) error { return d.check(d.store.Delete(ids)) }); err != nil {
			s.log.Warn("duplicates of chunks are not removed", "err", err)
		}
		for _, id := range replaced {
			s.fence.reopen(id)
		}
		s.repaired(replaced)
		if len(replaced) > 0 {
			s.tellAll(func(n *news) {
				n.replaced = append(n.replaced, replaced...)
				n.changes.Add(replica.Created, replaced...)
			})
		}
		for _, id := range begun {
			s.fence.end(id)
		}
		if ids = busy; len(ids) > 0 {
			time.Sleep(duplicateRetry)
		}
	}
	return removed
}

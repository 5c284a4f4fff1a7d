package testbed

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"path/filepath"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
)

// CompareCopies reads the files of 'varve up', and fails if the current replicas of a chunk differ. It returns how many
// chunks have several. Call it after Down.
//
// A dead writer may have reached only some replicas. They differ until the master recovers the lease, which it does
// when another mount wants the file, or until they are deleted. So leased and freed chunks are left out.
func (c *Cluster) CompareCopies() (compared int, err error) {
	tree, err := c.newestTree()
	if err != nil {
		return 0, err
	}
	dirs, _ := filepath.Glob(filepath.Join(c.Dir, "chunkd*[0-9]"))
	all := currentCopies{}
	for _, dir := range dirs {
		if err := all.read(dir, tree); err != nil {
			return 0, fmt.Errorf("%s: %w", dir, err)
		}
	}
	for id, list := range all {
		compared += min(len(list)-1, 1)
		for _, k := range list[1:] {
			if k.sum != list[0].sum {
				err = errors.Join(err, fmt.Errorf("chunk %v differs in %s and %s", id, list[0].dir, k.dir))
			}
		}
	}
	return compared, err
}

// newestTree returns the tree of the master that has come furthest.
func (c *Cluster) newestTree() (newest *state.State, err error) {
	logs, _ := filepath.Glob(filepath.Join(c.Dir, "master*", "log"))
	var furthest uint64
	for _, log := range logs {
		tree, index, err := loadTree(filepath.Dir(log))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Dir(log), err)
		}
		if index > furthest {
			newest, furthest = tree, index
		}
	}
	if newest == nil {
		return nil, fmt.Errorf("no master has a changelog in %s", c.Dir)
	}
	return newest, nil
}

// loadTree applies the committed entries of a master's changelog to its image, and returns the index of the last one.
func loadTree(dir string) (tree *state.State, index uint64, err error) {
	tree, _, file, err := image.Load(dir, quiet)
	if errors.Is(err, fs.ErrNotExist) {
		tree = state.New(0)
	} else if err != nil {
		return nil, 0, err
	}
	tail, err := journal.OpenTail(filepath.Join(dir, "log"), file.Index)
	if err != nil {
		return nil, 0, err
	}
	for index = file.Index; ; {
		batches, err := tail.Read()
		if len(batches) == 0 {
			return tree, index, err
		}
		for _, batch := range batches {
			entries, err := state.DecodeBatch(batch.Data)
			if err != nil {
				return nil, 0, err
			}
			for i := range entries {
				tree.Apply(&entries[i])
			}
			index = batch.Index
		}
	}
}

var quiet = slog.New(slog.DiscardHandler)

// currentCopies maps each chunk without a lease to the replicas that have its version.
type currentCopies map[chunk.ID][]storedCopy

type storedCopy struct {
	dir string
	sum uint32
}

func (all currentCopies) read(dir string, tree *state.State) (err error) {
	disk, err := open.Open(dir, "posix", quiet)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.Close()) }()
	s, err := segment.Open(segment.Config{Disk: disk, Log: quiet})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	tree.Chunks(func(k state.ChunkInfo) bool {
		if info, ok := s.Stat(k.ID); ok && info.Version == k.Version && k.Lease == 0 && !k.Reserved {
			k.Valid, _ = state.CountedBytes(tree, k.ID) // a clone may have more than the owner
			var sum uint32
			sum, err = sumOf(s, k.ChunkSlot)
			all[k.ID] = append(all[k.ID], storedCopy{dir, sum})
		}
		return err == nil
	})
	return err
}

// sumOf returns a checksum of a replica's valid blocks and their offsets. It skips blocks of zeros, since one replica
// may store zeros where another has a hole.
func sumOf(s *segment.Store, k state.ChunkSlot) (sum uint32, err error) {
	const block = 64 << 10
	buf := engine.Alloc(block)
	defer engine.Free(buf)
	empty, next := crc32.ChecksumIEEE(make([]byte, block)), uint32(0)
	runs, err := s.Map(k.ID)
	for _, r := range runs {
		for next = max(next, r.Off/block*block); next < min(r.Off+r.Len, k.Valid); next += block {
			if _, err := s.Read(k.ID, k.Version, k.Version, next, buf, nil); err != nil {
				return 0, err
			}
			clear(buf[min(k.Valid-next, block):])
			if part := crc32.ChecksumIEEE(buf); part != empty {
				sum = crc32.Update(sum, crc32.IEEETable, fmt.Append(nil, next, part))
			}
		}
	}
	return sum, err
}

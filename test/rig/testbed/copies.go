package testbed

import (
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path/filepath"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/segment"
)

// CompareCopies reads the stores of 'varve up', and fails if the replicas of a chunk's newest version differ. It
// returns how many chunks have several replicas. Call it after Down.
func (c *Cluster) CompareCopies() (compared int, err error) {
	dirs, _ := filepath.Glob(filepath.Join(c.Dir, "chunkd*[0-9]"))
	all := newestCopies{}
	for _, dir := range dirs {
		if err := all.read(dir); err != nil {
			return 0, fmt.Errorf("%s: %w", dir, err)
		}
	}
	for id, list := range all {
		compared += min(len(list)-1, 1)
		for _, k := range list[1:] {
			if k.sum != list[0].sum {
				err = errors.Join(err, fmt.Errorf("version %d of chunk %v differs in %s and %s", k.version, id, list[0].dir, k.dir))
			}
		}
	}
	return compared, err
}

// newestCopies maps each chunk to its replicas with the highest version.
type newestCopies map[chunk.ID][]storedCopy

type storedCopy struct {
	dir     string
	version chunk.Version
	sum     uint32
}

func (all newestCopies) read(dir string) (err error) {
	quiet := slog.New(slog.DiscardHandler)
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
	versions := map[chunk.ID]chunk.Version{}
	s.Chunks(func(id chunk.ID, info segment.Info) bool { versions[id] = info.Version; return true })
	for id, version := range versions {
		if version == 0 { // marks a replica that is known to be outdated
			continue
		}
		k := storedCopy{dir: dir, version: version}
		if k.sum, err = sumOf(s, id, version); err != nil {
			return err
		}
		switch list := all[id]; {
		case len(list) == 0 || list[0].version < version:
			all[id] = []storedCopy{k}
		case list[0].version == version:
			all[id] = append(list, k)
		}
	}
	return nil
}

// sumOf returns a checksum of a replica's blocks and their offsets. It skips blocks of zeros, since one replica may
// store zeros where another has a hole.
func sumOf(s *segment.Store, id chunk.ID, version chunk.Version) (sum uint32, err error) {
	const block = 64 << 10
	buf := engine.Alloc(block)
	defer engine.Free(buf)
	empty, next := crc32.ChecksumIEEE(make([]byte, block)), uint32(0)
	runs, err := s.Map(id)
	for _, r := range runs {
		for next = max(next, r.Off/block*block); next < r.Off+r.Len; next += block {
			if _, err := s.Read(id, version, version, next, buf, nil); err != nil {
				return 0, err
			}
			if part := crc32.ChecksumIEEE(buf); part != empty {
				sum = crc32.Update(sum, crc32.IEEETable, fmt.Append(nil, next, part))
			}
		}
	}
	return sum, err
}

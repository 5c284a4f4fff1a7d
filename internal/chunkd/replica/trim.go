package replica

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trimMany drops the bytes of replicas that no file uses. It skips replicas that are gone, have another version, or are
// on a read-only disk.
func trimMany(h Host, m *wire.TrimMany) *wire.ReplicateManyReply {
	reply := &wire.ReplicateManyReply{Codes: make([]status.Code, len(m.Copies))}
	places, byDisk := map[chunk.ID]int{}, map[Disk][]chunk.ID{}
	for i, k := range m.Copies {
		if d, info, err := h.Find(k.Chunk); err == nil && info.Version == k.Version && info.Length > k.Off {
			places[k.Chunk], byDisk[d] = i, append(byDisk[d], k.Chunk)
		}
	}
	_ = h.EachDisk(byDisk, func(_ Disk, ids []chunk.ID) error { // each chunk has its own result
		for _, id := range ids {
			switch code := status.CodeOf(trimBeside(h, m.Copies[places[id]])); code {
			case status.NoChunk, status.StaleVersion, status.ReadOnly:
			default:
				reply.Codes[places[id]] = code
			}
		}
		return nil
	})
	return reply
}

// trimBeside trims a replica without reserving it: a writer may just have got a lease, and would drop a replica that
// refuses its write. The disk refuses the trim if that write comes first, since it has a higher version.
func trimBeside(h Host, k wire.Cut) error {
	defer pin(h, k.Chunk)()
	d, info, err := h.Find(k.Chunk)
	if err == nil { // the trim counts as a write, which would falsify the audit of a doubted replica
		err = cmp.Or(CheckVersion(k.Chunk, info.Version, k.Version, k.Version), CheckTrusted(k.Chunk, info))
	}
	if err != nil {
		return err
	}
	return d.Trim(&wire.Trim{Chunk: k.Chunk, Version: k.Version, Off: k.Off})
}

// Below cuts ranges, in place, to the bytes below end. An end of 0 means no limit, since no chunk is cut to nothing.
func Below(ranges []wire.Range, end uint32) []wire.Range {
	if end == 0 {
		return ranges
	}
	kept := ranges[:0]
	for _, g := range ranges {
		if g.Off < end {
			kept = append(kept, wire.Range{Off: g.Off, Len: min(g.Len, end-g.Off)})
		}
	}
	return kept
}

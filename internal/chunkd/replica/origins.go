package replica

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// The origin of a replica (wire.Origin) is stored like a note: as a tiny chunk of its own on the same disk, at
// OriginVersion. It is copied, moved and deleted with the replica, and is never reported as one.

const (
	// originBit marks, with NoteBit, the ID of an origin. The slots of a master's table of chunks end below it.
	originBit = 1 << 31
	// OriginVersion is the version of every stored origin.
	OriginVersion chunk.Version = 1
)

// OriginOf is the ID under which the origin of a chunk is stored. IsNote is true of it.
func OriginOf(id chunk.ID) chunk.ID { return id | NoteBit | originBit }

// IsOrigin reports whether an ID is that of an origin.
func IsOrigin(id chunk.ID) bool { return IsNote(id) && id&originBit != 0 }

// Beside returns the IDs of a replica's note and origin, which may be stored on its disk.
func Beside(id chunk.ID) []chunk.ID { return []chunk.ID{NoteOf(id), OriginOf(id)} }

// ReplicaOf returns the chunk that a note or an origin belongs to, and any other ID as it is.
func ReplicaOf(id chunk.ID) chunk.ID {
	if IsNote(id) {
		return id &^ (NoteBit | originBit)
	}
	return id
}

// OriginDisk is a Disk that keeps origins.
type OriginDisk interface {
	// PutOrigin creates the chunk OriginOf(id), which does not exist. It need not be durable before the next Sync.
	PutOrigin(id chunk.ID, origin []byte) error
}

// OriginHost is a Host that can ask other chunkservers for origins.
type OriginHost interface {
	// AskOrigins fails quickly if the chunkserver does not answer.
	AskOrigins(from wire.Replica, m *wire.AskOrigins) (*wire.OriginsReply, error)
}

// Origins answers a wire.AskOrigins. An origin that cannot be read is left out.
func Origins(h Host, ids []chunk.ID) *wire.OriginsReply {
	found, places, byDisk := make([]wire.CopyOrigin, len(ids)), map[chunk.ID]int{}, map[Disk][]chunk.ID{}
	for i, id := range ids {
		if d, _, err := h.Find(id); err == nil && has(d, OriginOf(id)) {
			places[id], byDisk[d] = i, append(byDisk[d], id)
		}
	}
	_ = h.EachDisk(byDisk, func(d Disk, ids []chunk.ID) error {
		for _, id := range ids {
			stored, _ := d.Stat(OriginOf(id))
			b := make([]byte, min(stored.Length, wire.MaxOrigin))
			if info, ok := d.Stat(id); ok && len(b) > 0 && d.Read(OriginOf(id), OriginVersion, b) == nil {
				found[places[id]] = wire.CopyOrigin{Chunk: id, Version: info.Version, Writes: info.Writes, Origin: string(b)}
			}
		}
		return nil
	})
	return &wire.OriginsReply{Copies: slices.DeleteFunc(found, func(k wire.CopyOrigin) bool { return k.Origin == "" })}
}

func has(d Disk, id chunk.ID) bool {
	_, ok := d.Stat(id)
	return ok
}

// putOrigin gives a replica an origin in place of any that it has. The caller syncs it.
func putOrigin(d Disk, id chunk.ID, origin string) error {
	keeper, ok := d.(OriginDisk)
	if !ok || origin == "" {
		return nil
	}
	if has(d, OriginOf(id)) {
		if err := d.Delete([]chunk.ID{OriginOf(id)}); err != nil {
			return err
		}
	}
	return keeper.PutOrigin(id, []byte(origin))
}

// copyOrigins fetches and stores the origins of replicas that were just copied to d, from the first source that
// answers. It ignores errors: the data matters more, and other replicas have the origin, too.
func copyOrigins(h Host, d Disk, from []wire.Replica, ids ...chunk.ID) {
	asker, ok := h.(OriginHost)
	if !ok || len(ids) == 0 {
		return
	}
	if s, ok := d.(successor); ok {
		d = s.Disk
	}
	for _, source := range from {
		reply, err := asker.AskOrigins(source, &wire.AskOrigins{Chunks: ids})
		if err != nil {
			continue
		}
		var put []chunk.ID
		for _, k := range reply.Copies {
			if !has(d, OriginOf(k.Chunk)) && putOrigin(d, k.Chunk, k.Origin) == nil {
				put = append(put, OriginOf(k.Chunk))
			}
		}
		if len(put) > 0 {
			_ = d.Sync(put) // a disk that fails has lost the copies as well
		}
		return
	}
}

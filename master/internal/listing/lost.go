package listing

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	lostPerStep   = 256       // files that are looked at, about
	lostPageBytes = 256 << 10 // about
	lostFiles     = 5000      // of one chunk that are looked at
	lostPlaces    = 64        // of one chunk that are listed, about: so many in snapshots, and so many living
	placeBytes    = 128       // beside the path
)

// Lost lists the chunks that a scan finds in a directory, and in some of its snapshots.
func Lost(st *state.State, scan MissingScan, args wire.LostChunksArgs) Job[wire.LostChunks] {
	list, bytes := &wire.LostChunks{Next: args.From}, 0
	return func() *wire.LostChunks {
		work := 0
		list.Next = scan(list.Next, func(id chunk.ID, missing wire.MissingChunk) bool {
			places, files := placesOf(st, id, &args)
			for _, p := range places {
				bytes += placeBytes + len(p.Path)
			}
			if work += files; len(places) > 0 {
				list.Chunks = append(list.Chunks, wire.LostChunk{ID: id, Away: missing.Server != "", Places: places})
			}
			return work < lostPerStep && bytes < lostPageBytes
		})
		if list.Next != 0 && bytes < lostPageBytes {
			return nil
		}
		return list
	}
}

// placesOf also returns at how many files it has looked.
func placesOf(st *state.State, id chunk.ID, args *wire.LostChunksArgs) (places []wire.LostPlace, files int) {
	snaps, living := state.SnapsOf(st), 0
	for ino, k := range state.FilesWith(st, id) {
		if living < lostPlaces && !snaps.IsVersion(ino) && st.Within(ino, args.Dir) && !st.InTrash(ino) {
			living++
			places = append(places, wire.LostPlace{Ino: ino, Index: k.Index, Path: st.PathOf(ino)})
		}
		for _, reader := range snaps.Readers(ino, k.Index) {
			if slices.Contains(args.Snaps, reader.Snap()) {
				path := strings.TrimPrefix(st.PathOf(reader), st.PathOf(args.Dir.In(reader.Snap()))+"/") // ShowPath would shorten it
				places = append(places, wire.LostPlace{Ino: reader, Index: k.Index, Path: path})
			}
		}
		if files++; files == lostFiles || len(places)-living >= lostPlaces {
			break
		}
	}
	return places, files
}

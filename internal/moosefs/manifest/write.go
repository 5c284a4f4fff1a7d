package manifest

import (
	"bufio"
	"bytes"
	"cmp"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

type child struct {
	name []byte
	ino  metadata.Ino
}

// writer needs 20 bytes for a file of one chunk. Its errors stay in out.
type writer struct {
	Header
	tree    *metadata.Tree
	out     *bufio.Writer
	written uint64

	offsets []uint64
	inodes  []uint32
	keys    []Key
	dirs    []metadata.Ino // whose names are still to come
	locked  map[metadata.ChunkID]bool
	chunks  []metadata.ChunkID
}

// Write writes the manifest of a directory.
func Write(to io.Writer, t *metadata.Tree, top metadata.Ino, h Header) error {
	sum := crc32.New(castagnoli)
	names, chunks := t.Sizes()
	w := writer{
		Header: h, tree: t, out: bufio.NewWriterSize(io.MultiWriter(to, sum), 1<<20), locked: map[metadata.ChunkID]bool{},
		offsets: make([]uint64, 0, names), inodes: make([]uint32, uint64(t.Highest())+1), keys: make([]Key, 0, chunks),
	}
	w.Cluster, w.Version, w.Time, w.Replayed = t.Cluster, t.Version, t.Time, t.Replayed
	w.Classes, w.Quotas = map[uint8]Class{}, map[metadata.Ino]metadata.Quota{}
	for id, c := range t.Classes {
		w.Classes[id] = ClassOf(c)
	}
	var children []child
	for w.entry(0, child{ino: top}); len(w.dirs) > 0; w.dirs = w.dirs[1:] {
		children = children[:0]
		for name, ino := range t.Children(w.dirs[0]) {
			if Keeps(t, ino) {
				children = append(children, child{name, ino})
			}
		}
		slices.SortFunc(children, func(a, b child) int { return bytes.Compare(a.name, b.name) })
		for _, c := range children {
			w.entry(Index(w.inodes[w.dirs[0]]-1), c)
		}
	}
	if err := cmp.Or(w.tables(), w.out.Flush()); err != nil {
		return err
	}
	_, err := to.Write(append(le.AppendUint32(nil, sum.Sum32()), magic...))
	return err
}

func (w *writer) put(b []byte) {
	_, _ = w.out.Write(b)
	w.written += uint64(len(b))
}

func (w *writer) entry(parent Index, c child) {
	t, a := w.tree, w.tree.Attr(c.ino)
	var xattrs []byte
	w.offsets, w.chunks = append(w.offsets, w.written), w.chunks[:0]
	if w.inodes[c.ino] == 0 {
		w.inodes[c.ino] = uint32(len(w.offsets))
		kept, _ := Xattrs(t, c.ino)
		xattrs, w.chunks = metadata.AppendXattrs(nil, kept), t.AppendChunks(w.chunks, c.ino)
	}
	if a.Kind == metadata.Dir {
		w.dirs = append(w.dirs, c.ino)
		if q, has := t.Quotas[c.ino]; has {
			w.Quotas[c.ino] = q
		}
	}
	b := le.AppendUint64(le.AppendUint32(le.AppendUint32(w.out.AvailableBuffer(), uint32(parent)), uint32(c.ino)), a.Size)
	for _, v := range [...]uint32{a.Uid, a.Gid, a.Atime, a.Mtime, a.Ctime, t.Rdev(c.ino)} {
		b = le.AppendUint32(b, v)
	}
	b = le.AppendUint16(le.AppendUint16(b, t.Mode(c.ino)), a.TrashHours)
	b = append(b, byte(a.Kind), a.Class, byte(a.Flags), byte(len(c.name)))
	for _, n := range [...]int{len(t.Target(c.ino)), len(xattrs), 8 * len(w.chunks)} {
		b = le.AppendUint32(b, uint32(n))
	}
	b = append(append(append(b, c.name...), t.Target(c.ino)...), xattrs...)
	for index, id := range w.chunks {
		if b = le.AppendUint64(b, uint64(id)); id != 0 {
			w.noteChunk(id, Within(a.Size, uint32(index)))
		}
	}
	w.put(b)
}

func (w *writer) noteChunk(id metadata.ChunkID, length uint32) {
	if key, valid := KeyOf(id, length); valid {
		w.keys = append(w.keys, key)
	}
	if until, has := w.tree.Locked[id]; has && until >= w.Time {
		w.locked[id] = true
	}
	w.Highest = max(w.Highest, id)
}

func (w *writer) tables() error {
	var trailer []byte
	nextPart := func() { trailer = le.AppendUint64(trailer, w.written) }
	nextPart()
	for _, off := range w.offsets {
		w.put(le.AppendUint64(w.out.AvailableBuffer(), off))
	}
	nextPart()
	for _, first := range w.inodes {
		w.put(le.AppendUint32(w.out.AvailableBuffer(), first))
	}
	nextPart()
	slices.Sort(w.keys)
	for i, key := range w.keys {
		if i > 0 && key == w.keys[i-1] && (i == 1 || key != w.keys[i-2]) {
			w.put(le.AppendUint64(w.out.AvailableBuffer(), uint64(key)))
		}
	}
	nextPart()
	w.Locked = slices.Sorted(maps.Keys(w.locked))
	header, err := json.Marshal(&w.Header)
	w.put(append(header, trailer...))
	return err
}

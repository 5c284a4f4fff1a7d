package metadata

import "github.com/varvefs/varve/inode"

const (
	lockSeconds = 120
	// maxIndex bounds the list of chunks that one line can make: that of a file of 1 PiB.
	maxIndex = 1<<24 - 1
)

func (r *replay) file() *node {
	_, n := r.inode()
	if !r.expect(n.Kind.hasChunks()) {
		return &node{}
	}
	return n
}

func (r *replay) index() uint32 { return uint32(r.args.number(maxIndex)) }

func (r *replay) lock(n *node, index uint32) {
	id := ChunkID(r.results.u64())
	r.setChunk(n, index, id)
	r.Locked[id] = r.now + lockSeconds
}

// write changes no time: the mount sends an AMTIME some seconds later.
func (r *replay) write() {
	n := r.file()
	r.lock(n, r.index())
	n.Flags &^= inode.Snapshot
	if r.args.skip(1); r.args.flag() {
		r.modified(n)
	}
}

func (r *replay) truncate() { r.lock(r.file(), r.index()) }

func (r *replay) unlock() { delete(r.Locked, ChunkID(r.args.u64())) }

func (r *replay) length() {
	n := r.file()
	r.resize(n, r.args.number(inode.SizeMax))
	n.Flags &^= inode.Snapshot
	if r.args.flag() {
		r.modified(n)
	}
}

// rollback follows a WRITE or TRUNC whose new chunk could not be made.
func (r *replay) rollback() {
	n, index, previous, failed := r.file(), r.index(), ChunkID(r.args.u64()), ChunkID(r.args.u64())
	if r.expect(r.chunkAt(n, index) == failed) {
		r.setChunk(n, index, previous)
		delete(r.Locked, failed)
	}
}

func (r *replay) setFileChunk() { r.setChunk(r.file(), r.index(), ChunkID(r.args.u64())) }

// repair gives a chunk the version that is left of it. Without one it becomes a hole.
func (r *replay) repair() {
	n, index := r.file(), r.index()
	if r.results.u32() == 0 {
		r.setChunk(n, index, 0)
	}
	r.modified(n)
}

func (r *replay) appendChunks() {
	to, from, first, last := r.file(), r.file(), r.index(), r.index()
	at, source := chunksIn(to.Size), *from
	if !r.expect(first <= last && at+uint64(last-first) <= maxIndex) {
		return
	}
	for i := first; i <= last; i++ {
		r.setChunk(to, uint32(at)+i-first, r.chunkAt(&source, i))
	}
	start := uint64(first) * ChunkSize
	to.Size = at*ChunkSize + min(max(source.Size, start), uint64(last+1)*ChunkSize) - start
	to.Mtime, to.Atime, from.Atime = r.now, r.now, r.now
	to.Flags &^= inode.Snapshot
}

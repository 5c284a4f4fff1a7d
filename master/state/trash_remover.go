package state

import (
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// A directory comes back with the entries of its own removal: those that the same process removed from it in one run.
// A run ends when that process makes a name in the directory (Remover.Anew) or pauses (Remover.Run). Where the mount
// does not name the process, a run ends when anybody changes the directory otherwise, or after runGap without a removal
// below it.

// runGap is the longest pause within one removal of which the process is not known, in nanoseconds.
const runGap = 2 * nanos

// Remover is who removes a name, as the mount reports it.
type Remover struct {
	Known   bool // the mount has reported the user
	Uid     uint32
	Pid     uint32 // 0: not known
	Run     uint32 // tells apart processes with the same number, and removals of one process that lie far apart
	Command string
	Cause   inode.Cause
	Anew    bool // the process has made a name in the directory since it last removed one there
}

// maxCommand bounds Remover.Command.
const maxCommand = 64

func (by *Remover) fields(c *codec.Codec) {
	c.Bool(&by.Known)
	c.U32(&by.Uid)
	c.U32(&by.Pid)
	c.U32(&by.Run)
	c.Str(&by.Command, maxCommand)
	c.U8((*uint8)(&by.Cause))
	c.Bool(&by.Anew)
}

// removerRec is a process on a mount. All entries that it has removed share it.
type removerRec struct {
	uid   uint32
	pid   uint32
	run   uint32
	text  uint32 // blob: command, host and mount point, with a zero byte behind each
	size  uint32 // of the text
	refs  uint32 // 0: free
	next  uint32 // in the bucket of byProcess
	known bool
}

func (p *removerRec) fields(c *codec.Codec) {
	for _, v := range []*uint32{&p.uid, &p.pid, &p.run, &p.text, &p.size, &p.refs, &p.next} {
		c.U32(v)
	}
	c.Bool(&p.known)
}

func (p *removerRec) hash(text []byte) uint64 {
	return hashBytes(mix(uint64(p.pid)<<32|uint64(p.run))^uint64(p.uid), text)
}

// removerChain links removers in byProcess.
type removerChain Trash

func (c removerChain) hash(p uint32) uint64 {
	rec := c.s.trash.removers.at(p)
	return rec.hash(c.s.blobs.get(rec.text, int(rec.size)))
}
func (c removerChain) next(p uint32) uint32   { return c.s.trash.removers.at(p).next }
func (c removerChain) setNext(p, next uint32) { c.s.trash.removers.mut(p).next = next }

// holdRemover finds or makes the record of a remover, and counts one more reference to it.
func (t Trash) holdRemover(by *removal) uint32 {
	var info SessionInfo
	if ses := t.s.session(by.session); ses != nil {
		info = ses.info
	}
	text := make([]byte, 0, 256)
	for _, part := range [...]string{by.Command, info.Host, info.Mount} {
		text = append(append(text, part[:min(len(part), maxName)]...), 0)
	}
	b := &t.s.trash
	want := removerRec{known: by.Known, uid: by.Uid, pid: by.Pid, run: by.Run, size: uint32(len(text))}
	h := want.hash(text)
	p := b.byProcess.first(h)
	for ; p != 0; p = b.removers.at(p).next {
		rec := b.removers.at(p)
		if rec.known == want.known && rec.uid == want.uid && rec.pid == want.pid && rec.run == want.run &&
			string(t.s.blobs.get(rec.text, int(rec.size))) == string(text) {
			break
		}
	}
	if p == 0 {
		p, want.text = b.removers.alloc(), put(&t.s.blobs, text)
		*b.removers.mut(p) = want
		b.byProcess.insert(removerChain(t), p, h)
	}
	b.removers.mut(p).refs++
	return p
}

// dropRemover counts one reference less; 0: there was none.
func (t Trash) dropRemover(p uint32) {
	if p == 0 {
		return
	}
	b := &t.s.trash
	rec := b.removers.mut(p)
	if rec.refs--; rec.refs == 0 {
		b.byProcess.remove(removerChain(t), p, removerChain(t).hash(p))
		t.s.blobs.drop(rec.text, int(rec.size))
		b.removers.release(p, removerRec{})
	}
}

// RemovedBy is who removed an entry, as far as it is known.
type RemovedBy struct {
	Known   bool // Uid is
	Uid     uint32
	Pid     uint32 // 0: not known
	Command string
	Host    string
	Mount   string
}

// RemovedBy tells who removed an entry.
func (t Trash) RemovedBy(e *TrashEntry) RemovedBy {
	p := t.at(e.slot).remover
	if p == 0 {
		return RemovedBy{}
	}
	rec := t.s.trash.removers.at(p)
	by := RemovedBy{Known: rec.known, Uid: rec.uid, Pid: rec.pid}
	text := string(t.s.blobs.get(rec.text, int(rec.size)))
	for _, part := range []*string{&by.Command, &by.Host, &by.Mount} {
		*part, text, _ = strings.Cut(text, "\x00")
	}
	return by
}

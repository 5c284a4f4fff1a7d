package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// What the records of an entry take, with their share of the indexes. The sums are in images, so these never change.
const (
	entryMemory = 300
	dirMemory   = 200 // more for a directory
	chunkMemory = 48
	xattrMemory = 32
)

// memoryOf estimates the bytes that the master keeps for an entry. It counts the remover as if no other shared it.
func (t Trash) memoryOf(x uint32) uint64 {
	s, e := t.s, t.at(x)
	sum := entryMemory + 2*uint64(e.length)
	if e.remover != 0 {
		sum += uint64(s.trash.removers.at(e.remover).size)
	}
	switch n := s.inodes.at(e.inode); n.kind() {
	case inode.Dir:
		sum += dirMemory
	case inode.Symlink:
		sum += n.size
	case inode.File:
		sum += chunkMemory * uint64(s.chunkTree(n).count)
	}
	s.xattrsOf(e.inode, func(attr uint32, name []byte) bool {
		sum += xattrMemory + uint64(len(name)) + uint64(s.xattrs.at(attr).size)
		return true
	})
	return sum
}

// chargeMemory has the account of an entry count what that takes now, unless it is older than SeparateTrash.
func (t Trash) chargeMemory(x uint32) {
	if extOf(&t.s.trash.entryExts, x).grant != 0 {
		t.setMemory(x, t.memoryOf(x))
	}
}

func (t Trash) setMemory(x uint32, bytes uint64) {
	b := &t.s.trash
	ext := b.entryExts.mut(x)
	extend(&b.accountExts, t.at(x).account).memory += bytes - ext.memory
	b.tenancy.mut(1).memory += bytes - ext.memory
	ext.memory = bytes
}

// Memory estimates the bytes that the master keeps for what was removed since SeparateTrash.
func (t Trash) Memory() uint64 { return extOf(&t.s.trash.tenancy, 1).memory }

// EvictOldest gives up the oldest entries of one account after the other, directories with what is left in them, until
// Bytes of memory are freed or Max names are gone. Each account is named by one of its entries. Result: Count, Inos.
type EvictOldest struct {
	Accounts []inode.Ino
	Bytes    uint64
	Max      uint32
}

// Code is OpEvictOldest.
func (*EvictOldest) Code() OpCode { return OpEvictOldest }

// Fields encodes and decodes.
func (o *EvictOldest) Fields(c *codec.Codec) {
	inoFields(c, &o.Accounts)
	c.U64(&o.Bytes)
	c.U32(&o.Max)
}

func (o *EvictOldest) String() string {
	return fmt.Sprintf("EVICTOLDEST(%s,%d,%d)", list(o.Accounts), o.Bytes, o.Max)
}

func (o *EvictOldest) apply(s *State, _ *Entry, r *Result) {
	if o.Max > MaxPurged {
		r.Code = status.Invalid
		return
	}
	t := s.Trash()
	left, goal := int(o.Max), t.Memory()-min(t.Memory(), o.Bytes)
	for _, ino := range o.Accounts {
		x := t.entryOf(s.slotOf(ino))
		if x == 0 || t.at(x).account == 0 {
			continue
		}
		for a := t.at(x).account; left > 0 && t.Memory() > goal && s.trash.accounts.at(a).first != 0; {
			oldest := s.trash.accounts.at(a).first
			if up := t.entryOf(t.at(oldest).dir); t.at(up).role == LiveMirror { // its removal may be under way
				t.mirrorMut(up).partial = true
			}
			s.purge(t.edge(oldest), &left, r)
		}
	}
}

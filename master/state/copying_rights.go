package state

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
)

// CheckedSnapshot is a Snapshot that gives its user what cp -a would give him, and no more: no devices, groups, flags
// or extended attributes that he could not set, and nothing behind a directory that he may not search. With
// CopyReplace it also restores attributes. The Name "." merges the source with Parent itself.
type CheckedSnapshot struct {
	Snapshot
	Dropped uint64 // the capabilities that user 0 lacks, as bits by the numbers of capabilities(7)
}

// intoParent is the name of a copy that is merged with its Parent.
const intoParent = "."

// Code is OpCheckedSnapshot.
func (*CheckedSnapshot) Code() OpCode { return OpCheckedSnapshot }

// Fields encodes and decodes.
func (o *CheckedSnapshot) Fields(c *codec.Codec) {
	o.Snapshot.Fields(c)
	c.U64(&o.Dropped)
}

func (o *CheckedSnapshot) String() string {
	return fmt.Sprintf("CHECKED(%s,0x%x)", &o.Snapshot, o.Dropped)
}

func (o *CheckedSnapshot) apply(s *State, e *Entry, r *Result) { o.begin(s, o.caller(s), nil, e, r) }

func (o *CheckedSnapshot) caller(s *State) *access.Caller {
	return &access.Caller{
		Tree: s,
		Actor: access.Actor{
			Cred: inode.Cred{Uid: o.Uid, Gid: o.Gid, Groups: o.Groups}, Dropped: access.Capabilities(o.Dropped),
		},
	}
}

// permitted checks the source and the place of the copy. What is below them is checked when the copy comes to it.
func (o *Snapshot) permitted(s *State, who *access.Caller, source, parent uint32) status.Code {
	if who == nil { // the rules of the released op
		cred := &inode.Cred{Uid: o.Uid, Gid: o.Gid, Groups: o.Groups}
		if code := s.mayChange(parent, 0, cred); code != status.OK || s.mayRead(source, cred) {
			return code
		}
		return status.Access
	}
	kind := s.inodes.at(source).kind()
	place := who.Add
	if o.Name == intoParent || s.lookup(parent, o.Name) != 0 {
		place = who.Search
	}
	for _, err := range []error{place(o.Parent), who.Read(o.Source), who.Make(kind)} {
		if err != nil {
			return status.CodeOf(err)
		}
	}
	if o.Name == intoParent && kind != inode.Dir {
		return status.NotDir
	}
	return status.OK
}

// withheld tells whether the user gets nothing of what an inode of the view has: a file or device is left out, a
// directory stays empty.
func (c *copying) withheld(source uint32) bool {
	v, from := c.view.s, c.from.record(source)
	n := v.inodes.at(from)
	switch {
	case c.who == nil:
		return !c.all && !v.mayRead(from, c.cred())
	case c.who.Make(n.kind()) == nil && (c.who.Capable(access.CapDACOverride) || c.who.Read(n.number(from)) == nil):
		return false
	}
	c.leftOut++
	return true
}

// mayGiveClass reports whether the user could give a class to a file of his.
func (c *copying) mayGiveClass(number uint8) bool {
	given := c.view.s.classes.get(number)
	return given == nil || !given.AdminOnly || c.who == nil || c.who.Capable(access.CapSysAdmin)
}

// attributes gives a new inode the owners, mode, flags and extended attributes of one in the view, as far as the user
// could. t has the traits of the original, and gets those of the copy.
func (c *copying) attributes(s *State, slot, from uint32, t *traits) {
	const suid, sgid = 0o4000, 0o2000
	v, who, n := c.view.s, c.who, s.edit(slot)
	src, up := v.common(from), v.common(c.destination().dir)
	plain := c.op.How&CopyPlain != 0
	if plain || !who.MayGiveUser(src.Uid) {
		t.uid = who.Uid
	}
	if plain || !who.MayGiveGroup(src.Gid) {
		if t.gid = who.Gid; up.Mode&sgid != 0 {
			t.gid = up.Gid
		}
	}
	owned := t.uid == src.Uid && (t.uid == who.Uid || who.Capable(access.CapFowner))
	if plain || !owned || t.gid != src.Gid {
		n.setPerm(n.perm() &^ (suid | sgid))
	}
	if !who.MayKeepSgid(t.gid) {
		n.setPerm(n.perm() &^ sgid)
	}
	if plain || !owned {
		t.setExtra(0)
	}
	t.setExtra(t.extra() & who.Flags())
	if plain && src.Kind == inode.Dir {
		n.setPerm(n.perm() | up.Mode&sgid)
	}
	if plain || src.Flags&inode.HasXattr == 0 {
		return
	}
	list := v.acl(from, inode.XattrAccess)
	v.xattrsOf(from, func(x uint32, name []byte) bool {
		if rec := v.xattrs.at(x); who.MayCopyXattr(&src, list, string(name)) {
			addXattr(s, slot, string(name), v.blobs.get(rec.value, int(rec.size)))
		}
		return true
	})
}

// xattrMap gives all extended attributes of an inode.
func (s *State) xattrMap(slot uint32) (all map[string][]byte) {
	s.xattrsOf(slot, func(x uint32, name []byte) bool {
		if all == nil {
			all = map[string][]byte{}
		}
		rec := s.xattrs.at(x)
		all[string(name)] = slices.Clone(s.blobs.get(rec.value, int(rec.size)))
		return true
	})
	return all
}

// alike tells whether an inode has the mode, owners and extended attributes of one in another state, or in the same.
func (s *State) alike(slot uint32, in *State, other uint32) bool {
	a, b := s.common(slot), in.common(other)
	return a.Mode == b.Mode && a.Uid == b.Uid && a.Gid == b.Gid &&
		maps.EqualFunc(s.xattrMap(slot), in.xattrMap(other), bytes.Equal)
}

// unchanged tells whether an inode that is in the way can stay: it is like the copy, or like the original, of which
// the user may have got less. Both are of one kind, and no directories.
func (c *copying) unchanged(s *State, m meeting) bool {
	if c.merging != nil && c.merging.pass != pruning { // it has been compared, and another name of it may have landed
		return false
	}
	made, old := s.inodes.at(m.copy), s.inodes.at(m.old)
	same := side{s: s}.sameContents(m.copy, m.old)
	if c.who == nil {
		return same && made.kind() == inode.File
	}
	if !same || c.op.How&CopyPlain != 0 {
		return same
	}
	return made.mtime == old.mtime && (s.alike(m.old, s, m.copy) || s.alike(m.old, c.view.s, m.source))
}

// restoration is what a directory that is merged gets of the attributes of the copy; nil: it keeps its own.
func (c *copying) restoration(s *State, m meeting) *SetAttr {
	const sgid = 0o2000
	if c.who == nil || c.op.How&(CopyReplace|CopyPlain) != CopyReplace || m.edge == 0 && len(c.only) > 0 {
		return nil
	}
	old, made, src := s.common(m.old), s.common(m.copy), c.view.s.common(m.source)
	if !c.who.Owns(&old) || !old.Extra.MaySet(inode.SetMode) {
		return nil
	}
	set := &SetAttr{Ino: old.Ino, Valid: inode.SetMtime, Mtime: made.Mtime, Mode: made.Mode, Uid: made.Uid, Gid: old.Gid}
	if s.alike(m.old, c.view.s, m.source) {
		return set
	}
	set.Valid |= inode.SetMode
	if c.who.Capable(access.CapChown) {
		set.Valid |= inode.SetUid
	}
	if c.who.MayGiveGroup(src.Gid) && (old.Uid == c.who.Uid || c.who.Capable(access.CapChown)) {
		set.Valid, set.Gid = set.Valid|inode.SetGid, src.Gid
	}
	if !c.who.MayKeepSgid(set.Gid) {
		set.Mode &^= sgid
	}
	return set
}

// restore gives a directory that was merged the attributes of the copy, by the ops that a mount would send. The user
// owns it and its flags allow them, so none is refused.
func (c *copying) restore(s *State, m meeting, now int64) {
	set := c.restoration(s, m)
	if set == nil {
		return
	}
	var ops []Op
	if set.Valid&inode.SetMode != 0 {
		v := c.view.s
		src, list := v.common(m.source), v.acl(m.source, inode.XattrAccess)
		for _, name := range slices.Sorted(maps.Keys(s.xattrMap(m.old))) {
			if v.findXattr(m.source, name) == 0 && c.who.MayCopyXattr(&src, list, name) {
				ops = append(ops, &RemoveXattr{Ino: set.Ino, Name: name})
			}
		}
		wanted := s.xattrMap(m.copy)
		for _, name := range slices.Sorted(maps.Keys(wanted)) {
			ops = append(ops, &SetXattr{Ino: set.Ino, Name: name, Value: wanted[name]})
		}
	} else if s.inodes.at(m.old).mtime == set.Mtime {
		return
	}
	for _, op := range append(ops, set) {
		op.apply(s, &Entry{Time: now, Op: op}, &Result{})
	}
}

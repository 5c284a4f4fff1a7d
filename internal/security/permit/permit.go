// Package permit judges the requests of a mount whose credential maps users: it finds the inodes that a request names,
// and asks an access.Actor about them. Package fuse calls it for a process that is mapped. The client and the master
// call it for the bound of the rule, so that the master refuses nothing that the client has answered.
//
// The package is pure and owns no state.
package permit

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// Tree is what the rules read of the file system.
type Tree interface {
	// Permissions gives kind, mode, owners and flags of an inode, and its access list; false: there is no such inode.
	Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool)
	// Lookup finds a name.
	Lookup(dir inode.Ino, name string) (inode.Ino, bool)
}

// Empty is the tree of a master that has not yet applied the creation of anything that a request names.
type Empty struct{}

// Permissions finds nothing.
func (Empty) Permissions(inode.Ino) (inode.Attr, inode.ACL, bool) { return inode.Attr{}, nil, false }

// Lookup finds nothing.
func (Empty) Lookup(inode.Ino, string) (inode.Ino, bool) { return 0, false }

// Judge checks the permissions of one actor in one tree.
type Judge struct {
	access.Actor
	Tree Tree
}

// For returns the judge for a mapped user, or for the bound of a rule.
func For(who auth.Actor, t Tree) *Judge {
	return &Judge{access.Actor{Cred: inode.Cred{Uid: who.Uid, Gid: who.Gid}, Bound: who.Bound, Anybody: who.Anybody}, t}
}

// Inode returns an inode's attributes and ACL. For a missing inode it returns Actor.Unborn: either this mount is about
// to create the inode, or the request fails anyway.
func (j *Judge) Inode(ino inode.Ino) *access.Inode {
	n := j.Unborn()
	if a, list, ok := j.Tree.Permissions(ino); ok {
		n = access.Inode{Attr: a, ACL: list}
	}
	return &n
}

// Check returns nil, or the status.Code with which a request is refused. It allows all kinds of requests that it does
// not know.
func (j *Judge) Check(req wire.Message) error {
	switch m := req.(type) {
	case *wire.Lookup:
		return j.May(j.Inode(m.Parent), inode.MayExec)
	case *wire.ReadDir:
		return j.May(j.Inode(m.Ino), inode.MayRead)
	case *wire.Layout:
		return j.MayFetch(j.Inode(m.Ino))
	case *wire.GetXattr:
		return j.MayGetXattr(j.Inode(m.Ino), m.Name)
	case *wire.SetXattr:
		return j.MaySetXattr(j.Inode(m.Ino), m.Name, false)
	case *wire.RemoveXattr:
		return j.MaySetXattr(j.Inode(m.Ino), m.Name, true)
	case *wire.SetAttr:
		n := j.Inode(m.Ino)
		return j.MaySet(n, m.Valid, &inode.Attr{Mode: m.ModeAfter(n.Mode), Uid: m.Uid, Gid: m.Gid})
	case *wire.Make:
		return j.MayMake(j.Inode(m.Parent), &inode.Attr{Kind: m.What, Mode: m.Mode, Uid: m.Uid, Gid: m.Gid})
	case *wire.Link:
		return j.MayLink(j.Inode(m.Parent), j.Inode(m.Ino))
	case *wire.Remove:
		return j.take(m.Parent, m.Name, false)
	case *wire.Rename:
		if device := m.Whiteout(); device != nil {
			if err := j.Check(device); err != nil {
				return err
			}
		}
		across := m.Parent != m.NewParent
		return cmp.Or(j.take(m.Parent, m.Name, across),
			j.take(m.NewParent, m.NewName, across && m.Flags&wire.RenameExchange != 0))
	}
	return nil
}

// take checks that a name can be removed or replaced, if it exists. across: its inode moves to another directory.
func (j *Judge) take(parent inode.Ino, name string, across bool) error {
	dir := j.Inode(parent)
	if err := j.MayAdd(dir); err != nil || !access.Sticky(&dir.Attr) && !across {
		return err
	}
	ino, found := j.Tree.Lookup(parent, name)
	if !found {
		return nil
	}
	n := j.Inode(ino)
	err := j.MayRemove(dir, n)
	if err == nil && across {
		err = j.MayReparent(n)
	}
	return err
}

package rights

import (
	"slices"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/permit"
)

// Caller is who has made a request.
type Caller struct {
	Uid, Gid uint32
	Creds    *proc.Creds // nil: groups and capabilities are unknown
}

// CallerOf looks up the thread of a request. Its credentials do not count if the kernel acts with others.
func CallerOf(thread, uid, gid uint32) Caller {
	if creds, ok := proc.CredsOf(thread); ok && creds.Uid == uid && creds.Gid == gid {
		return Caller{uid, gid, &creds}
	}
	return Caller{Uid: uid, Gid: gid}
}

// Recheck runs the check of a request that the kernel has allowed, in the current tree. It returns a refusal only if an
// outdated copy explains the kernel's decision. Otherwise the kernel knows more about the caller than the mount does.
func (c *Copies) Recheck(who Caller, current permit.Tree, check func(*permit.Judge) error) error {
	v := view{Tree: current, who: who}
	refusal := v.judge(check)
	if refusal == nil {
		return nil
	}
	for v.copies, v.further = c, true; v.further; v.nth++ {
		if v.further = false; v.judge(check) == nil || v.unknown && who.Creds != nil {
			return refusal
		}
	}
	return nil
}

// view is a tree as it is, or as the kernel may see it.
type view struct {
	permit.Tree
	who    Caller
	copies *Copies // nil: as it is
	nth    int     // of the possible copies of each inode

	// What the inodes that were read have shown.
	further bool                // one has more copies
	unknown bool                // one may have a copy that is not known
	groups  []uint32            // that they name
	reach   access.Capabilities // that count for any of them in the caller's user namespace
}

// judge runs a check. What is not known of the caller counts in his favour.
func (v *view) judge(check func(*permit.Judge) error) error {
	j := &permit.Judge{Tree: v}
	j.Uid, j.Gid = v.who.Uid, v.who.Gid
	creds := v.who.Creds
	if creds != nil {
		j.Groups, j.Dropped = creds.Groups, ^access.Capabilities(0)
	} else {
		j.Bound = true // nfsd lets an owner pass
	}
	for v.groups, v.reach = nil, 0; ; { // with more rights the check may get to further inodes
		err, groups, caps := check(j), len(j.Groups), j.Granted
		if creds != nil {
			j.Granted = access.Capabilities(creds.Caps) & v.reach
		} else {
			j.Groups = v.groups
		}
		if err == nil || len(j.Groups) == groups && j.Granted == caps {
			return err
		}
	}
}

// Permissions is permit.Tree's.
func (v *view) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	a, list, ok := v.Tree.Permissions(ino)
	if v.copies != nil {
		copies, more := v.copies.possible(ino)
		// Overlayfs lends its mounter's capabilities to an owner who has none. He could change the mode anyway.
		more = more && v.who.Uid != a.Uid
		if v.unknown, v.further = v.unknown || more, v.further || v.nth+1 < len(copies); len(copies) > 0 {
			c := copies[min(v.nth, len(copies)-1)]
			a.Mode, a.Uid, a.Gid = c.Mode, c.Uid, c.Gid
			if c.NoOwner && v.who.Uid != 0 {
				a.Uid, a.Gid = v.who.Uid, v.who.Gid
			}
		}
	}
	if !access.ListCounts(&a) {
		list = nil
	}
	v.names(a.Gid)
	for _, e := range list {
		if e.Tag == inode.ACLGroup {
			v.names(e.ID)
		}
	}
	if v.who.Creds != nil {
		if user, group := v.who.Creds.Maps(a.Uid, a.Gid); user && group {
			v.reach = ^access.Capabilities(0)
		} else if user {
			v.reach |= access.CapFowner
		}
	}
	return a, list, ok
}

func (v *view) names(gid uint32) {
	if !slices.Contains(v.groups, gid) {
		v.groups = append(v.groups, gid)
	}
}

package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// caller is the process for which a tool asks, on the mount that the request came through. Without a user it is the
// superuser; without a mount it has the cluster key, and the whole file system. It is good until the state is replaced.
func (l *loop) caller(q *request, user *wire.Asker) *access.Caller {
	c := &access.Caller{Tree: l.st}
	if user = q.asker(user); user != nil {
		c.Cred, c.Dropped = *user.Cred(), access.Capabilities(user.Dropped)
	}
	if q != nil && q.s != nil {
		c.Root, c.ReadOnly = q.s.root, q.s.readOnly
	}
	if q != nil && q.s.fenced() {
		c.Fence, c.Grant = q.s.rule.Root, l.st.Trash().ViewOf(q.s.id).Grant
	}
	if q != nil && q.s.confined() && !q.s.rule.Admin {
		c.Dropped |= access.CapSysAdmin
	}
	if user != nil && user.Root != 0 {
		confine(l.st, c, inode.Ino(user.Root))
	}
	return c
}

// asker is the user that the arguments of a question name, as the rule of the session has it. It is nil, the superuser,
// only for holders of the cluster key.
func (q *request) asker(user *wire.Asker) *wire.Asker {
	if q == nil || !q.s.confined() {
		return user
	}
	var own wire.Asker
	if user != nil {
		own = *user
	}
	as, mapped := q.s.rule.Remap(own.Uid, own.Gid)
	if own.Uid, own.Gid = as.Uid, as.Gid; mapped {
		own.Groups = nil
	}
	if !q.s.rule.Admin {
		own.Dropped |= uint64(access.CapImmutable)
	}
	return &own
}

// askerOf makes an asker of arguments that name only a user; nil: the superuser.
func askerOf(uid *uint32, groups []uint32) *wire.Asker {
	if uid == nil {
		return nil
	}
	return &wire.Asker{Uid: *uid, Gid: access.NoOwner, Groups: groups}
}

// limited is the user whom the limits for ordinary users apply to, given the one that a question names; nil: nobody.
// Without the admin right they apply to the superuser of a confined mount, too.
func (q *request) limited(uid *uint32) *uint32 {
	if q.s.confined() && (!q.s.rule.Admin || q.asker(askerOf(uid, nil)).Uid != 0) {
		return new(uint32(access.NoOwner))
	}
	return uid
}

// confine gives the caller the root of a bind mount for his own. If that is not on his mount he reaches nothing.
func confine(st *state.State, c *access.Caller, root inode.Ino) {
	const nowhere = ^inode.Ino(0)
	if top := st.TrashOf(c.Top()); !c.Inside(root) && (top == 0 || !st.Below(root, top)) {
		root = nowhere
	}
	c.Root = root
}

// owner is caller for the questions in which mounts of earlier versions name only the user. Since his groups are not
// known, restricted is false for those: what depends on modes cannot be checked.
func (l *loop) owner(q *request, user *wire.Asker, uid *uint32) (c *access.Caller, restricted bool) {
	if user == nil && uid != nil {
		return l.caller(q, askerOf(uid, nil)), q.s.confined()
	}
	return l.caller(q, user), user != nil || q.s.confined()
}

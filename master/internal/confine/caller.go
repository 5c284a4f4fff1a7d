package confine

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// View is what a mount shows of the file system. The zero View is all of it.
type View struct {
	Root     inode.Ino
	ReadOnly bool
}

// Caller is the process for which a tool asks, on a mount with this session and view. Without a user it is the
// superuser. It is good until the state is replaced.
func (m *Manager) Caller(s *Session, view View, user *wire.Asker) *access.Caller {
	c := &access.Caller{Tree: m.st, Root: view.Root, ReadOnly: view.ReadOnly}
	if user = s.Asker(user); user != nil {
		c.Cred, c.Dropped = *user.Cred(), access.Capabilities(user.Dropped)
	}
	if s.Fenced() {
		c.Fence, c.Grant, c.Hides = s.rule.Root, m.st.Trash().ViewOf(s.id).Grant, s.hidesSnap
	}
	if s.Confined() && !s.rule.Admin && !s.rule.Mirror {
		c.Dropped |= access.CapSysAdmin
	}
	if user != nil && user.Root != 0 {
		bind(m.st, c, inode.Ino(user.Root))
	}
	return c
}

// Asker is the user that the arguments of a question name, as the rule of the session has it. It is nil, the superuser,
// only for holders of the cluster key.
func (s *Session) Asker(user *wire.Asker) *wire.Asker {
	if !s.Confined() {
		return user
	}
	var own wire.Asker
	if user != nil {
		own = *user
	}
	as, mapped := s.rule.Remap(own.Uid, own.Gid)
	if own.Uid, own.Gid = as.Uid, as.Gid; mapped {
		own.Groups = nil
	}
	if !s.rule.Admin {
		own.Dropped |= uint64(access.CapImmutable)
	}
	return &own
}

// AskerOf makes an asker of arguments that name only a user; nil: the superuser.
func AskerOf(uid *uint32, groups []uint32) *wire.Asker {
	if uid == nil {
		return nil
	}
	return &wire.Asker{Uid: *uid, Gid: access.NoOwner, Groups: groups}
}

// Limited is the user whom the limits for ordinary users apply to, given the one that a question names; nil: nobody.
// Without the admin right they apply to the superuser of a confined mount, too.
func (s *Session) Limited(uid *uint32) *uint32 {
	if s.Confined() && (!s.rule.Admin || s.Asker(AskerOf(uid, nil)).Uid != 0) {
		return new(uint32(access.NoOwner))
	}
	return uid
}

// bind gives the caller the root of a bind mount for his own. If that is not on his mount he reaches nothing.
func bind(st *state.State, c *access.Caller, root inode.Ino) {
	const nowhere = ^inode.Ino(0)
	if top := st.TrashOf(c.Top()); !c.Inside(root) && (top == 0 || !st.Below(root, top)) {
		root = nowhere
	}
	c.Root = root
}

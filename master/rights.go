package master

import (
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/rights"
	"github.com/varvefs/varve/wire"
)

// caller is the process for which a tool asks, on the mount that the request came through. Without a user it is the
// superuser; without a mount it has the cluster key, and the whole file system. It is good until the state is replaced.
func (l *loop) caller(q *request, user *wire.Asker) *rights.Caller {
	c := &rights.Caller{Tree: l.st}
	if user != nil {
		c.Cred, c.Dropped = *user.Cred(), rights.Capabilities(user.Dropped)
	}
	if q != nil && q.s != nil {
		c.Root, c.ReadOnly = q.s.root, q.s.readOnly
	}
	if user != nil && user.Root != 0 {
		l.confine(c, inode.Ino(user.Root))
	}
	return c
}

// confine gives the caller the root of a bind mount for his own. If that is not on his mount he reaches nothing.
func (l *loop) confine(c *rights.Caller, root inode.Ino) {
	const nowhere = ^inode.Ino(0)
	if top := l.st.TrashOf(c.Top()); !c.Inside(root) && (top == 0 || !l.st.Below(root, top)) {
		root = nowhere
	}
	c.Root = root
}

// owner is caller for the questions in which mounts of earlier versions name only the user. Since his groups are not
// known, restricted is false for those: what depends on modes cannot be checked.
func (l *loop) owner(q *request, user *wire.Asker, uid *uint32) (c *rights.Caller, restricted bool) {
	if user == nil && uid != nil {
		return l.caller(q, &wire.Asker{Uid: *uid, Gid: noOwner}), false
	}
	return l.caller(q, user), user != nil
}

// mayInspect checks that the caller could open an inode, which it takes to learn where its data lies or how much is
// below it. Its owner could give himself the right.
func mayInspect(who *rights.Caller, ino inode.Ino) error {
	if a, _, ok := who.Tree.Permissions(ino); !ok || who.Owns(&a) {
		return nil // the question itself says what is missing
	}
	return who.Read(ino)
}

// findable lists the absolute paths of an inode that the caller could find: below the root of his mount, in a
// directory that he can enter and list. It stops at most.
func (l *loop) findable(who *rights.Caller, ino inode.Ino, most int) (paths []string) {
	if ino == who.Top() && l.attr(ino).Kind == inode.Dir {
		return []string{l.st.PathOf(ino)}
	}
	all := who.Top() == inode.Root && who.Capable(rights.CapDACOverride) // the trash, too
	l.st.Names(ino, func(dir inode.Ino, name string) {
		if len(paths) < most && (all || who.Enter(dir) == nil && who.List(dir) == nil) {
			if path := l.st.PathOf(dir); path != "" {
				paths = append(paths, strings.TrimSuffix(path, "/")+"/"+name)
			}
		}
	})
	return paths
}

// shownPath is the path that answers give for an inode which the caller has opened: none of another hard link that he
// could not find.
func (l *loop) shownPath(who *rights.Caller, ino inode.Ino) string {
	if a := l.attr(ino); (a.Kind == inode.Dir || a.Nlink == 1) && who.Inside(ino) {
		return l.st.PathOf(ino)
	}
	if paths := l.findable(who, ino, 1); len(paths) > 0 {
		return paths[0]
	}
	return ""
}

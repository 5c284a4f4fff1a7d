package master

import (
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
	return c
}

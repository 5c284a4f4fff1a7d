package classes

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/wire"
)

// Making is told of each inode that a change is about to make, and returns the policy for its first chunk. Its
// directory may itself be on its way to the changelog, and the goal that the mount names does not tell a named class.
func (m *Manager) Making(c pipeline.Pending, req *wire.Make) class.Class {
	inherited := cmp.Or(m.table.Of(req.Parent), m.making[req.Parent])
	if inherited == nil {
		return class.Of(req.Goal)
	}
	if req.What == inode.Dir && req.Ino != 0 && inherited.Named() {
		m.making[req.Ino] = inherited
		c.Defer(func() { delete(m.making, req.Ino) })
	}
	return inherited.Policy(class.Write)
}

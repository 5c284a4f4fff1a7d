package caps

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/contention"
)

// Contended knows the directories that more than one session has changed lately.
//
// Deprecated: the master no longer uses it.
type Contended struct{ table contention.Table }

// NewContended knows none yet.
func NewContended() *Contended { return &Contended{} }

// Changed notes that a session changes a name in dir and tells whether dir is contended.
func (c *Contended) Changed(dir inode.Ino, session uint64, now int64) bool {
	return c.table.Changed(dir, session, false, now).Contended(session, now)
}

// Looked notes a lookup, which may end the contention of dir before its time. It tells whether dir is contended.
func (c *Contended) Looked(dir inode.Ino, session uint64, now int64) bool {
	return c.table.Looked(dir, session, now).Contended(session, now)
}

// Outweighs tells whether the changes in dir have cost as much as it costs a holder to give up so many names.
func (c *Contended) Outweighs(dir inode.Ino, names uint64) bool {
	return c.table.Of(dir).Outweighs(names)
}

// InRow is how many changes session has made since another made one.
func (c *Contended) InRow(dir inode.Ino, session uint64) uint32 {
	return c.table.Of(dir).InRow(session)
}

// Is tells whether dir is contended.
func (c *Contended) Is(dir inode.Ino, now int64) bool { return c.table.Of(dir).Contended(0, now) }

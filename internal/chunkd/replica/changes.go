package replica

import (
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// Changes are the changes of replicas that one master has not been sent yet. The zero value is empty.
type Changes struct {
	created, raised, deleted []chunk.ID
}

// Add records a change of replicas.
func (c *Changes) Add(change Change, ids ...chunk.ID) {
	switch change {
	case Created:
		c.created = append(c.created, ids...)
	case Raised:
		c.raised = append(c.raised, ids...)
	case Deleted:
		c.deleted = append(c.deleted, ids...)
	}
}

// Reports consumes the changes as reports with at most batch replicas of each kind of change. A replica is described
// as stat finds it when its report is due, and is left out if it has gone by then.
func (c *Changes) Reports(batch int, stat func(chunk.ID) (wire.Copy, bool)) iter.Seq[*wire.Report] {
	take := func(list *[]chunk.ID) (ids []chunk.ID) {
		n := min(len(*list), batch)
		ids, *list = (*list)[:n], (*list)[n:]
		return ids
	}
	describe := func(ids []chunk.ID) (copies []wire.Copy) {
		for _, id := range ids {
			if k, ok := stat(id); ok {
				copies = append(copies, k)
			}
		}
		return copies
	}
	return func(yield func(*wire.Report) bool) {
		for len(c.created)+len(c.raised)+len(c.deleted) > 0 {
			r := wire.Report{Copies: describe(take(&c.created)), Raised: describe(take(&c.raised))}
			if r.Gone = take(&c.deleted); !yield(&r) {
				return
			}
		}
	}
}

// Copy returns the replica's entry for a wire.Report. disk is the ID of its disk.
func (i Info) Copy(id chunk.ID, disk uint64) wire.Copy {
	return wire.Copy{Chunk: id, Version: i.Version, Length: i.Length, Disk: disk, Damaged: i.Incomplete}
}

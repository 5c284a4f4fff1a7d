package meta

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Batches cuts the changes of an intent log into runs that can be in flight together. It keeps the order of Queue
// without knowing the inodes: each change of a name counts as slow.
func Batches(list []wire.Message) (batches [][]wire.Message) {
	slow, dirs := make(map[Name]bool), make(map[inode.Ino]bool)
	for _, m := range list {
		var names []Name
		waits := len(batches) == 0
		switch m := m.(type) {
		case *wire.Make:
			names = []Name{{m.Parent, m.Name}}
		case *wire.Link:
			names = []Name{{m.Parent, m.Name}}
		case *wire.Remove:
			names, waits = []Name{{m.Parent, m.Name}}, waits || m.Dir
		case *wire.Rename:
			names, waits = []Name{{m.Parent, m.Name}, {m.NewParent, m.NewName}}, true
		default:
			waits = waits || dirs[Kinds[m.Kind()].Parties(m)[0]]
		}
		if waits || len(names) > 0 && slow[names[0]] || len(batches[len(batches)-1]) == Most {
			batches = append(batches, nil)
			clear(slow)
			clear(dirs)
		}
		for _, n := range names {
			slow[n], dirs[n.Dir] = true, true
		}
		batches[len(batches)-1] = append(batches[len(batches)-1], m)
	}
	return batches
}

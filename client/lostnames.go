package client

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// givenName is a name with its file.
type givenName struct {
	wire.LostName
	ino inode.Ino // 0: it was renamed, and no change tells which file it is
}

// namesGiven lists the names that a series of changes would have left behind.
func namesGiven(changes []wire.Message) (names []givenName) {
	at := map[wire.LostName]int{}
	take := func(n wire.LostName) (ino inode.Ino) {
		if i, ok := at[n]; ok {
			ino, names[i] = names[i].ino, givenName{}
			delete(at, n)
		}
		return ino
	}
	give := func(n wire.LostName, ino inode.Ino) {
		take(n)
		at[n], names = len(names), append(names, givenName{n, ino})
	}
	for _, change := range changes {
		switch m := change.(type) {
		case *wire.Make:
			give(wire.LostName{Dir: m.Parent, Name: m.Name}, m.Ino)
		case *wire.Link:
			give(wire.LostName{Dir: m.Parent, Name: m.Name}, m.Ino)
		case *wire.Rename:
			give(wire.LostName{Dir: m.NewParent, Name: m.NewName}, take(wire.LostName{Dir: m.Parent, Name: m.Name}))
		case *wire.Remove:
			take(wire.LostName{Dir: m.Parent, Name: m.Name})
		}
	}
	return slices.DeleteFunc(names, func(n givenName) bool { return n.Name == "" })
}

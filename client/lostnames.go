package client

import (
	"slices"

	"github.com/varvefs/varve/wire"
)

// namesGiven lists the names that a series of changes would have left behind.
func namesGiven(changes []wire.Message) (names []wire.LostName) {
	at := map[wire.LostName]int{}
	take := func(n wire.LostName) {
		if i, ok := at[n]; ok {
			names[i] = wire.LostName{}
			delete(at, n)
		}
	}
	give := func(n wire.LostName) {
		take(n)
		at[n], names = len(names), append(names, n)
	}
	for _, change := range changes {
		switch m := change.(type) {
		case *wire.Make:
			give(wire.LostName{Dir: m.Parent, Name: m.Name})
		case *wire.Link:
			give(wire.LostName{Dir: m.Parent, Name: m.Name})
		case *wire.Rename:
			take(wire.LostName{Dir: m.Parent, Name: m.Name})
			give(wire.LostName{Dir: m.NewParent, Name: m.NewName})
		case *wire.Remove:
			take(wire.LostName{Dir: m.Parent, Name: m.Name})
		}
	}
	return slices.DeleteFunc(names, func(n wire.LostName) bool { return n.Name == "" })
}

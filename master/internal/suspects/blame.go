package suspects

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// Verdict explains every report once.
type Verdict struct {
	Starved  []wire.Fault // chunkservers without descriptors, by their own word
	Flapping []Flapping
	Blamed   []Blamed
	Single   []Path // with a mount or the master at one end, and nothing to tell which end is at fault
	Apart    []Path // between chunkservers that mounts have no fault with

	Ailing []chunk.Server // have a slow disk, by the word of a mount
	Avoid  []chunk.Server // get nothing new while there are others
}

// Flapping is a chunkserver that comes and goes.
type Flapping struct {
	Server chunk.Server
	Losses int
}

// Blamed is a party that the faulty paths to or from several others have in common.
type Blamed struct {
	Party
	Paths []Path
}

func judge(paths []Path, flapping []Flapping) Verdict {
	v := Verdict{Flapping: flapping}
	for _, p := range paths {
		if p.What == wire.FaultDescriptors && p.From == p.to() {
			v.Starved, v.Avoid = append(v.Starved, p.Fault), append(v.Avoid, p.Server)
		}
		if p.What == wire.FaultSlowDisk && !slices.Contains(v.Ailing, p.Server) {
			v.Ailing = append(v.Ailing, p.Server)
		}
	}
	// A starved chunkserver neither accepts nor makes connections. A slow disk is named by its own chunkserver.
	paths = slices.DeleteFunc(paths, func(p Path) bool {
		return p.What < wire.FaultSilent || p.What > wire.FaultSlow || slices.Contains(v.Avoid, p.Server) || slices.Contains(v.Avoid, p.From.Server)
	})
	v.Blamed, paths = blame(paths)
	for _, b := range v.Blamed {
		if b.Server != 0 {
			v.Avoid = append(v.Avoid, b.Server)
		}
	}
	for _, p := range paths {
		switch {
		case p.From.Server != 0 && p.Server != 0:
			v.Apart = append(v.Apart, p)
		case p.From.Session != 0:
			v.Single = append(v.Single, p)
		default: // the master stands for all mounts that have not tried yet
			v.Single, v.Avoid = append(v.Single, p), append(v.Avoid, cmp.Or(p.Server, p.From.Server))
		}
	}
	for _, f := range flapping {
		v.Avoid = append(v.Avoid, f.Server)
	}
	slices.Sort(v.Avoid)
	v.Avoid = slices.Compact(v.Avoid)
	return v
}

// party is one end of faulty paths.
type party struct {
	Party
	paths  []int               // indexes
	others map[*party]struct{} // at the other ends of those that are not explained yet
}

// suspicion is how many others a party has faults with. A chunkserver that only other chunkservers have faults with
// serves mounts well, and is not blamed.
func (p *party) suspicion() int {
	for o := range p.others {
		if p.Server == 0 || o.Server == 0 {
			return len(p.others)
		}
	}
	return 0
}

// blame picks the party with the most faults again and again, as long as one has faults with two others. Of equals it
// is a mount, which costs nobody else anything. It also returns the paths that are left.
func blame(paths []Path) (blamed []Blamed, rest []Path) {
	var all []*party
	byName := map[Party]*party{}
	find := func(name Party) *party {
		if byName[name] == nil {
			byName[name] = &party{Party: name, others: map[*party]struct{}{}}
			all = append(all, byName[name])
		}
		return byName[name]
	}
	for i := range paths {
		a, b := find(paths[i].From), find(paths[i].to())
		a.paths, a.others[b] = append(a.paths, i), struct{}{}
		b.paths, b.others[a] = append(b.paths, i), struct{}{}
	}
	explained := make([]bool, len(paths))
	for len(all) > 0 {
		worst := slices.MinFunc(all, func(a, b *party) int {
			return cmp.Or(cmp.Compare(b.suspicion(), a.suspicion()), a.compare(b.Party))
		})
		if worst.suspicion() < 2 {
			break
		}
		b := Blamed{Party: worst.Party}
		for _, i := range worst.paths {
			if !explained[i] {
				explained[i], b.Paths = true, append(b.Paths, paths[i])
			}
		}
		for o := range worst.others {
			delete(o.others, worst)
		}
		clear(worst.others)
		blamed = append(blamed, b)
		all = slices.DeleteFunc(all, func(p *party) bool { return p.suspicion() < 2 })
	}
	for i, p := range paths {
		if !explained[i] {
			rest = append(rest, p)
		}
	}
	return blamed, rest
}

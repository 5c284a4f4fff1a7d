// Package plan counts what a tree of MooseFS has, what Varve needs for it, and what cannot be kept. 'varve import plan'
// calls it, and so does package transfer before the first pass and the last. It is pure.
package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// The rules of thumb of docs/operating/sizing.md, and what an import was measured to need.
const (
	masterPerFile   = 2 * 170
	importerPerFile = 140
	statePerFile    = 2 * 80 // two manifests, beside their names and chunks
	maxExamples     = 5
)

// Plan is about one directory.
type Plan struct {
	Dirs, Files, Others uint64 // inodes
	Length              uint64 // of the files, with their holes
	Data                uint64 // of their chunks; a shared one counts once
	Shared              uint64 // what that saves
	Classes             []ClassUse
	Quotas              int

	Disk           uint64 // Data with all its copies
	MasterMemory   uint64
	ImporterMemory uint64
	State          uint64

	Losses  []Loss
	Clients []netip.Addr // the hosts that have MooseFS mounted
}

// ClassUse is how many files and directories have a class.
type ClassUse struct {
	manifest.Class
	Copies         int
	Inodes, Length uint64
}

// Loss is something that does not arrive as it is.
type Loss struct {
	What     string
	Count    uint64
	Examples []string // the first ones in the order of their text, mostly paths
}

const (
	lossTrash     = "files that the last image has in the trash; restore those that you need"
	lossPattern   = "patterns; files keep what they have got from them, but new ones take all settings from their directory"
	lossOutside   = "files with hard links outside the directory; they lose those links"
	lossTarget    = "symbolic links whose target Linux cannot have; they are left out"
	lossXattr     = "extended attributes that Varve cannot store; they are left out"
	lossWindows   = "attributes of Windows"
	lossQuota     = "quotas of directories above; set your own"
	lossClassName = "changed goals, and classes that are called as a number; their names get the prefix mfs-"
	lossArchived  = "archive bits of chunks, in the whole cluster; Varve archives files anew, by their age"
)

type surveyor struct {
	Plan
	tree    *metadata.Tree
	losses  map[string]*Loss
	uses    [256]ClassUse
	keys    [10][]manifest.Key // by copies
	unseen  map[metadata.Ino]linked
	chunks  []metadata.ChunkID
	places  uint64
	further uint64 // chunks of files behind their first
	names   uint64 // bytes
}

// linked is an inode of which the walk has not met all names yet.
type linked struct {
	names int
	path  string
}

// Make walks a directory. Its path, and those in the plan, begin at the top of MooseFS.
func Make(t *metadata.Tree, top metadata.Ino, path string) *Plan {
	s := surveyor{tree: t, losses: map[string]*Loss{}, unseen: map[metadata.Ino]linked{}}
	path = strings.TrimSuffix(path, "/")
	s.Clients = t.Hosts(nil)
	s.walk(top, path)
	for _, l := range s.unseen {
		s.lose(lossOutside, l.path)
	}
	for _, glob := range t.Globs() {
		s.lose(lossPattern, glob)
	}
	for _, was := range t.Trash {
		if strings.HasPrefix("/"+was, path+"/") {
			s.lose(lossTrash, "/"+was)
		}
	}
	for i, c := range []byte(path) {
		if _, has := t.Quotas[t.Resolve(path[:i])]; c == '/' && has {
			s.lose(lossQuota, path[:i+1])
		}
	}
	if t.Archived > 0 {
		s.losses[lossArchived] = &Loss{What: lossArchived, Count: t.Archived}
	}
	s.sumClasses()
	s.sumChunks()
	inodes := s.Dirs + s.Files + s.Others
	names, chunks := t.Sizes()
	s.MasterMemory, s.State = masterPerFile*(inodes+s.further), statePerFile*inodes+2*(s.names+8*s.places)
	s.ImporterMemory = 1<<30 + importerPerFile*uint64(names) + 16*uint64(max(0, chunks-names))
	for _, what := range slices.Sorted(maps.Keys(s.losses)) {
		s.Losses = append(s.Losses, *s.losses[what])
	}
	plan := s.Plan // so that the rest can be freed
	return &plan
}

func (s *surveyor) lose(what, example string) {
	l := cmp.Or(s.losses[what], &Loss{What: what})
	at, _ := slices.BinarySearch(l.Examples, example)
	l.Examples = slices.Insert(l.Examples, at, example)
	l.Examples, l.Count, s.losses[what] = l.Examples[:min(len(l.Examples), maxExamples)], l.Count+1, l
}

func (s *surveyor) walk(top metadata.Ino, path string) {
	type dir struct {
		ino  metadata.Ino
		path string
	}
	s.inode(top, func() string { return cmp.Or(path, "/") })
	for stack := []dir{{top, path}}; len(stack) > 0; {
		d := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		for name, ino := range s.tree.Children(d.ino) {
			path := func() string { return d.path + "/" + string(name) }
			s.names += uint64(len(name))
			if s.tree.Attr(ino).Kind == metadata.Dir {
				stack = append(stack, dir{ino, path()})
			}
			if s.isFirstName(ino, path) {
				s.inode(ino, path)
			}
		}
	}
}

func (s *surveyor) isFirstName(ino metadata.Ino, path func() string) bool {
	if s.tree.Links(ino) <= 1 {
		return true
	}
	l, seen := s.unseen[ino]
	if !seen {
		l = linked{s.tree.Links(ino), path()}
	}
	if l.names--; l.names == 0 {
		delete(s.unseen, ino)
	} else {
		s.unseen[ino] = l
	}
	return !seen
}

func (s *surveyor) inode(ino metadata.Ino, path func() string) {
	t, a := s.tree, s.tree.Attr(ino)
	switch {
	case !manifest.Keeps(t, ino):
		s.lose(lossTarget, path())
		return
	case a.Kind == metadata.Dir:
		s.Dirs++
	case a.Kind == metadata.File:
		s.Files++
		s.file(ino, &a)
	default:
		s.Others++
	}
	if a.Kind.HasClass() {
		s.uses[a.Class].Inodes++
	}
	if _, has := t.Quotas[ino]; has {
		s.Quotas++
	}
	if a.WinAttr != 0 {
		s.lose(lossWindows, path())
	}
	_, dropped := manifest.Xattrs(t, ino)
	for _, x := range dropped {
		s.lose(lossXattr, path()+": "+x.Name)
	}
}

func (s *surveyor) file(ino metadata.Ino, a *metadata.Attr) {
	s.Length += a.Size
	s.uses[a.Class].Length += a.Size
	s.chunks = s.tree.AppendChunks(s.chunks[:0], ino)
	s.places += uint64(len(s.chunks))
	copies := s.tree.Classes[a.Class].Copies
	for index, id := range s.chunks {
		if id == 0 {
			continue
		}
		length := manifest.Within(a.Size, uint32(index))
		if key, valid := manifest.KeyOf(id, length); valid {
			s.keys[copies] = append(s.keys[copies], key)
		} else {
			s.Data, s.Disk = s.Data+uint64(length), s.Disk+uint64(copies)*uint64(length)
		}
		s.further += uint64(min(index, 1))
	}
}

func (s *surveyor) sumClasses() {
	for _, id := range slices.Sorted(maps.Keys(s.tree.Classes)) {
		c, use := s.tree.Classes[id], s.uses[id]
		if use.Class, use.Copies = manifest.ClassOf(c), c.Copies; use.Name != c.Name {
			s.lose(lossClassName, c.Name)
		}
		if use.Inodes > 0 || !c.IsGoal {
			s.Classes = append(s.Classes, use)
		}
	}
}

// sumChunks counts a shared chunk with the most copies that one of its files wants.
func (s *surveyor) sumChunks() {
	for copies, keys := range slices.Backward(s.keys[:]) {
		slices.Sort(keys)
		for i, key := range keys {
			counted := func(more []manifest.Key) bool {
				_, found := slices.BinarySearch(more, key)
				return found
			}
			if i > 0 && key == keys[i-1] || slices.ContainsFunc(s.keys[copies+1:], counted) {
				s.Shared += key.Length()
			} else {
				s.Data, s.Disk = s.Data+key.Length(), s.Disk+uint64(copies)*key.Length()
			}
		}
	}
}

package state

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/inode"
)

// setAside gives the name of something in the trash to another one that comes.
func (s *State) setAside(edge uint32) {
	e := s.edges.at(edge)
	n := s.inodes.at(e.child)
	s.moveName(edge, e.parent, s.stampedName(e.parent, string(s.nameOf(e)), n.ctime, n.kind() == inode.Dir))
}

// before is the name that something in the trash had before it was set aside.
func (s *State) before(edge uint32) string {
	name := string(s.nameOf(s.edges.at(edge)))
	from := strings.LastIndex(name, " (")
	if from <= 0 {
		return name
	}
	to := from + strings.IndexByte(name[from:], ')')
	if to < from || !stamped(name[from+2:to]) {
		return name
	}
	return name[:from] + name[to+1:]
}

// stamped tells whether text begins as stamp writes it.
func stamped(text string) bool {
	const like = "0000-00-00 00.00.00"
	if len(text) < len(like) {
		return false
	}
	for i := range like {
		if digit := text[i] >= '0' && text[i] <= '9'; digit != (like[i] == '0') || !digit && text[i] != like[i] {
			return false
		}
	}
	return true
}

// freeName gives a name that is free in a directory: this one, or with a number as in "main (1).c".
func (s *State) freeName(dir uint32, name string, isDir bool) string {
	free := name
	for i := 1; s.lookup(dir, free) != 0; i++ {
		free = inserted(name, fmt.Sprintf(" (%d)", i), isDir)
	}
	return free
}

package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// An inode stores the number of its class where releases without classes stored its goal. Tallies are kept by that
// number, and so are the sums of owners (classSizes). No sum has the copies of a named class in it: real sizes are
// computed when they are asked for. So a class that is in use can change without a walk over its files.

// classTable has the named classes by number. It is replaced, never changed, so that a View can share it. The nil table
// is empty.
type classTable [256]*StorageClass

// get returns the class with a number, or nil.
func (t *classTable) get(number uint8) *StorageClass {
	switch {
	case number < FirstNamedClass:
		return numberedClasses[number]
	case t == nil:
		return nil
	}
	return t[number]
}

// with returns a table that has c, which may be nil, under a number.
func (t *classTable) with(number uint8, c *StorageClass) *classTable {
	next := new(classTable)
	if t != nil {
		*next = *t
	}
	next[number] = c
	return next
}

// copies is the goal of the inodes of a class: the copies in the state keep.
func (t *classTable) copies(number uint8) uint8 {
	if number < FirstNamedClass {
		return number
	}
	if c := t.get(number); c != nil {
		return c.policies[class.Keep].Goal()
	}
	return 0
}

// price is StorageClass.Price by number.
func (t *classTable) price(number uint8) class.Price {
	if number < FirstNamedClass {
		return class.Of(number).Price()
	}
	if c := t.get(number); c != nil {
		return c.Price()
	}
	return class.Price{}
}

// inherited is the class of an inode that is made in a directory of a class. Only files and directories get a named
// one: tools pass over other inodes, which would keep it in use.
func (t *classTable) inherited(number uint8, kind inode.Kind) uint8 {
	if kind == inode.File || kind == inode.Dir {
		return number
	}
	return t.copies(number)
}

// Classes is the storage classes of a State.
type Classes struct{ s *State }

// ClassesOf gives the storage classes of a State.
func ClassesOf(s *State) Classes { return Classes{s} }

// Get returns the class with a number, or nil.
func (c Classes) Get(number uint8) *StorageClass { return c.s.classes.get(number) }

// Named lists the classes that the changelog defines, by number.
func (c Classes) Named() (list []*StorageClass) {
	if c.s.classes == nil {
		return nil
	}
	for _, k := range c.s.classes {
		if k != nil {
			list = append(list, k)
		}
	}
	return list
}

// All lists all classes by number.
func (c Classes) All() []*StorageClass {
	return append(append([]*StorageClass{}, numberedClasses[inode.GoalMin:]...), c.Named()...)
}

// Find returns the class with a name, or nil.
func (c Classes) Find(name string) *StorageClass {
	for _, k := range c.All() {
		if k.Name == name {
			return k
		}
	}
	return nil
}

// Of returns the class of an inode, or nil if there is no such inode.
func (c Classes) Of(ino inode.Ino) *StorageClass {
	if ino.IsSnapDir() {
		ino = SnapsOf(c.s).Origin(ino)
	}
	slot := c.s.readable(ino)
	if slot == 0 {
		return nil
	}
	return c.of(slot)
}

func (c Classes) of(slot uint32) *StorageClass { return c.Get(c.s.inodes.at(slot).goal) }

// Below gives what is below a directory, by the number of its class.
func (c Classes) Below(dir inode.Ino) map[uint8]Counters {
	s, sums := c.s, map[uint8]Counters{}
	slot, isDir := s.dirOf(dir)
	if !isDir {
		return sums
	}
	for t := s.dirs.at(s.inodes.at(slot).ext).tally; t != 0; t = s.tallies.at(t).next {
		rec := s.tallies.at(t)
		var sum Counters
		sum.add(&rec.weight, s.classes, rec.goal)
		sums[rec.goal] = sum
	}
	return sums
}

// ClassUse counts the inodes that have a class.
type ClassUse struct {
	Living  uint64 // the root and all below it
	Trashed uint64
	Open    uint64 // without a name
}

// Use counts the inodes that have a class, but for those of a snapshot that is being made.
func (c Classes) Use(number uint8) (use ClassUse) {
	s := c.s
	tree := func(top uint32) uint64 {
		if top == 0 {
			return 0
		}
		n := c.Below(s.numberOf(top))[number].Inodes
		if s.inodes.at(top).goal == number {
			n++
		}
		return n
	}
	use.Living, use.Trashed = tree(uint32(inode.Root)), tree(s.trashTop())
	for slot := range s.orphans {
		if n := s.inodes.at(slot); n.name == 0 && n.goal == number {
			use.Open++
		}
	}
	return use
}

// Op codes from 110 to 119 are for classes.
const (
	OpSetClass OpCode = iota + 110
	OpRemoveClass
	OpArchive
)

// SetClass defines a named class, or replaces its definition. A name that another class has is Exists.
type SetClass struct{ Def ClassDef }

// Code is OpSetClass.
func (*SetClass) Code() OpCode { return OpSetClass }

// Fields encodes and decodes.
func (o *SetClass) Fields(c *codec.Codec) { o.Def.Fields(c) }

func (o *SetClass) String() string { return fmt.Sprintf("SCSET(%s)", &o.Def) }

func (o *SetClass) apply(s *State, _ *Entry, r *Result) {
	c, err := o.Def.parse()
	if err != nil {
		r.Code = status.Invalid
		return
	}
	if other := ClassesOf(s).Find(c.Name); other != nil && other.Number != c.Number {
		r.Code = status.Exists
		return
	}
	if old := s.classes.get(c.Number); old != nil {
		r.Effects.Rules = !old.placesLike(c)
	}
	s.classes = s.classes.with(c.Number, c)
}

// RemoveClass removes a named class. It is Busy while an inode has the class, or a snapshot is being made, which may
// give it to one.
type RemoveClass struct{ Number uint8 }

// Code is OpRemoveClass.
func (*RemoveClass) Code() OpCode { return OpRemoveClass }

// Fields encodes and decodes.
func (o *RemoveClass) Fields(c *codec.Codec) { c.U8(&o.Number) }

func (o *RemoveClass) String() string { return fmt.Sprintf("SCDEL(%d)", o.Number) }

func (o *RemoveClass) apply(s *State, _ *Entry, r *Result) {
	switch c := s.classes.get(o.Number); {
	case c == nil || !c.Named():
		r.Code = status.NotFound
	case s.copying != nil || s.snaps.classes[o.Number] > 0 || ClassesOf(s).Use(o.Number) != ClassUse{}:
		r.Code = status.Busy
	default:
		s.classes = s.classes.with(o.Number, nil)
	}
}

// sectionClasses has a block for each named class. Like sectionDisks it is in the outline only if there are any.
const sectionClasses = "classes"

func classRecords(s *State) content {
	return blockEach[ClassDef]{
		fields: (*ClassDef).Fields,
		all: func() (list []ClassDef) {
			for _, c := range ClassesOf(s).Named() {
				list = append(list, c.ClassDef)
			}
			return list
		},
		add: func(d ClassDef) error {
			c, err := d.parse()
			if err != nil {
				return err
			}
			if s.classes.get(c.Number) != nil || ClassesOf(s).Find(c.Name) != nil {
				return fmt.Errorf("class %d %q is there twice", c.Number, c.Name)
			}
			s.classes = s.classes.with(c.Number, c)
			return nil
		},
	}
}

package state

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// FirstNamedClass is the lowest number of a class that the changelog defines. Those below it mean so many copies.
const FirstNamedClass = inode.GoalMax + 1

// Clocks is a set of the times of an inode.
type Clocks uint8

// The times. The numbers are on disk.
const (
	ByMtime Clocks = 1 << iota
	ByCtime
	ByAtime

	allClocks = ByMtime | ByCtime | ByAtime
)

// ClassDef is a storage class as the changelog has it.
type ClassDef struct {
	Number    uint8 // what inodes store
	Name      string
	Rules     [class.States]string // label expressions, by class.State; empty: the state is not defined
	Mode      class.Mode           // of the rules that name none
	AdminOnly bool

	ArchiveAfter   uint32 // seconds
	ArchiveBy      Clocks // the latest of them counts
	ArchiveMinSize uint64
	Reversible     bool   // an archived file that is not old enough returns to class.Keep
	TrashMin       uint32 // the least trash time, in seconds, of a file to which class.Trash applies
}

// Fields encodes and decodes.
func (d *ClassDef) Fields(c *codec.Codec) {
	c.U8(&d.Number)
	c.Str(&d.Name, maxName)
	for i := range d.Rules {
		c.Str(&d.Rules[i], maxText)
	}
	c.U8((*uint8)(&d.Mode))
	c.Bool(&d.AdminOnly)
	c.U32(&d.ArchiveAfter)
	c.U8((*uint8)(&d.ArchiveBy))
	c.U64(&d.ArchiveMinSize)
	c.Bool(&d.Reversible)
	c.U32(&d.TrashMin)
}

// String is the definition as the changelog's lines and the dump of an image show it.
func (d *ClassDef) String() string {
	return fmt.Sprintf("%d,%s,%q,%s,%s,%d,0x%x,%d,%d", d.Number, escape(d.Name), d.Rules, d.Mode,
		flags("ar", d.AdminOnly, d.Reversible), d.ArchiveAfter, uint8(d.ArchiveBy), d.ArchiveMinSize, d.TrashMin)
}

// CheckClassName returns why a named class cannot have this name.
func CheckClassName(name string) error {
	switch {
	case name == "" || len(name) > inode.NameMax:
		return fmt.Errorf("the name of a class has 1 to %d bytes", inode.NameMax)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }):
		return fmt.Errorf("the name %q has characters that cannot be printed", name)
	case strings.TrimSpace(name) != name:
		return fmt.Errorf("the name %q begins or ends with a space", name)
	case len(name) == 1 && name >= "1" && name <= "9":
		return fmt.Errorf("the name %s is that of a built-in class", name)
	}
	return nil
}

// StorageClass is a ClassDef with its rules parsed. It is immutable.
type StorageClass struct {
	ClassDef
	policies [class.States]class.Class // zero: the state is not defined
}

// numberedClasses are the classes 1 to 9. They have no Rule.
var numberedClasses = func() (list [FirstNamedClass]*StorageClass) {
	for n := uint8(inode.GoalMin); n <= inode.GoalMax; n++ {
		c := &StorageClass{ClassDef: ClassDef{Number: n, Name: strconv.Itoa(int(n)), ArchiveBy: ByMtime}}
		c.Rules[class.Keep], c.policies[class.Keep] = c.Name, class.Of(n)
		list[n] = c
	}
	return list
}()

// parse checks the definition of a named class. It is part of applying an entry, so it must go on accepting all that it
// has ever accepted: what is a matter of taste, such as CheckClassName, is for the leader.
func (d *ClassDef) parse() (*StorageClass, error) {
	switch {
	case d.Number < FirstNamedClass || d.Name == "":
		return nil, fmt.Errorf("class %d %q is no named class", d.Number, d.Name)
	case d.Rules[class.Keep] == "":
		return nil, fmt.Errorf("class %q has no rule for the state keep", d.Name)
	case d.Mode > class.Loose || d.ArchiveBy == 0 || d.ArchiveBy&^allClocks != 0:
		return nil, fmt.Errorf("class %q has mode %d and clocks 0x%x", d.Name, d.Mode, uint8(d.ArchiveBy))
	}
	c := &StorageClass{ClassDef: *d}
	for state, text := range d.Rules {
		if text == "" {
			continue
		}
		rule, err := class.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("class %q: %w", d.Name, err)
		}
		c.policies[state] = class.Under(rule.OrMode(d.Mode))
	}
	return c, nil
}

// Named reports whether the class is one that the changelog defines.
func (c *StorageClass) Named() bool { return c.Number >= FirstNamedClass }

// Defines reports whether the class has a rule of its own for a state.
func (c *StorageClass) Defines(state class.State) bool { return c.Rules[state] != "" }

// Policy returns what applies in a state: its own rule, or else that of class.Keep.
func (c *StorageClass) Policy(state class.State) class.Class {
	if !c.Defines(state) {
		state = class.Keep
	}
	return c.policies[state]
}

// Price is that by which real sizes count: that of the state keep or archive, whichever is dearer. It is the same for
// all files of the class, so that no quota can be passed when they are archived or written again.
func (c *StorageClass) Price() class.Price {
	return c.Policy(class.Keep).Price().Dearer(c.Policy(class.Archive).Price())
}

// Charged is the most that one byte adds to a real size: the copies of the state keep or archive, whichever has more.
func (c *StorageClass) Charged() uint8 {
	return max(c.Policy(class.Keep).Goal(), c.Policy(class.Archive).Goal())
}

// varies reports whether files of the class can differ in their state.
func (c *StorageClass) varies() bool { return c.Defines(class.Archive) || c.Defines(class.Trash) }

// placesLike reports whether every chunk has the same policy under both classes.
func (c *StorageClass) placesLike(other *StorageClass) bool {
	return c.Rules == other.Rules && c.Mode == other.Mode && c.TrashMin == other.TrashMin
}

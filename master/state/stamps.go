package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
)

// DiskStamp says how far a disk has durably come. One that shows a lower stamp later was set back.
type DiskStamp struct {
	Disk  uint64 // the identity in its store
	Stamp uint32
}

// Fields encodes and decodes.
func (d *DiskStamp) Fields(c *codec.Codec) {
	c.U64(&d.Disk)
	c.U32(&d.Stamp)
}

// OpStampDisks is the code of StampDisks.
const OpStampDisks OpCode = 101

// StampDisks raises the stamps of disks. They outlast the records of forgotten chunkservers, which may come back.
type StampDisks struct{ Stamps []DiskStamp }

// Code is OpStampDisks.
func (*StampDisks) Code() OpCode { return OpStampDisks }

// Fields encodes and decodes.
func (o *StampDisks) Fields(c *codec.Codec) {
	codec.List(c, &o.Stamps, maxItems, 12, func(c *codec.Codec, d *DiskStamp) { d.Fields(c) })
}

func (o *StampDisks) String() string {
	list := make([]string, len(o.Stamps))
	for i, d := range o.Stamps {
		list[i] = fmt.Sprintf("%016x:%d", d.Disk, d.Stamp)
	}
	return "STAMPS(" + strings.Join(list, ",") + ")"
}

func (o *StampDisks) apply(s *State, _ *Entry, _ *Result) {
	for _, d := range o.Stamps {
		s.stamps.raise(d)
	}
}

// stampTable has the stamps above 0, by disk.
type stampTable map[uint64]uint32

func (t *stampTable) raise(d DiskStamp) (higher bool) {
	if d.Stamp <= (*t)[d.Disk] {
		return false
	}
	if *t == nil {
		*t = stampTable{}
	}
	(*t)[d.Disk] = d.Stamp
	return true
}

// StampOf returns the highest stamp that a disk has had.
func StampOf(s *State, disk uint64) uint32 { return s.stamps[disk] }

// sectionStamps has a block for each disk with a stamp. The outline counts them as it does those of sectionDisks.
const sectionStamps = "stamps"

func (t *stampTable) records() content {
	return blockEach[DiskStamp]{
		fields: (*DiskStamp).Fields,
		clone:  func() { *t = maps.Clone(*t) },
		all: func() (list []DiskStamp) {
			for _, disk := range slices.Sorted(maps.Keys(*t)) {
				list = append(list, DiskStamp{disk, (*t)[disk]})
			}
			return list
		},
		add: func(d DiskStamp) error {
			if (*t)[d.Disk] != 0 || !t.raise(d) {
				return fmt.Errorf("disk %016x has two stamps, or none", d.Disk)
			}
			return nil
		},
	}
}

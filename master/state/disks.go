package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// DiskState is what the changelog says of a disk. The numbers are on disk: append only.
type DiskState uint8

// The states of a disk.
const (
	DiskActive    DiskState = iota // it may have any chunk, and the last writes of any open lease
	DiskAbsent                     // it has failed or is missing; it may have any chunk, but no open lease depends on it
	DiskForgotten                  // the operator has given it up
)

func (s DiskState) String() string {
	if names := [...]string{"active", "absent", "forgotten"}; int(s) < len(names) {
		return names[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// Disk is a disk that a chunkserver has reported. Its record stays until the chunkserver is forgotten.
type Disk struct {
	Server chunk.Server
	ID     uint64 // the identity in its store
	Path   string // where the chunkserver reported it last
	State  DiskState
}

// Fields encodes and decodes.
func (d *Disk) Fields(c *codec.Codec) {
	codec.Uint(c, &d.Server)
	c.U64(&d.ID)
	c.Str(&d.Path, maxText)
	c.U8((*uint8)(&d.State))
}

func compareDisks(a, b Disk) int {
	return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID))
}

// OpSetDisk is the code of SetDisk.
const OpSetDisk OpCode = 100

// SetDisk adds the record of a disk, or replaces it. A disk of an unknown chunkserver is NotFound.
type SetDisk struct{ Disk Disk }

// Code is OpSetDisk.
func (*SetDisk) Code() OpCode { return OpSetDisk }

// Fields encodes and decodes.
func (o *SetDisk) Fields(c *codec.Codec) { o.Disk.Fields(c) }

func (o *SetDisk) String() string {
	d := &o.Disk
	return fmt.Sprintf("DISK(%s,%016x,%s,%s)", d.Server, d.ID, escape(d.Path), d.State)
}

func (o *SetDisk) apply(s *State, _ *Entry, r *Result) {
	if _, known := s.serverAt(o.Disk.Server); !known {
		r.Code = status.NotFound
		return
	}
	if i, ok := slices.BinarySearchFunc(s.disks, o.Disk, compareDisks); ok {
		s.disks[i] = o.Disk
	} else {
		s.disks = slices.Insert(s.disks, i, o.Disk)
	}
	if o.Disk.State == DiskForgotten {
		s.drains.forgetDisk(&o.Disk)
	}
}

// Disks lists the disks by chunkserver and identity.
func (s *State) Disks() []Disk { return slices.Clone(s.disks) }

// HasDisks reports whether any disk is recorded.
func (s *State) HasDisks() bool { return len(s.disks) > 0 }

// sectionDisks has a block for each disk. The outline counts them among its tables, and only if there are any:
// a version that does not know the section then refuses the image by name.
const sectionDisks = "disks"

package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// Drain is a disk or a chunkserver that is to be emptied, or has been. Its record stays until the drain is cancelled,
// or what it is about is forgotten.
type Drain struct {
	Server chunk.Server
	Disk   uint64 // its identity; 0: the whole chunkserver
	By     string // who has begun it
	Marked bool   // the chunkserver's settings ask for it
	Bytes  uint64 // that it held at the beginning
	Since  int64  // nanoseconds since 1970
	Ended  int64  // since when no chunk needs it; 0: some may
}

// Fields encodes and decodes.
func (d *Drain) Fields(c *codec.Codec) {
	codec.Uint(c, &d.Server)
	c.U64(&d.Disk)
	c.Str(&d.By, maxText)
	c.Bool(&d.Marked)
	c.U64(&d.Bytes)
	c.I64(&d.Since)
	c.I64(&d.Ended)
}

func compareDrains(a, b Drain) int {
	return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.Disk, b.Disk))
}

// OpSetDrain is the code of SetDrain.
const OpSetDrain OpCode = 160

// SetDrain adds the record of a drain, replaces it, or with Cancel removes it. That of an unknown chunkserver is
// NotFound, and so is the cancellation of a drain that has no record.
type SetDrain struct {
	Drain  Drain
	Cancel bool
}

// Code is OpSetDrain.
func (*SetDrain) Code() OpCode { return OpSetDrain }

// Fields encodes and decodes.
func (o *SetDrain) Fields(c *codec.Codec) {
	o.Drain.Fields(c)
	c.Bool(&o.Cancel)
}

func (o *SetDrain) String() string {
	d := &o.Drain
	return fmt.Sprintf("DRAIN(%s,%016x,%s,%s,%d,%d,%d)", d.Server, d.Disk, flags("mc", d.Marked, o.Cancel),
		escape(d.By), d.Bytes, d.Since, d.Ended)
}

func (o *SetDrain) apply(s *State, _ *Entry, r *Result) {
	_, known := s.serverAt(o.Drain.Server)
	switch i, found := slices.BinarySearchFunc(s.drains, o.Drain, compareDrains); {
	case !known, o.Cancel && !found:
		r.Code = status.NotFound
	case o.Cancel:
		s.drains = slices.Delete(s.drains, i, i+1)
	case found:
		s.drains[i] = o.Drain
	default:
		s.drains = slices.Insert(s.drains, i, o.Drain)
	}
}

// Drains lists the drains of a state by chunkserver and disk.
func Drains(s *State) []Drain { return slices.Clone(s.drains) }

// drainList has the drains by chunkserver and disk.
type drainList []Drain

func (l *drainList) forgetServer(id chunk.Server) {
	*l = slices.DeleteFunc(*l, func(d Drain) bool { return d.Server == id })
}

func (l *drainList) forgetDisk(k *Disk) {
	*l = slices.DeleteFunc(*l, func(d Drain) bool { return d.Server == k.Server && d.Disk == k.ID && k.ID != 0 })
}

// sectionDrains has a block for each drain. The outline counts them as it does the disks.
const sectionDrains = "drains"

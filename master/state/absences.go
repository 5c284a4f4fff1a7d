package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// OpServerAbsent needs the feature Release6.
const OpServerAbsent OpCode = 411

const sectionAbsences = "servers.absent"

// MaxAbsentLeases bounds ServerAbsent.Leases.
const MaxAbsentLeases = 1024

// ServerAbsent records that a chunkserver is not connected, and that it is in the set of no lease but those listed.
// ServerSeen, ServerForget and Leap remove the record. An unknown chunkserver is NotFound.
type ServerAbsent struct {
	ID     chunk.Server
	Since  int64      // nanoseconds since 1970; it may have left earlier
	Leases []chunk.ID // never changed in place
}

// Code is OpServerAbsent.
func (*ServerAbsent) Code() OpCode { return OpServerAbsent }

// Fields encodes and decodes.
func (o *ServerAbsent) Fields(c *codec.Codec) {
	codec.Uint(c, &o.ID)
	c.I64(&o.Since)
	codec.List(c, &o.Leases, MaxAbsentLeases, 8, codec.Uint[chunk.ID])
}

func (o *ServerAbsent) String() string {
	return fmt.Sprintf("SERVERABSENT(%s,%d,%v)", o.ID, o.Since, o.Leases)
}

func (o *ServerAbsent) apply(s *State, _ *Entry, r *Result) {
	if _, known := s.serverAt(o.ID); !known {
		r.Code = status.NotFound
		return
	}
	s.absences.drop(o.ID)
	i, _ := s.absences.find(o.ID)
	s.absences = slices.Insert(s.absences, i, ServerAbsent{o.ID, o.Since, slices.Clone(o.Leases)})
}

// AbsenceOf returns the record of a chunkserver, if it has one.
func AbsenceOf(s *State, id chunk.Server) (ServerAbsent, bool) {
	if i, ok := s.absences.find(id); ok {
		return s.absences[i], true
	}
	return ServerAbsent{}, false
}

// absenceList is ordered by chunkserver.
type absenceList []ServerAbsent

func (l *absenceList) find(id chunk.Server) (int, bool) {
	return slices.BinarySearchFunc(*l, id, func(a ServerAbsent, id chunk.Server) int { return cmp.Compare(a.ID, id) })
}

func (l *absenceList) drop(id chunk.Server) {
	if i, ok := l.find(id); ok {
		*l = slices.Delete(*l, i, i+1)
	}
}

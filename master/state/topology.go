package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// TopologyKind says what a TopologyRecord has. The numbers are on disk: append only.
type TopologyKind uint8

// The kinds of records.
const (
	TopologyMap     TopologyKind = iota // from addresses to racks; it is of no chunkserver
	HostSetting                         // chunkd.host, as the chunkserver has reported it last
	MachineName                         // what its machine calls itself, likewise
	RackSetting                         // chunkd.rack, likewise
	RackByCommand                       // of the chunkserver's host
	LabelsByCommand                     // of the chunkserver, or of one of its disks
)

func (k TopologyKind) String() string {
	if names := [...]string{"map", "chunkd.host", "machine", "chunkd.rack", "rack", "labels"}; int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// TopologyKey names a record.
type TopologyKey struct {
	Server chunk.Server // 0: the cluster
	Disk   uint64       // 0: the whole chunkserver
	Kind   TopologyKind
}

// TopologyRecord is one thing that is known of where chunkservers are, or how they are labelled. The state does not
// look into the text.
type TopologyRecord struct {
	TopologyKey
	Text string
}

const (
	maxTopologyText = 1 << 20
	topologyMinSize = 8 + 8 + 1 + 4
)

// Fields encodes and decodes.
func (r *TopologyRecord) Fields(c *codec.Codec) {
	codec.Uint(c, &r.Server)
	c.U64(&r.Disk)
	c.U8((*uint8)(&r.Kind))
	c.Str(&r.Text, maxTopologyText)
}

func (r TopologyRecord) compare(k TopologyKey) int {
	return cmp.Or(cmp.Compare(r.Server, k.Server), cmp.Compare(r.Disk, k.Disk), cmp.Compare(r.Kind, k.Kind))
}

// Topology is all records, in the order of their keys. It is immutable: a change makes another.
type Topology struct{ records []TopologyRecord }

// TopologyOf returns the records of a state.
func TopologyOf(s *State) Topology { return s.topology }

// Text is that of a record; "": there is none.
func (t Topology) Text(k TopologyKey) string {
	if i, ok := slices.BinarySearchFunc(t.records, k, TopologyRecord.compare); ok {
		return t.records[i].Text
	}
	return ""
}

// Len counts the records.
func (t Topology) Len() int { return len(t.records) }

// Records lists the records.
func (t Topology) Records() []TopologyRecord { return slices.Clone(t.records) }

// without leaves out the records of a chunkserver.
func (t Topology) without(id chunk.Server) Topology {
	return Topology{slices.DeleteFunc(t.Records(), func(r TopologyRecord) bool { return r.Server == id })}
}

// OpSetTopology is the code of SetTopology.
const OpSetTopology OpCode = 120

// SetTopology adds or replaces records, and removes those that it has without a text. If one is of an unknown
// chunkserver, it is NotFound.
type SetTopology struct{ Records []TopologyRecord }

// Code is OpSetTopology.
func (*SetTopology) Code() OpCode { return OpSetTopology }

// Fields encodes and decodes.
func (o *SetTopology) Fields(c *codec.Codec) {
	codec.List(c, &o.Records, maxItems, topologyMinSize, func(c *codec.Codec, r *TopologyRecord) { r.Fields(c) })
}

func (o *SetTopology) String() string {
	list := make([]string, len(o.Records))
	for i, r := range o.Records {
		list[i] = fmt.Sprintf("%s,%016x,%s,%s", r.Server, r.Disk, r.Kind, escape(r.Text))
	}
	return "TOPOLOGY(" + strings.Join(list, ",") + ")"
}

func (o *SetTopology) apply(s *State, _ *Entry, res *Result) {
	records := s.topology.Records()
	for _, r := range o.Records {
		if _, known := s.serverAt(r.Server); !known && r.Server != 0 {
			res.Code = status.NotFound
			return
		}
		switch i, found := slices.BinarySearchFunc(records, r.TopologyKey, TopologyRecord.compare); {
		case found && r.Text == "":
			records = slices.Delete(records, i, i+1)
		case found:
			records[i] = r
		case r.Text != "":
			records = slices.Insert(records, i, r)
		}
	}
	s.topology = Topology{records}
}

// sectionTopology has a block for each record. The outline counts them as it does those of sectionDisks.
const sectionTopology = "topology"

func (r TopologyRecord) precedes(next TopologyRecord) bool { return r.compare(next.TopologyKey) < 0 }

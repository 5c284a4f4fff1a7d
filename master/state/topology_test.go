package state

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// TestTopology: records are added, replaced, removed, and go with their server. Images have them, and are as they were
// without.
func TestTopology(t *testing.T) {
	s := New(0)
	must(t, s, 0, &ServerSeen{ID: 1})
	must(t, s, 0, &ServerSeen{ID: 2})
	theMap := TopologyRecord{TopologyKey{Kind: TopologyMap}, "* r1\n"}
	rack := TopologyRecord{TopologyKey{1, 0, RackByCommand}, "r2"}
	labels := TopologyRecord{TopologyKey{1, 7, LabelsByCommand}, "fast"}
	name := TopologyRecord{TopologyKey{2, 0, MachineName}, "store2"}
	stranger := &SetTopology{[]TopologyRecord{theMap, {TopologyKey{Server: 3}, "x"}}}
	if r := s.Apply(&Entry{Op: stranger}); r.Code != status.NotFound {
		t.Errorf("of an unknown server: %v", r.Code)
	}
	if names, _ := sections(t, s); slices.Contains(names, sectionTopology) {
		t.Errorf("without records an image has %v", names)
	}
	must(t, s, 0, &SetTopology{[]TopologyRecord{name, {rack.TopologyKey, "old"}, labels, theMap}})
	must(t, s, 0, &SetTopology{[]TopologyRecord{rack, {TopologyKey{2, 0, RackSetting}, ""}}})
	want := []TopologyRecord{theMap, rack, labels, name}
	_, again := sections(t, s)
	if got := TopologyOf(again); !slices.Equal(got.Records(), want) || got.Text(labels.TopologyKey) != "fast" {
		t.Errorf("from an image: %v", got)
	}
	v := s.Freeze()
	defer v.Release()
	must(t, s, 0, &SetTopology{[]TopologyRecord{{TopologyKey: name.TopologyKey}}})
	must(t, s, 0, &ServerForget{ID: 1})
	if got := TopologyOf(s).Records(); !slices.Equal(got, want[:1]) || !slices.Equal(v.s.topology.records, want) {
		t.Errorf("at the end: %v, in a view from before %v", got, v.s.topology)
	}
}

// TestTopologyFormat holds the bytes of the op, of which those of a record are a block of the image, and its line.
func TestTopologyFormat(t *testing.T) {
	op := &SetTopology{[]TopologyRecord{{TopologyKey{1, 0xab, LabelsByCommand}, "A"}}}
	const want = "01000000" + "0100000000000000" + "ab00000000000000" + "05" + "0100000041"
	if got := hex.EncodeToString(codec.Append(nil, op)); op.Code() != 120 || got != want {
		t.Errorf("code %d, bytes %s", op.Code(), got)
	}
	if got := op.String(); got != "TOPOLOGY(0000000000000001,00000000000000ab,labels,A)" {
		t.Error(got)
	}
}

package state

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/codec"
)

// TestEvents: events are numbered, images have them and are as they were without, and a view keeps its own.
func TestEvents(t *testing.T) {
	s := New(0)
	must(t, s, 0, &LogEvents{})
	if names, _ := sections(t, s); slices.Contains(names, sectionEvents) {
		t.Errorf("without events an image has %v", names)
	}
	want := EventLog{
		{1, 5, "server-lost", "a:1", "07", "why", "", "store7", 3}, {2, 4, "drain-begun", "b:1", "", "", "anna", "", 0},
	}
	must(t, s, 0, &LogEvents{want[:1]})
	v := s.Freeze()
	defer v.Release()
	must(t, s, 0, &LogEvents{[]Event{{Time: 4, Kind: "drain-begun", Subject: "b:1", By: "anna"}}})
	if _, again := sections(t, s); !slices.Equal(Events(s), want) || !slices.Equal(Events(again), want) {
		t.Errorf("%v, from an image %v", Events(s), Events(again))
	}
	if !slices.Equal(Events(v.s), want[:1]) {
		t.Errorf("in a view from before: %v", Events(v.s))
	}
}

// TestEventFlood: the log stays within its bounds, and a flood displaces only the oldest of its own kind.
func TestEventFlood(t *testing.T) {
	rare := []Event{
		{Kind: "disk-failed", Subject: "a:1:/d"}, {Kind: "server-forgotten", Subject: "a:1", By: "anna"},
		{Kind: "master-failover", Subject: "node1"},
	}
	for name, c := range map[string]struct {
		subjects int
		text     string
		kept     int
	}{
		"one server":   {1, "", eventsPerSubject},
		"many servers": {1000, "", eventLogBytes/minEventBytes - len(rare)},
		"long texts":   {1000, strings.Repeat("x", 497), eventLogBytes/512 - 2},
	} {
		s := New(0)
		must(t, s, 0, &LogEvents{rare})
		const flood = 6000
		for first := 0; first < flood; first += 200 {
			op := &LogEvents{}
			for i := first; i < first+200; i++ {
				subject := fmt.Sprintf("%04d", i%c.subjects)
				op.Events = append(op.Events, Event{Kind: "server-lost", Subject: subject, Text: c.text})
			}
			must(t, s, 0, op)
		}
		log := Events(s)
		if n := len(log) - len(rare); n != c.kept || log[len(rare)-1].Seq != uint64(len(rare)) {
			t.Fatalf("%s: %d of the flood are kept, not %d, behind %v", name, n, c.kept, log[:len(rare)])
		}
		if oldest := log[len(rare)].Seq; log.Last() != uint64(flood+len(rare)) || oldest != log.Last()+1-uint64(c.kept) {
			t.Errorf("%s: events %d to %d are kept", name, oldest, log.Last())
		}
	}
}

// TestEventFormat holds the bytes of the op and of a block of the image, and the op's line.
func TestEventFormat(t *testing.T) {
	e := Event{9, 2e9, "k", "s", "i", "t,", "b", "h", 3}
	const content = "0094357700000000" + "010000006b" + "0100000073" + "0100000069" + "02000000742c" + "0100000062" +
		"0100000068" + "03000000"
	op := &LogEvents{[]Event{e}}
	if got := hex.EncodeToString(codec.Append(nil, op)); op.Code() != 150 || got != "01000000"+content {
		t.Errorf("code %d, bytes %s", op.Code(), got)
	}
	if got := hex.EncodeToString(codec.Append(nil, &e)); got != "0900000000000000"+content {
		t.Errorf("block %s", got)
	}
	if got := op.String(); got != "EVENTS([2,k,s,i,t%2C,b,h,3])" {
		t.Error(got)
	}
}

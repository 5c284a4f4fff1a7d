package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
)

// The bounds of the log of events. They decide what an entry of the changelog does, so they are part of its format.
const (
	// MaxEventText bounds each string of an event.
	MaxEventText = 512
	// MaxEventsAtOnce bounds the events of one LogEvents.
	MaxEventsAtOnce = 256

	eventLogBytes    = 1 << 20
	minEventBytes    = 256 // that an event counts as: the log has 4,096 at most
	eventsPerSubject = 100 // in one group
)

// Event is an entry of the log of events; wire.Event describes its fields.
type Event struct {
	Seq                               uint64
	Time                              int64
	Kind, Subject, ID, Text, By, Host string
	Omitted                           uint32
}

// Fields encodes and decodes.
func (e *Event) Fields(c *codec.Codec) {
	c.U64(&e.Seq)
	e.content(c)
}

// content encodes and decodes all but Seq.
func (e *Event) content(c *codec.Codec) {
	c.I64(&e.Time)
	for _, s := range []*string{&e.Kind, &e.Subject, &e.ID, &e.Text, &e.By, &e.Host} {
		c.Str(s, MaxEventText)
	}
	c.U32(&e.Omitted)
}

// emptyEventBytes is the length of the content of an event without strings.
const emptyEventBytes = 8 + 6*4 + 4

// size is what the event counts towards eventLogBytes.
func (e *Event) size() int {
	return max(minEventBytes, len(e.Kind)+len(e.Subject)+len(e.ID)+len(e.Text)+len(e.By)+len(e.Host))
}

// eventGroup names the events that displace each other: those of one topic that operators have ordered, or the others.
type eventGroup struct {
	topic   string
	ordered bool
}

func (e *Event) group() eventGroup {
	topic, _, _ := strings.Cut(e.Kind, "-")
	return eventGroup{topic, e.By != ""}
}

// OpLogEvents is the code of LogEvents.
const OpLogEvents OpCode = 150

// LogEvents appends events to the log, which numbers them and drops what exceeds its bounds.
type LogEvents struct{ Events []Event }

// Code is OpLogEvents.
func (*LogEvents) Code() OpCode { return OpLogEvents }

// Fields encodes and decodes.
func (o *LogEvents) Fields(c *codec.Codec) {
	codec.List(c, &o.Events, MaxEventsAtOnce, emptyEventBytes, func(c *codec.Codec, e *Event) { e.content(c) })
}

func (o *LogEvents) String() string {
	list := make([]string, len(o.Events))
	for i, e := range o.Events {
		list[i] = fmt.Sprintf("[%d,%s,%s,%s,%s,%s,%s,%d]", e.Time/1e9,
			escape(e.Kind), escape(e.Subject), escape(e.ID), escape(e.Text), escape(e.By), escape(e.Host), e.Omitted)
	}
	return "EVENTS(" + strings.Join(list, ",") + ")"
}

func (o *LogEvents) apply(s *State, _ *Entry, _ *Result) {
	list := slices.Concat(s.events, o.Events)
	for i, last := len(s.events), s.events.Last(); i < len(list); i++ {
		last++
		list[i].Seq = last
	}
	s.events = list.trimmed()
}

// EventLog has events in the order of their numbers. A State replaces its log and never changes it, so any goroutine
// may read one, and none may write to it.
type EventLog []Event

// Events returns the log of events of s.
func Events(s *State) EventLog { return s.events }

// Last is the number of the newest event, or 0.
func (l EventLog) Last() uint64 {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].Seq
}

// trimmed drops in place what exceeds the bounds: the oldest events of a subject that has too many, and then those of
// whichever group is the largest. So a flood displaces its own kind, and the newest event always stays.
func (l EventLog) trimmed() EventLog {
	type subject struct {
		eventGroup
		name string
	}
	type share struct {
		places []int // newest first
		bytes  int
	}
	var shares []*share // in an order that is the same on all masters
	counts, groups, total := map[subject]int{}, map[eventGroup]*share{}, 0
	for i := len(l) - 1; i >= 0; i-- {
		e := &l[i]
		g := e.group()
		if counts[subject{g, e.Subject}]++; counts[subject{g, e.Subject}] > eventsPerSubject {
			e.Seq = 0
			continue
		}
		if total += e.size(); i == len(l)-1 {
			continue
		}
		if groups[g] == nil {
			groups[g] = &share{}
			shares = append(shares, groups[g])
		}
		groups[g].places = append(groups[g].places, i)
		groups[g].bytes += e.size()
	}
	for total > eventLogBytes {
		g := slices.MaxFunc(shares, func(a, b *share) int { return a.bytes - b.bytes })
		oldest := &l[g.places[len(g.places)-1]]
		g.places, g.bytes, total = g.places[:len(g.places)-1], g.bytes-oldest.size(), total-oldest.size()
		oldest.Seq = 0
	}
	return slices.DeleteFunc(l, func(e Event) bool { return e.Seq == 0 })
}

// sectionEvents has a block for each event. The outline counts them as it does those of sectionDisks.
const sectionEvents = "events"

// Package events writes the log of events, and selects from it. The log itself is part of the state, so every master
// has it; this package decides what gets there, and when.
//
// The loop of the leading master owns a Recorder for one term, and the parts of the master reach it through
// pipeline.Host.Record. All methods run on the loop's goroutine.
package events

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	// gather is the least time between two entries of the changelog with events that no operator has ordered.
	gather = time.Second
	// maxQueue bounds the events that wait for the changelog. Beyond it the oldest are dropped.
	maxQueue = 4096
)

// Host is the master's loop; pipeline.Host describes the methods.
type Host interface {
	Now() time.Time
	Log(op state.Op, done func(state.Result, error))
	MastersHave(f wire.Features) bool

	// HostName is the name of the host of the chunkserver at an address; "": there is none.
	HostName(addr string) string
}

// Recorder takes events, leaves out those that say nothing new or come too often, and logs the others.
type Recorder struct {
	host    Host
	st      *state.State
	outages outages
	limiter limiter
	hosts   map[string]string // of earlier events, by address
	queue   []state.Event
	flushed time.Time
}

// New makes the Recorder of a master that has applied all entries of earlier leaders.
func New(host Host, st *state.State) *Recorder {
	r := &Recorder{host: host, st: st, outages: outages{}, limiter: limiter{}, hosts: map[string]string{}}
	for _, e := range state.Events(st) {
		r.outages.follow(&e)
		r.noteHost(&e)
	}
	return r
}

// Record notes that something has happened now; e.Seq, e.Time, e.Host and e.Omitted are not read. A part may report
// that a chunkserver or a disk is away, or back, whenever it sees that: only changes are logged.
func (r *Recorder) Record(e wire.Event) {
	now := r.host.Now()
	event := state.Event{
		Time: now.UnixNano(), Kind: string(e.Kind),
		Subject: cut(e.Subject), ID: cut(e.ID), Text: cut(e.Text), By: cut(e.By),
	}
	if !r.outages.follow(&event) {
		return
	}
	event.Host = cut(r.hostOf(&event))
	r.noteHost(&event)
	if e.By == "" {
		r.enqueue(r.limiter.admit(now, event)...)
		return
	}
	r.enqueue(append(r.limiter.release(&event), event)...)
	r.flush()
}

// hostOf names the host of the chunkserver or disk that an event is about. The master does not know it of one that was
// just forgotten, nor while it takes over.
func (r *Recorder) hostOf(e *state.Event) string {
	addr, _ := splitSubject(e)
	return cmp.Or(r.host.HostName(addr), r.hosts[addr])
}

func (r *Recorder) noteHost(e *state.Event) {
	if addr, _ := splitSubject(e); e.Host != "" {
		r.hosts[addr] = e.Host
	}
}

// splitSubject divides ADDRESS:/DIR, the subject of a disk. The directory is without its first slash.
func splitSubject(e *state.Event) (addr, dir string) {
	addr, dir, _ = strings.Cut(e.Subject, ":/")
	return addr, dir
}

// Tick logs what has gathered. The leader calls it ten times a second.
func (r *Recorder) Tick() {
	if now := r.host.Now(); now.Sub(r.flushed) >= gather {
		r.enqueue(r.limiter.due(now)...)
		r.flush()
	}
}

// Waiting counts the events that are not logged because a master of an earlier version could not follow.
func (r *Recorder) Waiting() int {
	if r.loggable() {
		return 0
	}
	return len(r.queue)
}

func (r *Recorder) loggable() bool {
	return len(state.Events(r.st)) > 0 || r.host.MastersHave(wire.Events)
}

func (r *Recorder) enqueue(list ...state.Event) {
	r.queue = append(r.queue, list...)
	r.queue = r.queue[max(0, len(r.queue)-maxQueue):]
}

// flush logs the queue. An entry that fails is not repeated: this master leads no longer, and the next one sees for
// itself what is away.
func (r *Recorder) flush() {
	r.flushed = r.host.Now()
	if len(r.queue) == 0 || !r.loggable() {
		return
	}
	queue := r.queue
	r.queue = nil
	for part := range slices.Chunk(queue, state.MaxEventsAtOnce) {
		r.host.Log(&state.LogEvents{Events: part}, nil)
	}
}

// cut shortens a text to what an event can hold, and splits no character.
func cut(text string) string {
	const mark = "..."
	if len(text) <= state.MaxEventText {
		return text
	}
	n := state.MaxEventText - len(mark)
	for least := n - utf8.UTFMax; n > least && !utf8.RuneStart(text[n]); {
		n--
	}
	return text[:n] + mark
}

// key stands for the events of one topic about one thing.
type key struct{ topic, about string }

func keyOf(e *state.Event) key { return key{wire.EventKind(e.Kind).Topic(), cmp.Or(e.ID, e.Subject)} }

// Package glimpse queues the master's questions to writers: what size and times has a file on which the mount holds W?
// So a stat or a listing ends no lease and forces no sync.
//
// A mount has one wire.Glimpse at a time. The questions that come meanwhile share the next one, never one that has left:
// its answer may be older than a write that had returned before they were asked. A sync may take long, so
// for that each file has a queue of its own.
//
// The loop of package master owns a Table and is its only caller. The package is pure.
package glimpse

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// maxFiles bounds one wire.Glimpse.
const maxFiles = 4096

// Answer takes what a mount has said of a file; nil: nothing.
type Answer func(*wire.Glimpsed)

// Reach is what became of a wire.Glimpse that was to be sent.
type Reach uint8

const (
	Sent  Reach = iota // Answered or Lost follows
	Later              // the mount has no connection, but may come back
	Never              // it cannot be asked: its questions end without an answer
)

// Table has the questions of all mounts.
type Table struct {
	queues map[key]*queue
	due    []*queue // with questions that can leave
}

// key names a queue.
type key struct {
	session uint64
	synced  inode.Ino // 0: it has the questions without wire.Glimpse.Sync
}

func keyOf(session uint64, ino inode.Ino, sync bool) key {
	if !sync {
		ino = 0
	}
	return key{session, ino}
}

// queue has questions to one session. It is in the Table while it has any.
type queue struct {
	key
	sent, next batch
}

// batch is the files of one wire.Glimpse, in the order of the first question about each.
type batch struct {
	inos    []inode.Ino
	answers map[inode.Ino][]Answer
}

func (b *batch) add(ino inode.Ino, answers ...Answer) {
	if b.answers == nil {
		b.answers = map[inode.Ino][]Answer{}
	}
	if b.answers[ino] == nil {
		b.inos = append(b.inos, ino)
	}
	b.answers[ino] = append(b.answers[ino], answers...)
}

// take removes the first n files.
func (b *batch) take(n int) (taken batch) {
	if n >= len(b.inos) {
		taken, *b = *b, batch{}
		return taken
	}
	for _, ino := range b.inos[:n] {
		taken.add(ino, b.answers[ino]...)
		delete(b.answers, ino)
	}
	b.inos = b.inos[n:]
	return taken
}

// end answers all questions. Files that were not asked about are ignored.
func (b batch) end(files []wire.Glimpsed) {
	shown := make(map[inode.Ino]*wire.Glimpsed, len(files))
	for i := range files {
		shown[files[i].Ino] = &files[i]
	}
	for _, ino := range b.inos {
		for _, answer := range b.answers[ino] {
			answer(shown[ino])
		}
	}
}

// New makes an empty table.
func New() *Table { return &Table{queues: map[key]*queue{}} }

// Ask asks a session about a file, with the next Send that finds it without another question in flight.
func (t *Table) Ask(session uint64, ino inode.Ino, sync bool, answer Answer) {
	k := keyOf(session, ino, sync)
	q := t.queues[k]
	if q == nil {
		q = &queue{key: k}
		t.queues[k], t.due = q, append(t.due, q)
	}
	q.next.add(ino, answer)
}

// Send hands out what can leave.
func (t *Table) Send(send func(session uint64, m *wire.Glimpse) Reach) {
	due := t.due
	t.due = nil
	for _, q := range due {
		n := min(len(q.next.inos), maxFiles)
		switch send(q.session, &wire.Glimpse{Inos: slices.Clip(q.next.inos[:n]), Sync: q.synced != 0}) {
		case Sent:
			q.sent = q.next.take(n)
		case Later:
			t.due = append(t.due, q)
		case Never:
			delete(t.queues, q.key)
			q.next.end(nil)
		}
	}
}

// Answered takes the reply to what was sent to a session.
func (t *Table) Answered(session uint64, m *wire.Glimpse, files []wire.Glimpsed) {
	q := t.queues[keyOf(session, m.Inos[0], m.Sync)]
	sent := q.sent.take(maxFiles)
	if len(q.next.inos) == 0 {
		delete(t.queues, q.key)
	} else {
		t.due = append(t.due, q)
	}
	sent.end(files)
}

// Lost has the questions leave again whose connection has ended.
func (t *Table) Lost(session uint64, m *wire.Glimpse) {
	q := t.queues[keyOf(session, m.Inos[0], m.Sync)]
	sent := q.sent.take(maxFiles)
	for _, ino := range sent.inos {
		q.next.add(ino, sent.answers[ino]...)
	}
	t.due = append(t.due, q)
}

// Apply shows a file as its writer has it. The size never falls below the master's: only the master truncates.
func Apply(a *inode.Attr, g *wire.Glimpsed) {
	a.Size = max(a.Size, min(g.Size, inode.SizeMax))
	a.Blocks, a.Mtime, a.Ctime = g.Blocks, g.Mtime, max(a.Ctime, g.Ctime)
}

// Merge is Apply for one of several writers.
func Merge(a *inode.Attr, g *wire.Glimpsed) {
	a.Size, a.Blocks = max(a.Size, min(g.Size, inode.SizeMax)), max(a.Blocks, g.Blocks)
	a.Mtime, a.Ctime = max(a.Mtime, g.Mtime), max(a.Ctime, g.Ctime)
}

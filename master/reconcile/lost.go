package reconcile

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// retryTime is how long a chunk rests that could not be reconciled, in ns.
const retryTime = 1e9

// Table has the chunks whose writers are gone, until their leases have ended.
type Table struct {
	lost   map[chunk.ID]*Lost
	unread map[inode.Ino][]*Lost   // those whose notes are not known yet
	notes  map[inode.Ino]wire.Note // what was taken from the notes of such a file, and is on its way to the changelog
}

// New makes an empty Table.
func New() *Table {
	return &Table{lost: map[chunk.ID]*Lost{}, unread: map[inode.Ino][]*Lost{}, notes: map[inode.Ino]wire.Note{}}
}

// Lost is a chunk whose writer is gone.
type Lost struct {
	ID  chunk.ID
	Ino inode.Ino // whose size the writer may have noted; 0: there was no writer, see Chunk.Leased

	Written bool // the writer has said that the copies had durable bytes

	// The answers to what was asked last.
	Notes   []Answer[wire.NoteReply]
	Digests []Answer[wire.DigestReply]

	table  *Table
	since  int64
	retry  int64 // when to try again, while nothing is under way
	active bool  // questions or orders are under way
	known  bool  // the changelog has what its notes say
	cut    bool  // an entry is on its way there that cuts the chunk off

	stalled bool          // the copies that answer do not suffice
	settled bool          // the writer's last words are in the changelog
	tried   chunk.Version // to which copies were to be raised last

	asked   []chunk.Server
	missing bool // not all chunkservers had told their copies when they were asked
	away    int  // so many had not

	readers []func()
	waiters []func()
}

// Add takes in a chunk whose writer is gone.
func (t *Table) Add(id chunk.ID, ino inode.Ino, now int64) *Lost {
	r := &Lost{ID: id, Ino: ino, table: t, since: now, retry: now, known: ino == 0}
	t.lost[id] = r
	if !r.known {
		t.unread[ino] = append(t.unread[ino], r)
	}
	return r
}

// Get finds a chunk; nil: it is not here.
func (t *Table) Get(id chunk.ID) *Lost { return t.lost[id] }

// Len counts the chunks.
func (t *Table) Len() int { return len(t.lost) }

// Unread lists the chunks of a file whose notes are not known yet.
func (t *Table) Unread(ino inode.Ino) []*Lost { return t.unread[ino] }

// Sizeless tells whether a file must not be shown yet: its notes have not been known for less than patience.
func (t *Table) Sizeless(ino inode.Ino, now, patience int64) bool {
	return slices.ContainsFunc(t.unread[ino], func(r *Lost) bool { return now-r.since < patience })
}

// Cutting is told that the next entry of the changelog is to cut off all chunks of a file whose notes are not
// known. What they say must not be logged behind it. Until it is applied they count: the file may stay as it is.
func (t *Table) Cutting(ino inode.Ino) {
	for _, r := range t.unread[ino] {
		r.cut = true
	}
}

// Hurry has all chunks tried again at once.
func (t *Table) Hurry() {
	for _, r := range t.lost {
		r.retry = 0
	}
}

// Due lists the chunks whose time has come.
func (t *Table) Due(now int64) (due []*Lost) {
	for _, r := range t.lost {
		if !r.Busy() && now >= r.retry {
			due = append(due, r)
		}
	}
	slices.SortFunc(due, func(a, b *Lost) int { return cmp.Compare(a.ID, b.ID) })
	return due
}

// Stalled lists the chunks that wait for a chunkserver or disk, in order.
func (t *Table) Stalled() (ids []chunk.ID) {
	for id, r := range t.lost {
		if r.stalled {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Stalled tells whether the chunk waits for a chunkserver or disk.
func (r *Lost) Stalled() bool { return r.stalled }

// stall is PutOff for want of a copy.
func (r *Lost) stall(now int64) {
	r.stalled = true
	r.PutOff(now)
}

// Busy tells whether something is under way.
func (r *Lost) Busy() bool { return r.active }

// Then has f called when the chunk is reconciled, or the next time it could not be.
func (r *Lost) Then(f func()) { r.waiters = append(r.waiters, f) }

// WhenNoted has f called when the notes are known, or the next time they could not be had.
func (r *Lost) WhenNoted(f func()) { r.readers = append(r.readers, f) }

// End forgets the chunk: its lease has ended, or it is no more.
func (r *Lost) End() {
	delete(r.table.lost, r.ID)
	r.NotesKnown()
	call(&r.waiters)
}

// PutOff has it tried again later. Those who wait are told: they may not want to.
func (r *Lost) PutOff(now int64) {
	r.active, r.retry = false, now+retryTime
	call(&r.readers)
	call(&r.waiters)
}

// NotesKnown ends the waiting for the chunk's notes.
func (r *Lost) NotesKnown() {
	if r.known {
		return
	}
	r.known = true
	t := r.table
	if t.unread[r.Ino] = slices.DeleteFunc(t.unread[r.Ino], func(o *Lost) bool { return o == r }); len(t.unread[r.Ino]) == 0 {
		delete(t.unread, r.Ino)
		delete(t.notes, r.Ino)
	}
	call(&r.readers)
}

// Note joins what the chunk's notes say with what the changelog has of the file, and with the notes of
// other chunks that are on their way there.
func (r *Lost) Note(note wire.Note, have *inode.Attr) wire.Note {
	n := r.table.notes[r.Ino]
	n.Size, n.Mtime = max(n.Size, have.Size, note.Size), max(n.Mtime, have.Mtime, note.Mtime)
	r.table.notes[r.Ino] = n
	return n
}

// call empties a list of functions and calls them.
func call(list *[]func()) {
	todo := *list
	*list = nil
	for _, f := range todo {
		f()
	}
}

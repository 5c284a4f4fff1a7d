package fuse

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Questions about two inodes, as those of 'varve snapshot', are asked of the one that changes. That the tool can reach the
// other one, too, it has shown before by asking about it: it got a ticket.

// ticketLife is how long a ticket is good.
const ticketLife = time.Minute

// ticket stands for an inode that a user can reach.
type ticket struct {
	ino inode.Ino
	uid uint32
	at  time.Time
}

// tickets are those that are good.
type tickets struct {
	mu   sync.Mutex
	list map[uint64]ticket
}

// add makes a ticket.
func (t *tickets) add(ino inode.Ino, uid uint32) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.list == nil {
		t.list = make(map[uint64]ticket)
	}
	for id, old := range t.list {
		if time.Since(old.at) > ticketLife {
			delete(t.list, id)
		}
	}
	id := rand.Uint64()>>11 + 1 // exact in every reader of JSON
	t.list[id] = ticket{ino, uid, time.Now()}
	return id
}

// use gives the inode of a user's ticket.
func (t *tickets) use(id uint64, uid uint32) (inode.Ino, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, ok := t.list[id]
	if !ok || k.uid != uid || time.Since(k.at) > ticketLife {
		return 0, status.Errorf(status.Stale, "the mount knows nothing of the other file: try again")
	}
	return k.ino, nil
}

func (q *toolQuestion) reachable() ([]byte, error) {
	return json.Marshal(wire.TicketReply{Ticket: q.f.tickets.add(q.ino, q.who.Uid)})
}

func (q *toolQuestion) copyTree() ([]byte, error) {
	var args wire.CopyArgs
	err := q.read(&args)
	if err != nil {
		return nil, err
	}
	source, err := q.f.tickets.use(args.Ticket, q.who.Uid)
	if err != nil {
		return nil, err
	}
	args.Asker, args.Parent, args.Source = *q.asker(), uint64(q.ino), uint64(source)
	return q.ask(args)
}

func (q *toolQuestion) compare() ([]byte, error) {
	var args wire.CompareArgs
	var old inode.Ino
	err := q.read(&args)
	if err == nil && args.Ticket != 0 {
		old, err = q.f.tickets.use(args.Ticket, q.who.Uid)
	}
	if err != nil {
		return nil, err
	}
	args.Asker, args.Dir, args.Old = *q.asker(), uint64(q.ino), uint64(old)
	return q.ask(args)
}

func (q *toolQuestion) share() ([]byte, error) {
	var args wire.ShareArgs
	err := q.read(&args)
	if err != nil {
		return nil, err
	}
	from, err := q.f.tickets.use(args.Ticket, q.who.Uid)
	if err != nil {
		return nil, err
	}
	args.Asker, args.To, args.From = *q.asker(), uint64(q.ino), uint64(from)
	return q.ask(args)
}

func (q *toolQuestion) dropCopy() ([]byte, error) {
	var args wire.DropArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.Asker, args.Parent = *q.asker(), uint64(q.ino)
	return q.ask(args)
}

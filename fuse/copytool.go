package fuse

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// Questions about two inodes, as those of 'varve snapshot', are asked of the one that changes. That the tool can reach the
// other one, too, it has shown before by asking about it: it got a ticket.

func (q *toolQuestion) reachable() ([]byte, error) {
	return json.Marshal(wire.TicketReply{Ticket: q.f.tickets.Add(q.ino, q.who.Uid)})
}

func (q *toolQuestion) copyTree() ([]byte, error) {
	var args wire.CopyArgs
	err := q.read(&args)
	if err != nil {
		return nil, err
	}
	source, err := q.f.tickets.Use(args.Ticket, q.who.Uid)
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
		old, err = q.f.tickets.Use(args.Ticket, q.who.Uid)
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
	from, err := q.f.tickets.Use(args.Ticket, q.who.Uid)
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

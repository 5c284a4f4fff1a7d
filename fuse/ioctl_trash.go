package fuse

import (
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// listTrash passes on a question about what was removed below the open directory.
func (q *toolQuestion) listTrash() ([]byte, error) {
	var args wire.TrashListArgs
	if err := json.Unmarshal(q.Args, &args); err != nil {
		return nil, status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	if len(args.From) == 0 {
		q.inform()
	}
	args.Ino, args.User = uint64(q.ino), q.asker()
	return q.ask(args)
}

// workOnTrash passes on what is to be restored or purged.
func (q *toolQuestion) workOnTrash() ([]byte, error) {
	var args wire.TrashWorkArgs
	if err := json.Unmarshal(q.Args, &args); err != nil {
		return nil, status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	q.inform() // whose a file is that was removed just after a chown
	args.Ino, args.User = uint64(q.ino), q.asker()
	return q.ask(args)
}

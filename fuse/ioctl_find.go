package fuse

import (
	"errors"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var errCannotSearch = status.Errorf(status.Unsupported,
	"the master is of an earlier version, which cannot search a tree; upgrade it, or use find and rm")

var errUnseenMounts = status.Errorf(status.Unsupported,
	"the mount cannot see which mount points this process has below the path; use find and rm")

// find passes on a part of a search. Its position is in the last answer, since it may not fit into a tool's question.
func (q *toolQuestion) find() ([]byte, error) {
	var args wire.FindArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	if err := q.addMounts(&args); err != nil {
		return nil, err
	}
	if len(args.From) > 0 {
		var last struct {
			Rest []wire.FindPlace `json:"rest"`
		}
		if json.Unmarshal(q.had.JSON, &last) != nil || len(last.Rest) == 0 {
			return nil, status.Errorf(status.Stale, "the mount no longer knows how far the search is; begin it again")
		}
		args.From = last.Rest
	}
	args.Ino, args.Parent, args.User, args.Real, args.By = uint64(q.ino), 0, q.asker(), nil, nil
	if q.Name != "" {
		args.Parent, args.Name = uint64(q.open), q.Name
	}
	if q.mark >= markFirst {
		real := q.f.mapping.callers.user(q.mark)
		args.Real = &wire.Asker{Uid: real.Uid, Gid: real.Gid}
	}
	if q.What == wire.AskDelete {
		args.By = new(q.f.removers.Removing(q.who.Pid, q.who.Uid, q.open, ""))
	}
	text, err := q.ask(args)
	if errors.Is(err, status.Unsupported) {
		err = errCannotSearch
	}
	return text, err
}

// addMounts keeps a search out of what other mounts hide from the process, or make read-only. The tool's own list has
// their attributes, but need not be complete. It is trusted only if the process could mount the file system itself.
func (q *toolQuestion) addMounts(args *wire.FindArgs) error {
	paths, known := q.via.covered()
	if !known && !q.privileged() {
		return errUnseenMounts
	}
	for _, path := range paths {
		below := true
		if q.Name != "" {
			if path == q.Name {
				return status.Errorf(status.Busy, "it is a mount point; use find and rm")
			}
			path, below = strings.CutPrefix(path, q.Name+"/")
		}
		if below && !slices.ContainsFunc(args.Mounts, func(m wire.FindMount) bool { return m.Path == path }) {
			args.Mounts = append(args.Mounts, wire.FindMount{Path: path, Kind: inode.Dir})
		}
	}
	return nil
}

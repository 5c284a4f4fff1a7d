// Package restore makes a directory on a mount, or parts of it, equal to a snapshot. 'varve snap restore' calls it.
//
// It compares the two trees where a diff has found changes, removes and links by system calls, and has the master clone
// the rest. So it has the rights of its process, and keeps no state: after an interruption it is simply run again.
// One goroutine does all of it.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/inode"
)

// Action is what is done to a path.
type Action string

// The actions, in the order in which they are carried out.
const (
	Move    Action = "move"
	Remove  Action = "remove"
	Mkdir   Action = "mkdir" // a directory above a path that was asked for
	Restore Action = "restore"
	Replace Action = "replace"
	Link    Action = "link"
	Reset   Action = "reset" // the attributes of a directory
)

// Step is one change. Paths begin at Job.Dir.
type Step struct {
	Action Action
	Path   string
	From   string // of Move and Link
	IsDir  bool

	implied bool // by another step, and not reported
}

// Change is one line of the diff from the snapshot to the living tree. Old is "" unless that name is gone, and New
// is "" if it was removed.
type Change struct {
	Old, New string
	Swapped  bool // added, removed or renamed
	IsDir    bool
}

func (c Change) renamed() bool { return c.Swapped && c.Old != "" && c.New != "" }

// Job is one restore.
type Job struct {
	Dir, Snapshot string
	ID            inode.SnapID // of Snapshot
	Paths         []string     // clean, and relative to Dir, which itself is "."

	DryRun      bool
	KeepAdded   bool // names that the snapshot does not have
	KeepChanged bool // whatever has the name now
	Force       bool // also remove and replace what has no trash time

	// Diff lists the changes below Dir. It may leave out those in directories that the user cannot list.
	Diff   func(context.Context) ([]Change, error)
	Done   func(Step)
	Failed func(path string, why error)
}

// run is a Job under way.
type run struct {
	*Job
	ctx         context.Context
	old, living *tree
	marks       *mark
	failed      map[string]bool
	troubled    map[string]bool   // those, and the directories above them
	unmoved     map[string]string // in a dry run: where the directories still are that would be moved back
	leaving     map[string]bool   // the values of unmoved
}

var errDiffers = errors.New("it still differs from the snapshot: somebody is changing it, or you may not give it its owner, " +
	"mode, links or attributes")

var errHidden = errors.New("a file or directory named " + inode.SnapDirName + " hides the snapshots; rename it, " +
	"if need be after 'varve flags clear'")

// Run carries the job out. It returns an error if it could not begin, or was interrupted.
func (j *Job) Run(ctx context.Context) (err error) {
	r := &run{
		Job: j, ctx: ctx, failed: map[string]bool{}, troubled: map[string]bool{},
		unmoved: map[string]string{}, leaving: map[string]bool{},
	}
	slices.Sort(j.Paths)
	j.Paths = slices.Compact(j.Paths)
	if r.living, err = openTree(j.Dir); err != nil {
		return err
	}
	defer r.living.close()
	if ino, err := admin.InodeOf(ctx, path.Join(r.living.path(), inode.SnapDirName)); err == nil && !ino.IsSnapDir() {
		return errHidden
	} else if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%s: %w", inode.SnapDirName, err)
	}
	if r.old, err = r.living.open(path.Join(inode.SnapDirName, j.Snapshot)); err != nil {
		return fmt.Errorf("the snapshot cannot be opened in %s: %w; if the mount is of 0.3.0 or older, upgrade it", inode.SnapDirName, err)
	}
	defer r.old.close()
	if err := r.findChanges(); err != nil {
		return err
	}
	p := r.plan()
	if p.lacksLinks && r.marks != nil { // the diff need not have the other names of a file
		r.marks = nil
		p = r.plan()
	}
	if r.carryOut(p); !j.DryRun && len(p.steps) > 0 {
		err = r.verify()
	}
	return cmp.Or(ctx.Err(), err)
}

// findChanges checks the paths. If there is a directory among them that still exists, it takes the diff, and undoes renames.
func (r *run) findChanges() error {
	needed := false
	for _, at := range r.Paths {
		found, err := r.compare(path.Dir(at), onlyOld, []string{path.Base(at)})
		if errors.Is(err, unix.ENOENT) || err == nil && found[0].Was.Ino == 0 {
			err = errors.New("there is no such name; give the path from the directory on, without the directory itself")
		}
		if err != nil {
			return fmt.Errorf("%s in the snapshot: %w", output.Printable(at), err)
		}
		if inode.Ino(found[0].Was.Ino).Snap() != r.ID {
			return errors.New("the name leads to another snapshot by now; try again")
		}
		needed = needed || isDir(found[0].Was) && r.living.readable(at)
	}
	if !needed {
		return nil
	}
	if changes, err := r.Diff(r.ctx); err == nil { // else all is compared
		r.marks = marksOf(r.moveBack(changes))
	}
	return nil
}

// verify reports what differs although no step has failed for it.
func (r *run) verify() error {
	if r.marks != nil {
		changes, err := r.Diff(r.ctx)
		if err != nil {
			return err
		}
		r.marks = marksOf(changes)
	}
	for _, s := range r.plan().steps {
		if !s.implied && !r.troubled[s.Path] {
			r.fail(s.Path, errDiffers)
		}
	}
	return nil
}

// selected reports whether a path is one of Paths, or below one.
func (r *run) selected(at string) bool {
	for dir := range upFrom(at) {
		if _, found := slices.BinarySearch(r.Paths, dir); found {
			return true
		}
	}
	return false
}

// fail reports a path, once.
func (r *run) fail(at string, why error) {
	if r.failed[at] || r.ctx.Err() != nil {
		return
	}
	for dir := range upFrom(at) {
		r.troubled[dir] = true
	}
	r.failed[at] = true
	r.Failed(at, why)
}

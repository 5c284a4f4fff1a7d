package restore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// carryOut takes the steps of a plan. Removals go first, since they make room in quotas.
func (r *run) carryOut(p *plan) {
	clones, resets := map[string][]Step{}, map[string]Step{}
	var links []Step
	for _, s := range p.steps {
		dir := path.Dir(s.Path)
		switch s.Action {
		case Remove:
			r.take(s, r.unlink)
			delete(resets, s.Path)
		case Mkdir:
			r.take(s, func(s Step) error { return r.copy(s.Path, dir, path.Base(s.Path), nil) })
		case Link:
			links = append(links, s)
		case Reset:
			resets[s.Path] = s
			continue
		default:
			clones[dir] = append(clones[dir], s)
		}
		if p.made[dir] || s.implied || r.selected(dir) && !r.KeepChanged { // the step changes its mtime
			resets[dir] = cmp.Or(resets[dir], Step{Action: Reset, Path: dir, implied: true})
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(clones)) {
		r.cloneAll(dir, clones[dir])
	}
	for _, s := range links {
		r.take(s, r.hardLink)
	}
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(resets))) {
		r.take(resets[dir], func(Step) error { return r.copy(dir, dir, ".", nil) })
	}
}

// take takes one step, and reports it.
func (r *run) take(s Step, do func(Step) error) {
	err := r.ctx.Err()
	if err == nil && !r.DryRun {
		err = do(s)
	}
	switch {
	case err == nil && !s.implied:
		r.Done(s)
	case s.implied: // the step that implies it has failed, or verify tells
	case err != nil && (s.Action != Remove || !r.troubled[s.Path]):
		r.fail(s.Path, explain(err))
	}
}

// explain adds the likely cause to an error that has several.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.ENOTEMPTY):
		return fmt.Errorf("%w; if it has snapshots or a schedule of its own, remove those first", err)
	case errors.Is(err, unix.EPERM), errors.Is(err, status.Perm):
		return fmt.Errorf("%w; see whose it is, and with 'varve flags get' whether it or its directory is protected", err)
	}
	return err
}

func (r *run) unlink(s Step) error {
	flags := 0
	if s.IsDir {
		flags = unix.AT_REMOVEDIR
	}
	return r.living.in(path.Dir(s.Path), func(dir *tree) error { return unix.Unlinkat(dir.fd, path.Base(s.Path), flags) })
}

// copy clones a directory of the snapshot, with some of its names, to a name in a living one.
func (r *run) copy(from, into, name string, names []string) error {
	args := wire.CopyArgs{Name: name, Some: true, Names: names, Links: true, Replace: true, Time: time.Now().UnixNano()}
	return r.old.ask(r.ctx, from, func(old *admin.Target) error {
		return r.living.ask(r.ctx, into, func(dir *admin.Target) error {
			reply, err := dir.CopyTree(r.ctx, old, args)
			if err == nil && reply.LeftOut > 0 {
				return errLeftOut
			}
			return err
		})
	})
}

var errLeftOut = errors.New("you may not read or create all that the snapshot has there")

func (r *run) cloneOne(s Step) error {
	return r.copy(path.Dir(s.Path), path.Dir(s.Path), ".", []string{path.Base(s.Path)})
}

// cloneAll restores names in one directory, many at a time. If that fails, each finds its own error.
func (r *run) cloneAll(dir string, steps []Step) {
	names := make([]string, len(steps))
	for i, s := range steps {
		names[i] = path.Base(s.Path)
	}
	for some := range batches(names) {
		do := r.cloneOne
		if len(some) > 1 && !r.DryRun && r.ctx.Err() == nil && r.copy(dir, dir, ".", some) == nil {
			do = func(Step) error { return nil }
		}
		for _, s := range steps[:len(some)] {
			r.take(s, do)
		}
		steps = steps[len(some):]
	}
}

// hardLink makes a path another name of a file. Where it cannot, the path gets a clone, and verify reports that.
func (r *run) hardLink(s Step) error {
	source, name := path.Base(s.From), path.Base(s.Path)
	link := func(from, to int) error {
		err := unix.Linkat(from, source, to, name, 0)
		if !errors.Is(err, unix.EEXIST) {
			return err
		}
		var a, b unix.Stat_t
		err = cmp.Or(unix.Fstatat(from, source, &a, unix.AT_SYMLINK_NOFOLLOW), unix.Fstatat(to, name, &b, unix.AT_SYMLINK_NOFOLLOW))
		if err != nil || a.Ino == b.Ino {
			return err
		}
		temporary := fmt.Sprintf(".restore-%x", rand.Uint64())
		if err := unix.Linkat(from, source, to, temporary, 0); err != nil {
			return err
		}
		if err = unix.Renameat(to, temporary, to, name); err != nil {
			_ = unix.Unlinkat(to, temporary, 0)
		}
		return err
	}
	if r.failed[s.From] || r.living.between(s, link) != nil {
		return r.cloneOne(s)
	}
	return nil
}

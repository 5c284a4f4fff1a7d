package cache

import (
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// The answer to a RENAME has no entry: the kernel moves its dentry to the new name, with the TTL that it got under the
// old one. That is right only if the old name was up to date and the master will revoke the new one. It will not in a
// contended directory, and an expiry of the old name that waits for the rename's lock finds nothing any more. So the
// new name is expired unless all is in order. The expiry waits for the same lock, and so follows the move.

// NameLender is the part of the client that knows which names the kernel may have.
type NameLender interface {
	NameLent(parent inode.Ino, name string) (lent, backed bool)
}

// Renaming is a RENAME in work.
type Renaming struct {
	n                *Invalidator
	names            NameLender
	from, to         state.EntryName
	exchange         bool
	fromLent, toLent bool // when it began
}

// BeginRename is dirs.BeginChange for a RENAME. end must follow, before the answer is sent.
func (n *Invalidator) BeginRename(names NameLender, from, to state.EntryName, exchange bool) Renaming {
	r := Renaming{n: n, names: names, from: from, to: to, exchange: exchange}
	r.fromLent, _ = names.NameLent(from.Dir, from.Name)
	if exchange {
		r.toLent, _ = names.NameLent(to.Dir, to.Name)
	}
	n.Dirs.BeginChange(from.Dir)
	if to.Dir != from.Dir {
		n.Dirs.BeginChange(to.Dir)
	}
	return r
}

// End ends the request h. moved: it has succeeded.
func (r *Renaming) End(h *gofuse.InHeader, moved bool) {
	// The client is asked first: what it no longer counts as lent it has passed on to the Invalidator.
	fromLent, fromBacked := r.names.NameLent(r.from.Dir, r.from.Name)
	toLent, toBacked := r.names.NameLent(r.to.Dir, r.to.Name)
	fromCool := r.n.Dirs.endChange(r.from.Dir, h)
	toCool := fromCool
	if r.to.Dir != r.from.Dir {
		toCool = r.n.Dirs.endChange(r.to.Dir, h)
	}
	if !moved {
		return
	}
	if r.to.Dir != r.from.Dir {
		r.n.Dirs.moved(r.from.Dir, r.to.Dir)
	}
	backed := fromBacked && toBacked
	forth := r.n.Dirs.outdated(r.from) || (r.fromLent || fromLent) && !(backed && toCool)
	back := r.exchange && (r.n.Dirs.outdated(r.to) || (r.toLent || toLent) && !(backed && fromCool))
	if forth {
		r.expire(h, r.from, r.to)
	}
	if back {
		r.expire(h, r.to, r.from)
	}
}

// expire is Invalidator.Entry for a name that the rename is about to give the dentry of another. Where names are waited
// out, the old directory becomes hot, so that the next renames out of it move no TTL.
func (r *Renaming) expire(h *gofuse.InHeader, old, name state.EntryName) {
	d := r.n.Dirs
	if d.Timed.Load() && !r.n.Entry(old.Dir, old.Name) {
		return
	}
	d.answered(h, 0, d.now()) // the expiry must follow the move
	d.unbacked(name)
	r.n.expire(name.Dir, true)
}

package fuse

import "github.com/varvefs/varve/inode"

// The answer to a RENAME has no entry: the kernel moves its dentry to the new name, with the TTL that it got under the
// old one. That is right only if the old name was up to date and the master will revoke the new one. It will not in a
// contended directory, and an expiry of the old name that waits for the rename's lock finds nothing any more. So the
// new name is expired unless all is in order. The expiry waits for the same lock, and so follows the move.

// nameLender is the part of the client that knows which names the kernel may have.
type nameLender interface {
	NameLent(parent inode.Ino, name string) (lent, backed bool)
}

// renaming is a RENAME in work.
type renaming struct {
	n                *Notifier
	names            nameLender
	from, to         entryName
	exchange         bool
	fromLent, toLent bool // when it began
}

// beginRename is dirs.beginChange for a RENAME. end must follow, before the answer is sent.
func (n *Notifier) beginRename(names nameLender, from, to entryName, exchange bool) renaming {
	r := renaming{n: n, names: names, from: from, to: to, exchange: exchange}
	r.fromLent, _ = names.NameLent(from.dir, from.name)
	if exchange {
		r.toLent, _ = names.NameLent(to.dir, to.name)
	}
	n.dirs.beginChange(from.dir)
	if to.dir != from.dir {
		n.dirs.beginChange(to.dir)
	}
	return r
}

// end ends it. moved: it has succeeded.
func (r *renaming) end(moved bool) {
	// The client is asked first: what it no longer counts as lent it has passed on to the Notifier.
	fromLent, fromBacked := r.names.NameLent(r.from.dir, r.from.name)
	toLent, toBacked := r.names.NameLent(r.to.dir, r.to.name)
	fromCool := r.n.dirs.endChange(r.from.dir)
	toCool := fromCool
	if r.to.dir != r.from.dir {
		toCool = r.n.dirs.endChange(r.to.dir)
	}
	if !moved || !r.n.dirs.names.Load() {
		return
	}
	backed := fromBacked && toBacked
	forth := r.n.dirs.expiring(r.from) || (r.fromLent || fromLent) && !(backed && toCool)
	back := r.exchange && (r.n.dirs.expiring(r.to) || (r.toLent || toLent) && !(backed && fromCool))
	if forth {
		r.expire(r.to)
	}
	if back {
		r.expire(r.from)
	}
}

// expire is Notifier.Entry for a name that the rename is about to give a dentry.
func (r *renaming) expire(name entryName) {
	start := r.n.dirs.unbacked(name)
	r.n.Attr(name.dir)
	if start {
		go r.n.expire(name.dir)
	}
}

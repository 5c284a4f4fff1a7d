package state

// entryChain links entries in byInode.
type entryChain Trash

func (c entryChain) hash(x uint32) uint64   { return mix(uint64(Trash(c).at(x).inode)) }
func (c entryChain) next(x uint32) uint32   { return Trash(c).at(x).next }
func (c entryChain) setNext(x, next uint32) { Trash(c).mut(x).next = next }

// entryOf finds the entry of an inode, 0: it is not in the trash.
func (t Trash) entryOf(slot uint32) uint32 {
	x := t.s.trash.byInode.first(mix(uint64(slot)))
	for x != 0 && t.at(x).inode != slot {
		x = t.at(x).next
	}
	return x
}

// A group is the entries that have the same key, in a doubly linked list from the newest to the oldest. Only the
// newest is in the index, so that a million versions of one name do not make a long bucket.
type group interface {
	chained
	index() *index
	links(x uint32) *groupLinks // to change
}

type groupLinks struct {
	next  uint32 // in the bucket
	older uint32
	newer uint32
}

// join makes x the newest of its group, which head was; 0: it is the first.
func join(g group, x, head uint32) {
	if head != 0 {
		g.index().remove(g, head, g.hash(head))
		*g.links(head) = groupLinks{older: g.links(head).older, newer: x}
	}
	g.links(x).older = head
	g.index().insert(g, x, g.hash(x))
}

// part takes x out of its group.
func part(g group, x uint32) {
	l := *g.links(x)
	if l.older != 0 {
		g.links(l.older).newer = l.newer
	}
	if l.newer != 0 {
		g.links(l.newer).older = l.older
	} else if g.index().remove(g, x, g.hash(x)); l.older != 0 {
		g.index().insert(g, l.older, g.hash(l.older))
	}
	*g.links(x) = groupLinks{}
}

// versionGroup is the entries that were removed from one directory under one name.
type versionGroup Trash

func (g versionGroup) hash(x uint32) uint64 {
	return hashBytes(g.s.nameSeed(Trash(g).at(x).dir), Trash(g).was(x))
}
func (g versionGroup) next(x uint32) uint32       { return Trash(g).at(x).versions.next }
func (g versionGroup) setNext(x, next uint32)     { g.links(x).next = next }
func (g versionGroup) index() *index              { return &g.s.trash.byName }
func (g versionGroup) links(x uint32) *groupLinks { return &Trash(g).mut(x).versions }

// newest finds the entry that was removed last under a name, in a directory of the trash; 0: none.
func (t Trash) newest(dir uint32, name string) uint32 {
	x := t.s.trash.byName.first(t.s.hashName(dir, name))
	for x != 0 && (t.at(x).dir != dir || string(t.was(x)) != name) {
		x = t.at(x).versions.next
	}
	return x
}

// referrerGroup is the entries that have one target.
type referrerGroup Trash

func (g referrerGroup) hash(x uint32) uint64       { return mix(uint64(Trash(g).at(x).target)) }
func (g referrerGroup) next(x uint32) uint32       { return Trash(g).at(x).referrers.next }
func (g referrerGroup) setNext(x, next uint32)     { g.links(x).next = next }
func (g referrerGroup) index() *index              { return &g.s.trash.byTarget }
func (g referrerGroup) links(x uint32) *groupLinks { return &Trash(g).mut(x).referrers }

// referrer finds the newest entry that has an inode as its target, 0: none. That of a living directory is its mirror.
func (t Trash) referrer(slot uint32) uint32 {
	x := t.s.trash.byTarget.first(mix(uint64(slot)))
	for x != 0 && t.at(x).target != slot {
		x = t.at(x).referrers.next
	}
	return x
}

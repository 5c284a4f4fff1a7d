package meta

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func unsyncedRename(ino inode.Ino) *Op {
	return &Op{Req: &wire.Rename{}, Inodes: []inode.Ino{ino}, Publishes: ino, Slow: true, Unsynced: true}
}

// sendAll adds changes, and returns all that may be sent then.
func sendAll(q *Queue[*Op], ops ...*Op) (sent []*Op) {
	for _, o := range ops {
		q.Add(o)
	}
	for o, ok := q.Next(); ok; o, ok = q.Next() {
		sent = append(sent, o)
	}
	return sent
}

func TestDeferredKeepsOrderOfInode(t *testing.T) {
	chmod := func() *Op { return &Op{Req: &wire.SetAttr{}, Inodes: []inode.Ino{2}, Made: 2, Free: true} }
	q, own, other, first, second := NewQueue[*Op](), unsyncedRename(2), unsyncedRename(3), chmod(), chmod()
	sendAll(q, own, other, first)
	q.Synced(own)
	sent := sendAll(q, second)
	q.Synced(other)
	if !slices.Equal(append(sent, sendAll(q)...), []*Op{own, other, first, second}) {
		t.Error("a chmod has passed an earlier one")
	}
}

func TestRemovalFollowsDeferred(t *testing.T) {
	for _, waits := range []bool{false, true} {
		q, rename := NewQueue[*Op](), unsyncedRename(2)
		remove := &Op{Req: &wire.Remove{}, Inodes: []inode.Ino{3}, Slow: true, Waits: waits}
		sendAll(q, rename, remove)
		if q.Synced(rename); !slices.Equal(sendAll(q), []*Op{rename, remove}) {
			t.Errorf("a removal has passed the rename; its caller waits: %v", waits)
		}
	}
}

// As tar replaces files: the removals travel together, and then the creations.
func TestRemovalsPassWaitingCreations(t *testing.T) {
	remove := func(name string) *Op { return &Op{Req: &wire.Remove{}, Names: []Name{{1, name}}, Slow: true} }
	create := func(name string) *Op { return &Op{Req: &wire.Make{What: inode.File}, Names: []Name{{1, name}}} }
	ops := []*Op{remove("a"), create("a"), remove("b"), create("b"), create("c"), remove("c"), create("c")}
	q := NewQueue[*Op]()
	if !slices.Equal(sendAll(q, ops...), []*Op{ops[0], ops[2]}) {
		t.Fatal("the first two removals, and nothing else, should be in flight")
	}
	q.Answer(ops[0])
	q.Answer(ops[2])
	if !slices.Equal(sendAll(q), append([]*Op{ops[1]}, ops[3:6]...)) {
		t.Error("the other changes have not kept their order")
	}
	if !ops[1].WasDeferred() {
		t.Error("a creation may take back the directory's mtime unnoticed")
	}
	if sent := sendAll(q, remove("todo"), remove("more")); len(sent) > 0 {
		t.Error("a removal that replaces nothing has passed a creation")
	}
}

package client

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// orders is a mount whose leader loses answers.
type orders struct {
	*Client
	t  *testing.T
	cl *cluster
}

func newOrders(t *testing.T) orders {
	cl := startCluster(t, 1, false)
	return orders{cl.connect(nil), t, cl}
}

// repeat gives an order, and sends the same bytes again, as the mount does if no answer comes: to a master that has
// applied the order's entries, and to one that has started from an image.
func repeat[Reply any](o orders, what string, args any, between func()) (replies [3]Reply) {
	o.t.Helper()
	ctx, stop := context.WithTimeout(bg, latency.Hang)
	defer stop()
	text, err := json.Marshal(args)
	noError(o.t, err, o.async.drain(ctx))
	req, err := questionOf(what, text)
	noError(o.t, err)
	// No request ID may be confirmed behind that of the order, which would still be waiting.
	o.ses.Number(&wire.SetAttr{})
	for try := range replies {
		var answer wire.AdminReply
		if err := o.ses.Do(ctx, req, &answer, nil); err != nil {
			o.t.Fatalf("answer %d: %v", try, err)
		}
		noError(o.t, json.Unmarshal(answer.JSON, &replies[try]))
		if m, ok := req.(*onceQuestion); ok {
			req = m.admin()
		}
		if try == 0 && between != nil {
			between()
		} else if try == 1 {
			o.cl.StopMaster()
			o.cl.StartMaster()
		}
	}
	return replies
}

func (o orders) make(dir inode.Ino, name string, kind inode.Kind, mode uint32) inode.Ino {
	o.t.Helper()
	n, err := o.Make(bg, wire.Make{Parent: dir, Name: name, What: kind, Mode: mode})
	noError(o.t, err)
	return n.Attr.Ino
}

// trashOrder is an order about a name with some versions in the trash.
type trashOrder struct {
	what           string
	kind           inode.Kind
	versions, left int
	renamed        bool // the last version is not removed, but emptied and renamed
}

func TestTrashOrderIsExecutedOnce(t *testing.T) {
	t.Parallel()
	for _, tc := range []trashOrder{
		{wire.AskTrashRestore, inode.FIFO, 1, 0, false}, {wire.AskTrashRestore, inode.FIFO, 3, 2, false},
		{wire.AskTrashPurge, inode.FIFO, 1, 0, false}, {wire.AskTrashPurge, inode.FIFO, 3, 2, false},
		{wire.AskTrashRestore, inode.Dir, 2, 1, false}, {wire.AskTrashPurge, inode.Dir, 2, 1, false},
		{wire.AskTrashPurge, inode.Dir, 2, 1, true},
		{wire.AskTrashRestoreSome, inode.FIFO, 3, 0, false}, {wire.AskTrashPurgeSome, inode.FIFO, 3, 0, false},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			t.Parallel()
			eventually(t, "the order is executed in one part", func() bool { return tc.check(t) })
		})
	}
}

// check repeats the order in a new cluster. It decides nothing if the master, which works for a limited time on each
// request, leaves a part for the next one.
func (tc trashOrder) check(t *testing.T) (decided bool) {
	cl := newCluster(t, 1, false)
	o := orders{cl.connect(nil), t, cl}
	_, err := o.SetAttr(bg, inode.Root, wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	noError(t, err)
	for i := range tc.versions {
		if ino := o.make(inode.Root, "gone", tc.kind, 0o700); tc.kind == inode.Dir {
			o.make(ino, "inner", inode.FIFO, 0o600)
			noError(t, o.Remove(bg, ino, "inner", false))
		}
		if tc.renamed && i == tc.versions-1 {
			noError(t, o.Rename(bg, inode.Root, "gone", inode.Root, "other", 0))
		} else {
			noError(t, o.Remove(bg, inode.Root, "gone", tc.kind == inode.Dir), o.async.drain(bg))
		}
	}
	args := wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{"gone"}}
	if tc.what == wire.AskTrashRestoreSome || tc.what == wire.AskTrashPurgeSome {
		args.Only = &wire.TrashChoice{Every: true}
	}
	replies := repeat[wire.TrashWorkReply](o, tc.what, args, nil)
	if replies[0].More || replies[1].More || replies[2].More {
		t.Logf("the order has taken several parts: %+v", replies)
		return false
	}
	if r := replies[2]; r.Done != 1 || !reflect.DeepEqual(r, replies[0]) || len(r.Items) > 0 && r.Items[0].Error != "" {
		t.Errorf("the answers are %+v", replies)
	}
	var list wire.TrashListReply
	text, err := o.Ask(bg, inode.Root, wire.AskTrashList, fmt.Appendf(nil, `{"ino":%d}`, inode.Root))
	noError(t, err, json.Unmarshal(text, &list))
	if len(list.Entries) != tc.left {
		t.Errorf("the trash has %s, want %d entries", text, tc.left)
	}
	return true
}

func TestChunksAreAppendedOnce(t *testing.T) {
	o := newOrders(t)
	from, to := create(t, o.Client, "from"), o.make(inode.Root, "to", inode.File, 0o644)
	write(t, from, []byte("abc"), 0)
	noError(t, from.Sync(bg, false))
	noError(t, from.Close())
	replies := repeat[wire.ShareReply](o, wire.AskShare, wire.ShareArgs{From: uint64(from.Ino()), To: uint64(to)}, nil)
	if replies[0].Size != 3 || replies[2].Size != 3 {
		t.Errorf("the sizes are %v", replies)
	}
}

func TestCloneOrdersAreExecutedOnce(t *testing.T) {
	o := newOrders(t)
	src, dst := o.make(inode.Root, "src", inode.Dir, 0o755), o.make(inode.Root, "dst", inode.Dir, 0o777)
	o.make(src, "public", inode.File, 0o644)
	o.make(src, "secret", inode.File, 0o600)
	user := wire.Asker{Uid: 1000, Gid: 1000}
	for i, name := range []string{".", "new"} {
		args := wire.CopyArgs{Asker: user, Source: uint64(src), Parent: uint64(dst), Name: name, Time: int64(1 + i)}
		replies := repeat[wire.CopyReply](o, wire.AskCopyTree, args, nil)
		if replies[0] != replies[1] || replies[1].LeftOut != 1 || replies[2] != replies[0] {
			t.Errorf("the answers for %q are %+v", name, replies)
		}
	}
	dropped := repeat[wire.DropReply](o, wire.AskDropCopy, wire.DropArgs{Parent: uint64(dst), Name: "new"}, func() {
		o.make(dst, "new", inode.Dir, 0o755)
	})
	if dropped[0].Removed != 2 || dropped[2] != dropped[0] {
		t.Errorf("the answers of rmclone are %+v", dropped)
	}
	if _, err := o.Lookup(bg, dst, "new"); err != nil {
		t.Errorf("the later directory of that name: %v", err)
	}
}

func TestClassOrdersAreExecutedOnce(t *testing.T) {
	o := newOrders(t)
	for _, args := range []wire.EditClassArgs{
		{Action: wire.ClassCopy, Name: "2", To: "a"},
		{Action: wire.ClassRename, Name: "a", To: "b"},
		{Action: wire.ClassRemove, Name: "b"},
	} {
		if replies := repeat[wire.ClassInfo](o, wire.AskEditClass, args, nil); replies[0].Name != replies[2].Name {
			t.Errorf("the answers for %s are %+v", args.Action, replies)
		}
	}
}

// A long order on a busy mount is older than all replies that the master keeps.
func TestOrderBehindManyChangesIsExecutedOnce(t *testing.T) {
	o := newOrders(t)
	for i := range 3 {
		o.make(inode.Root, fmt.Sprint(i), inode.Dir, 0o755)
		noError(t, o.async.drain(bg))
	}
	o.ses.Number(&wire.SetAttr{})
	o.make(inode.Root, "last", inode.Dir, 0o755)
	noError(t, o.async.drain(bg))
	args := fmt.Appendf(nil, `{"action":%q,"name":"2","to":"a","once":{"Seq":1}}`, wire.ClassCopy)
	for range 2 {
		noError(t, o.ses.Do(bg, &wire.Admin{What: wire.AskEditClass, Args: args}, &wire.AdminReply{}, nil))
	}
}

func TestRepeatedChangeOfATreeKeepsItsCounts(t *testing.T) {
	o := newOrders(t)
	dir := o.make(inode.Root, "dir", inode.Dir, 0o755)
	o.make(dir, "file", inode.File, 0o644)
	for _, r := range repeat[wire.GoalReply](o, wire.AskSetGoal, wire.GoalArgs{Ino: uint64(dir), Goal: 5, Recursive: true}, nil) {
		if r.Changed != 2 || r.Unchanged != 0 {
			t.Errorf("%+v", r)
		}
	}
}

// After a reconnect the same leader gets an order that it is still working on.
func TestResentOrderJoinsTheRunningOne(t *testing.T) {
	o := newOrders(t)
	const depth = 30
	src := o.make(inode.Root, "src", inode.Dir, 0o755)
	for i, dir := 1, src; i < depth; i++ {
		dir = o.make(dir, "sub", inode.Dir, 0o755)
	}
	args, err := json.Marshal(wire.CopyArgs{Source: uint64(src), Parent: uint64(inode.Root), Name: "clone", Time: 1})
	noError(t, err)
	_, err = o.Ask(bg, inode.Root, wire.AskCopyTree, args)
	noError(t, err)
	req, err := questionOf(wire.AskDropCopy, fmt.Appendf(nil, `{"parent":%d,"name":"clone"}`, inode.Root))
	noError(t, err)
	o.ses.Number(req)
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			var answer wire.AdminReply
			var r wire.DropReply
			err := o.ses.Do(bg, req.(*onceQuestion).admin(), &answer, nil)
			if err != nil || json.Unmarshal(answer.JSON, &r) != nil || r.Removed != depth {
				t.Errorf("%+v, %v", r, err)
			}
		})
	}
	both.Wait()
}

package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

func TestLocksAcrossMounts(t *testing.T) {
	slow(t)
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b, c := newMount(t, m).keepAlive(), newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	f := a.mkfile(inode.Root, "f")
	lock := func(typ uint8, wait bool, token uint64) *wire.Lock {
		return &wire.Lock{Ino: f.Ino, Owner: 1, Pid: 77, Type: typ, End: 99, Wait: wait, Token: token}
	}
	a.must(lock(wire.LockWrite, false, 0), &wire.LockReply{})
	b.fails(lock(wire.LockRead, false, 0), status.NotWaited)
	var r wire.LockReply
	test := lock(wire.LockRead, false, 0)
	test.Test = true
	b.must(test, &r)
	if r.Type != wire.LockWrite || r.Pid != 0 || r.End != 99 {
		t.Fatalf("test: %+v", r)
	}
	wait := b.start(lock(wire.LockWrite, true, 5), &wire.LockReply{})
	waits(t, "lock", wait)
	b.must(&wire.LockCancel{Token: 5}, nil)
	if err := result(t, "cancelled lock", wait); status.CodeOf(err) != status.Interrupted {
		t.Fatalf("cancelled lock: %v", err)
	}
	wait = b.start(lock(wire.LockWrite, true, 6), &wire.LockReply{})
	waits(t, "lock", wait)
	a.must(lock(wire.LockFree, false, 0), &wire.LockReply{})
	comes(t, "lock", wait)
	b.must(lock(wire.LockFree, false, 0), &wire.LockReply{})

	// A dead mount's locks go with its session; a deadlock is noticed.
	c.must(lock(wire.LockWrite, false, 0), &wire.LockReply{})
	c.conn.Close()
	comes(t, "lock of a dead mount", a.start(lock(wire.LockWrite, true, 7), &wire.LockReply{}))
	g := a.mkfile(inode.Root, "g")
	other := lock(wire.LockWrite, false, 0)
	other.Ino = g.Ino
	b.must(other, &wire.LockReply{})
	wait = b.start(lock(wire.LockWrite, true, 8), &wire.LockReply{})
	waits(t, "lock", wait)
	other = lock(wire.LockWrite, true, 9)
	other.Ino = g.Ino
	a.fails(other, status.Deadlock)
}

// tool is an operator's connection.
type tool struct {
	t    *testing.T
	conn *link.Conn
}

func newTool(t *testing.T, m *Master) *tool {
	t.Helper()
	conn, err := link.Dial(context.Background(), "tcp", m.ClientAddr().String(), link.Config{
		Key: testKey, Role: wire.RoleAdmin, Want: wire.RoleMaster,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &tool{t, conn}
}

func (o *tool) ask(what string, args, answer any) error {
	o.t.Helper()
	req := &wire.Admin{What: what}
	if args != nil {
		req.Args, _ = json.Marshal(args)
	}
	var reply wire.AdminReply
	if err := o.conn.Call(o.t.Context(), req, nil, &reply); err != nil {
		return err
	}
	return json.Unmarshal(reply.JSON, answer)
}

func (o *tool) must(what string, args, answer any) {
	o.t.Helper()
	if err := o.ask(what, args, answer); err != nil {
		o.t.Fatalf("%s: %v", what, err)
	}
}

func TestAdmin(t *testing.T) {
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 3)
	a := newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "data")
	a.finish(ino, loc, 4)
	o := newTool(t, m)

	var st wire.Status
	o.must(wire.AskStatus, nil, &st)
	if len(st.Masters) != 1 || st.Masters[0].Role != "leader" || len(st.Servers) != 3 || len(st.Mounts) != 1 ||
		st.Space.Free != 300<<30 || st.Chunks.Total != 1 || st.Chunks.Matrix[2][2] != 1 || len(st.Problems) != 0 {
		t.Fatalf("status: %+v", st)
	}
	var path wire.InoArgs
	o.must(wire.AskPath, wire.PathArgs{Path: "/f"}, &path)
	if path.Ino != uint64(ino) {
		t.Fatalf("path: %+v", path)
	}
	if err := o.ask(wire.AskPath, wire.PathArgs{Path: "/none"}, &path); status.CodeOf(err) != status.NotFound {
		t.Fatalf("path of nothing: %v", err)
	}
	var info wire.FileInfo
	o.must(wire.AskFileInfo, path, &info)
	if info.Path != "/f" || info.Size != 4 || len(info.Chunks) != 1 || len(info.Chunks[0].Copies) != 2 || info.Chunks[0].Copies[0].State != "valid" {
		t.Fatalf("fileinfo: %+v", info)
	}
	var check wire.CheckFile
	o.must(wire.AskCheckFile, path, &check)
	if check.Chunks != 1 || check.Copies[2] != 1 {
		t.Fatalf("checkfile: %+v", check)
	}
	var di wire.DirInfo
	o.must(wire.AskDirInfo, wire.InoArgs{Ino: 1}, &di)
	if di.Files != 1 || di.Length != 4 || di.Path != "/" {
		t.Fatalf("dirinfo: %+v", di)
	}
	if err := o.ask(wire.AskFileInfo, wire.InoArgs{Ino: 1}, &info); status.CodeOf(err) != status.Invalid {
		t.Fatalf("fileinfo of a directory: %v", err)
	}
	if err := o.ask("nonsense", nil, &info); status.CodeOf(err) != status.Unsupported {
		t.Fatalf("nonsense: %v", err)
	}
	var save wire.SaveReply
	o.must(wire.AskSnapshot, nil, &save)
	if save.Index == 0 || save.Bytes == 0 || !strings.HasPrefix(save.File, dir) {
		t.Fatalf("saveimage: %+v", save)
	}
}

func TestSetGoalOfATree(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, testConfig(t, t.TempDir()), 3)
	a := newMount(t, m).keepAlive()
	top := a.mkdir(inode.Root, "top")
	files := 0
	for i := range 5 {
		d := a.mkdir(top.Ino, fmt.Sprint("d", i))
		for j := range 300 {
			a.mkfile(d.Ino, fmt.Sprint("f", j))
			files++
		}
	}
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	a.must(&wire.Rename{Parent: inode.Root, Name: "f", NewParent: top.Ino, NewName: "f"}, &wire.RenameReply{})
	o := newTool(t, m)
	var r wire.GoalReply
	o.must(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(top.Ino), Goal: 3, Recursive: true}, &r)
	if want := uint64(files + 7); r.Changed != want || r.Unchanged != 0 {
		t.Fatalf("setgoal: %+v, want %d changed", r, want)
	}
	var g wire.GoalReply
	o.must(wire.AskGetGoal, wire.GoalArgs{Ino: uint64(top.Ino), Recursive: true}, &g)
	if g.Files["3"] != uint64(files+1) || g.Dirs["3"] != 6 || len(g.Files) != 1 {
		t.Fatalf("getgoal: %+v", g)
	}
	if a.recalled(ino) == 0 {
		t.Fatal("a mount was not told of a new goal")
	}
	eventually(t, "the third copy is made", func() bool { return m.Status().Chunks.Matrix[3][3] == 1 })
	o.must(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(ino), Goal: 1}, &r)
	eventually(t, "copies too many are removed", func() bool { return m.Status().Chunks.Matrix[1][1] == 1 })
	if err := o.ask(wire.AskSetGoal, wire.GoalArgs{Ino: 1, Goal: 10}, &r); status.CodeOf(err) != status.Invalid {
		t.Fatalf("goal 10: %v", err)
	}
}

// TestGoalThroughAMount: a mount passes on what its tools ask, for a user and in parts.
func TestGoalThroughAMount(t *testing.T) {
	t.Parallel()
	slow(t)
	m, _ := cluster(t, testConfig(t, t.TempDir()), 3)
	a := newMount(t, m).keepAlive()
	top := a.mkdir(inode.Root, "top")
	uid, mine := uint32(1000), uint64(0)
	var dirs []wire.DirPlace
	for i := range 4 {
		d := a.mkdir(top.Ino, fmt.Sprint("d", i))
		dirs = append(dirs, wire.DirPlace{Ino: uint64(d.Ino)})
		for j := range 600 {
			f := a.mkfile(d.Ino, fmt.Sprint("f", j))
			if j%3 == 0 {
				a.must(&wire.SetAttr{Ino: f.Ino, Valid: wire.SetUid, Uid: uid}, &wire.AttrReply{})
				mine++
			}
		}
	}
	ask := func(what string, args wire.GoalArgs) (r wire.GoalReply, err error) {
		text, _ := json.Marshal(args)
		var reply wire.AdminReply
		if err = a.call(&wire.Admin{What: what, Args: text}, &reply); err == nil {
			err = json.Unmarshal(reply.JSON, &r)
		}
		return r, err
	}

	if _, err := ask(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(top.Ino), Goal: 3, Owner: &uid}); status.CodeOf(err) != status.Perm {
		t.Fatalf("the goal of root's directory, by another user: %v", err)
	}
	args := wire.GoalArgs{Ino: uint64(top.Ino), Goal: 3, Owner: &uid, Recursive: true, Part: true}
	var sum wire.GoalReply
	for {
		r, err := ask(wire.AskSetGoal, args)
		if err != nil {
			t.Fatal(err)
		}
		sum.Changed, sum.Unchanged, sum.Denied = sum.Changed+r.Changed, sum.Unchanged+r.Unchanged, sum.Denied+r.Denied
		if args.From = r.Rest; len(args.From) == 0 {
			break
		}
	}
	if all := uint64(1 + 4 + 4*600); sum.Changed != mine || sum.Unchanged != 0 || sum.Denied != all-mine {
		t.Fatalf("setgoal: %+v, want %d changed of %d", sum, mine, all)
	}
	// What is left of a change is all that is done when it goes on.
	r, err := ask(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(top.Ino), Goal: 1, Recursive: true, From: dirs[:2]})
	if err != nil || r.Changed != 2*600 || r.Unchanged != 0 {
		t.Fatalf("the rest, two directories of 600 files: %+v, %v", r, err)
	}
	if _, err := ask(wire.AskForget, wire.GoalArgs{}); status.CodeOf(err) != status.Unsupported {
		t.Fatalf("a mount forgets a chunkserver: %v", err)
	}

	ro := dialMount(t, m)
	ro.must(&wire.SessionOpen{Host: "host", Mount: "/ro", ReadOnly: true}, &ro.session)
	text, _ := json.Marshal(wire.GoalArgs{Ino: uint64(top.Ino), Goal: 1})
	ro.fails(&wire.Admin{What: wire.AskSetGoal, Args: text}, status.ReadOnly)
}

func TestForeignChunkserverIsRefused(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	conn, err := link.Dial(t.Context(), "tcp", m.ServerAddr().String(), link.Config{
		Key: testKey, Role: wire.RoleChunkd, Want: wire.RoleMaster,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, r := range []*wire.Register{{Server: 5, Cluster: "another"}, {}} {
		if err := conn.Call(t.Context(), r, nil, &wire.RegisterReply{}); err == nil {
			t.Fatalf("%+v was accepted", r)
		}
	}
	if err := conn.Call(t.Context(), &wire.Beat{}, nil, nil); status.CodeOf(err) != status.Stale {
		t.Fatalf("beat of a stranger: %v", err)
	}
}

func TestGarbageOnThePorts(t *testing.T) { seeds.Run(t, testGarbageOnThePorts) }

func testGarbageOnThePorts(t *testing.T, seed uint64) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	rng := rand.New(rand.NewPCG(seed, 1))
	for _, addr := range []string{m.ClientAddr().String(), m.ServerAddr().String()} {
		for range 20 {
			c, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			b := make([]byte, rng.IntN(3000))
			for i := range b {
				b[i] = byte(rng.Uint32())
			}
			c.Write(b)
			c.(*net.TCPConn).CloseWrite()
			_ = c.SetReadDeadline(time.Now().Add(latency.Bound(10 * time.Second)))
			io.Copy(io.Discard, c)
			c.Close()
		}
	}
	// An authenticated peer that sends nonsense gets errors, and others are served.
	a := newMount(t, m).keepAlive()
	for k := wire.Kind(0); k < 0x310; k++ {
		if k != wire.KindSessionClose && k != wire.KindKeyNews { // a damaged proof of keys ends the connection
			a.call(nonsense(k), nil)
		}
	}
	a.mkfile(inode.Root, "still here")
}

// nonsense is a request of any kind without a body.
type nonsense wire.Kind

func (n nonsense) Kind() wire.Kind     { return wire.Kind(n) }
func (n nonsense) Fields(*codec.Codec) {}

// TestLongAnswer: an answer that no message can hold is refused.
func TestLongAnswer(t *testing.T) {
	t.Parallel()
	s := wire.Status{Mounts: make([]wire.MountStatus, 100)}
	if _, err := new(request).adminReply(s); err != nil {
		t.Error(err)
	}
	s.Mounts = make([]wire.MountStatus, 50_000)
	if _, err := new(request).adminReply(s); status.CodeOf(err) != status.TooBig {
		t.Errorf("50,000 mounts: %v", err)
	}
	r, err := (&request{packed: true}).adminReply(s)
	if err != nil {
		t.Fatal(err)
	}
	var again wire.Status
	text, err := wire.UnpackJSON(r.JSON)
	if err := errors.Join(err, json.Unmarshal(text, &again)); err != nil || len(again.Mounts) != len(s.Mounts) {
		t.Errorf("compressed: %v, %d mounts", err, len(again.Mounts))
	}
}

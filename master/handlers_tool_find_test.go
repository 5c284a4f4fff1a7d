package master

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/internal/finder"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// searchOf lists all below a directory.
func searchOf(top inode.Ino) wire.FindArgs {
	return wire.FindArgs{Ino: uint64(top), MinDepth: 1, Paths: true, By: &wire.Remover{Pid: 7, Command: "varve"}}
}

// part asks for one part of a search, and moves args to the next.
func (mt *mount) part(what string, args *wire.FindArgs) (r wire.FindReply) {
	mt.t.Helper()
	mt.ask(what, args, &r)
	args.From = r.Rest
	return r
}

// searched is the sum of all parts of a search.
type searched struct {
	Paths    []string
	Failures []wire.FindFailure
}

func (mt *mount) search(what string, args wire.FindArgs) (sum searched) {
	mt.t.Helper()
	for first := true; first || len(args.From) > 0; first = false {
		r := mt.part(what, &args)
		for dir, name := range r.Paths() {
			sum.Paths = append(sum.Paths, dir+name)
		}
		sum.Failures = append(sum.Failures, r.Failures...)
	}
	slices.Sort(sum.Paths)
	return sum
}

func (mt *mount) setMtime(ino inode.Ino, to int64) {
	mt.t.Helper()
	mt.must(&wire.SetAttr{Ino: ino, Valid: inode.SetMtime, Mtime: to}, &wire.AttrReply{})
}

// ancient passes only what a test has given a small mtime.
var ancient = &wire.Span{Min: math.MinInt64, Max: 1000}

// A file is judged again after its writer has answered the revocation.
func TestDeleteChecksAgain(t *testing.T) {
	x := newTwoSides(t, nil)
	tool, writer, args := newMount(t, x.m), newMount(t, x.m), searchOf(x.own.dir)
	args.Mtime = ancient
	x.keyed.setMtime(x.own.file, 1)
	writer.acquire(x.own.file, inode.R|inode.W)
	writer.set(func() { writer.shows, writer.hold = []wire.Glimpsed{{Ino: x.own.file, Mtime: 1}}, true })
	if r := tool.part(wire.AskDelete, &args); r.Removed != 0 || r.Time == 0 || len(r.Rest) != 1 {
		t.Fatalf("the first part: %+v", r)
	}
	var answer wire.AdminReply
	done := tool.start(asking(wire.AskDelete, args), &answer)
	eventually(t, "the writer is asked for W", func() bool { return writer.recalled(x.own.file) > 0 })
	writer.must(&wire.Commit{Files: []wire.CommitFile{{Ino: x.own.file, Mtime: time.Now().UnixNano()}}}, &wire.CommitReply{})
	writer.letGo()
	comes(t, "the removal", done)
	var r wire.FindReply
	if err := json.Unmarshal(answer.JSON, &r); err != nil || r.Removed != 0 || !tool.lookup(x.own.dir, "own-file").Found {
		t.Fatalf("a file that was written meanwhile: %+v, %v", r, err)
	}
}

// What a silent writer has done to a file is not known, so the file stays.
func TestDeleteSparesTheFileOfASilentWriter(t *testing.T) {
	x := newTwoSides(t, nil)
	tool, writer, args := newMount(t, x.m), newMount(t, x.m), searchOf(x.own.dir)
	args.Mtime = ancient
	x.keyed.setMtime(x.own.file, 1)
	writer.acquire(x.own.file, inode.R|inode.W)
	onLoop(x.m, func(l *loop) { l.expire(l.sessions[writer.session.Session]) })
	for i := range 2 { // the second stands for any later part that meets the file, as by another hard link
		if r := tool.search(wire.AskDelete, args); len(r.Paths) != 0 || len(r.Failures) != 1 ||
			!strings.Contains(r.Failures[0].Error, "does not answer") {
			t.Fatalf("search %d: %+v", i, r)
		}
	}
}

// A directory that is moved between two parts keeps its files, and so does one that a mount names without having got there.
func TestDeleteStaysInItsTree(t *testing.T) {
	x := newTwoSides(t, nil)
	inner := x.keyed.mkdir(x.own.dir, "inner").Ino
	x.keyed.mkfile(inner, "saved")
	guest, args := x.guest(t, wire.CredentialArgs{}), searchOf(x.own.dir)
	args.Kinds = []inode.Kind{inode.File}
	if r := guest.part(wire.AskDelete, &args); len(r.Rest) != 2 {
		t.Fatalf("the first part: %+v", r)
	}
	x.keyed.must(&wire.Rename{Parent: x.own.dir, Name: "inner", NewParent: inode.Root, NewName: "out"}, &wire.RenameReply{})
	r := guest.search(wire.AskDelete, args)
	if !slices.Equal(r.Paths, []string{"own-file"}) || len(r.Failures) != 1 || r.Failures[0].Path != "inner" {
		t.Errorf("after a move: %+v", r)
	}
	args.From[1] = wire.FindPlace{Ino: uint64(x.secret.dir), Name: ".."}
	if r := guest.search(wire.AskDelete, args); len(r.Paths) != 0 {
		t.Errorf("from a position outside: %+v", r)
	}
	args.From = args.From[1:]
	guest.fails(asking(wire.AskFind, args), status.Invalid)
	if !x.keyed.lookup(inner, "saved").Found || !x.keyed.lookup(x.secret.dir, "secret-file").Found {
		t.Error("a file outside the tree is gone")
	}
}

// Each part is carried out twice, as when its reply is lost. Directories still go by the times that they had before.
func TestDeleteRepeatsParts(t *testing.T) {
	x := newTwoSides(t, nil)
	tool, args := newMount(t, x.m), searchOf(x.own.dir)
	args.Mtime = ancient
	for i := range 4 {
		dir := x.keyed.mkdir(x.own.dir, fmt.Sprint(i)).Ino
		if x.keyed.setMtime(x.keyed.mkfile(dir, "f").Ino, 1); i != 1 {
			x.keyed.setMtime(dir, 1)
		}
	}
	for first := true; first || len(args.From) > 0; first = false {
		lost := args
		tool.part(wire.AskDelete, &lost)
		if r := tool.part(wire.AskDelete, &args); len(r.Failures) > 0 {
			t.Errorf("%+v", r)
		}
	}
	if r := tool.search(wire.AskFind, searchOf(x.own.dir)); !slices.Equal(r.Paths, []string{"1", "own-file", "own-link"}) {
		t.Errorf("left %q", r.Paths)
	}
}

func TestDeleteIsRefused(t *testing.T) {
	x := newTwoSides(t, nil)
	ahead := searchOf(x.own.dir)
	ahead.Now = time.Now().Add(24 * time.Hour).UnixNano()
	x.keyed.fails(asking(wire.AskDelete, ahead), status.Invalid)
	x.guest(t, wire.CredentialArgs{ReadOnly: new(true)}).fails(asking(wire.AskDelete, searchOf(x.own.dir)), status.ReadOnly)
	mapped := x.guest(t, wire.CredentialArgs{Mapping: &wire.Mapping{Who: wire.MapRoot, Uid: 77, Gid: 77}})
	if r := mapped.search(wire.AskDelete, searchOf(x.own.dir)); len(r.Paths) != 0 || len(r.Failures) != 2 {
		t.Errorf("root, who is mapped to a user: %+v", r)
	}

	limits := auth.NoLimits
	limits.Disabled = auth.Unlink
	loadExport(t, x.m, exports.Line{Limits: limits})
	exported := dialConfined(t, x.m, new(auth.NewKey()))
	exported.must(&wire.Enrol{}, &wire.WhoReply{})
	exported.must(&wire.SessionOpen{}, &exported.session)
	x.keyed.mkdir(x.own.dir, "empty")
	if r := exported.search(wire.AskDelete, searchOf(x.own.dir)); !slices.Equal(r.Paths, []string{"empty"}) || len(r.Failures) != 2 {
		t.Errorf("with disable=unlink: %+v", r)
	}
}

// Each removal is an operation of the credential.
func TestDeleteKeepsToTheLimit(t *testing.T) {
	const files, rate = 60, 100
	x := newTwoSides(t, nil)
	for i := range files {
		x.keyed.mkfile(x.own.dir, fmt.Sprint(i))
	}
	guest, began := x.guest(t, wire.CredentialArgs{OpsLimit: new(uint64(rate))}), time.Now()
	r := guest.search(wire.AskDelete, searchOf(x.own.dir))
	if took := time.Since(began); len(r.Paths) != files+2 || took < files*time.Second/rate/2 {
		t.Errorf("%d names in %v", len(r.Paths), took)
	}
}

// crowdedSearch is a search whose steps end after each name, or never early.
type crowdedSearch struct {
	*search
	crowded        bool
	steps, charges int
}

func (h *crowdedSearch) Overdue() bool      { return false }
func (h *crowdedSearch) Preempts(bool) bool { return h.crowded }
func (h *crowdedSearch) Check() error       { h.steps++; return nil }
func (h *crowdedSearch) Charge() bool       { h.charges++; return true }

// Steps that end early find and remove the same names, and cost the credential no more than a step's overhead.
func TestPreemptedSearch(t *testing.T) {
	const dirs, names = 3, 3 * 201
	m := startMaster(t, testConfig(t, t.TempDir()))
	mt := newMount(t, m).keepAlive()
	for d := range dirs {
		dir := mt.mkdir(inode.Root, fmt.Sprint(d)).Ino
		for i := range names/dirs - 1 {
			mt.mkfile(dir, fmt.Sprint(i))
		}
	}
	args := searchOf(inode.Root)
	args.Permanent = true
	part := func(do func(finder.Host, *wire.FindArgs, func(*wire.FindReply, error)), crowded bool) (*crowdedSearch, *wire.FindReply) {
		h, reply := &crowdedSearch{crowded: crowded}, make(chan *wire.FindReply, 1)
		onLoop(m, func(l *loop) {
			s := l.ordered[0]
			h.search = l.newSearch(&request{s: s, m: &wire.Admin{}, row: removalRow}, &args)
			do(h, &args, func(r *wire.FindReply, _ error) { reply <- r })
		})
		return h, <-reply
	}
	calm, want := part(finder.Find, false)
	h, got := part(finder.Find, true)
	if !slices.Equal(got.Found, want.Found) || got.Seen != names+1 || h.steps < names || h.charges > 2*calm.charges+1 {
		t.Errorf("%d names in %d steps for %d operations; else for %d", got.Seen, h.steps, h.charges, calm.charges)
	}
	if min(h.charges, calm.charges) < names/256 {
		t.Errorf("%d names cost only %d and %d operations", names, h.charges, calm.charges)
	}
	_, got = part(finder.Delete, true)
	args.From = got.Rest
	if _, got = part(finder.Delete, true); got.Removed != names || len(got.Rest)+len(got.Failures) > 0 {
		t.Errorf("removed %d, left %+v, %+v", got.Removed, got.Rest, got.Failures)
	}
}

// A step gives way to a request, but not before it has run half as long as it has waited.
func TestIdleWorkGivesWay(t *testing.T) {
	now := time.Unix(1e9, 0)
	l := &loop{in: newInbox(), clock: clock{hand: &hand{func() time.Time { return now }, nil}}}
	var ends []bool
	(&search{host: host{l}}).Post(func() {
		l.in.post(func(*loop) {})
		for range 3 {
			ends, now = append(ends, l.preempts(true)), now.Add(time.Second)
		}
		<-l.in.wake
		ends = append(ends, l.preempts(true))
	})
	now = now.Add(4 * time.Second)
	l.now = now
	if l.stepIdle(); !slices.Equal(ends, []bool{false, false, true, false}) || l.idle.due() != nil {
		t.Errorf("after 0, 1 and 2 seconds, and without a request: %v", ends)
	}
}

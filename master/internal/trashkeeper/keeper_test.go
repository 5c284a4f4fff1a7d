package trashkeeper

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const totalSpace = 1 << 40

// fixture is a Keeper, its host and its quotas. The trash time is an hour, and all chunks are on chunkserver 1.
type fixture struct {
	*pipelinetest.Host
	k *Keeper

	grace     bool
	away      bool
	free      uint64
	disks     map[chunk.Server][]wire.Disk
	quotaErr  error
	forgotten []inode.Ino
	purged    int
}

func newFixture(t *testing.T, cfg Config) *fixture {
	f := &fixture{Host: pipelinetest.New(t), free: totalSpace}
	f.Apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 3600})
	cfg.Log = slog.New(slog.DiscardHandler)
	f.k = New(f, f.State, f, cfg)
	t.Cleanup(f.k.Close)
	return f
}

func (f *fixture) InGrace() bool                               { return f.grace }
func (f *fixture) Held(ino inode.Ino, _ uint64) inode.Rights   { return f.Caps[ino] }
func (f *fixture) Forget(ino inode.Ino)                        { f.forgotten = append(f.forgotten, ino) }
func (f *fixture) Space() (total, free uint64)                 { return totalSpace, f.free }
func (f *fixture) SpaceAway() bool                             { return f.away }
func (f *fixture) Disks() iter.Seq2[chunk.Server, []wire.Disk] { return maps.All(f.disks) }
func (f *fixture) Replicas(chunk.ID) iter.Seq2[chunk.Server, uint64] {
	return maps.All(map[chunk.Server]uint64{1: 7})
}
func (f *fixture) CountPurged(entries int) { f.purged += entries }

func (f *fixture) Reserve(pipeline.Pending, state.QuotaOf, inode.Usage) error  { return f.quotaErr }
func (f *fixture) ReserveInDir(pipeline.Pending, inode.Ino, inode.Usage) error { return f.quotaErr }

// remove removes files and empty directories, as one process.
func (f *fixture) remove(paths ...string) {
	for _, p := range paths {
		a, _ := f.State.Attr(f.At(p))
		remove := &state.Remove{Parent: f.At(path.Dir(p)), Name: path.Base(p), Dir: a.Kind == inode.Dir}
		op := f.k.RemoveOp(remove, &wire.Remover{Pid: 1})
		f.Run() // the upgrade
		res := f.Apply(op)
		f.k.Changed(&res)
	}
}

// trashFiles creates and removes files of 100 bytes.
func (f *fixture) trashFiles(names ...string) {
	for _, name := range names {
		f.Create(name, 0, 100)
		f.remove(name)
	}
}

// trashTree creates and removes a directory with files.
func (f *fixture) trashTree(dir string, files int) {
	f.Mkdir(dir)
	var paths []string
	for i := range files {
		paths = append(paths, fmt.Sprint(dir, "/", i))
		f.Create(paths[i], 0, 0)
	}
	f.remove(append(paths, dir)...)
}

func (f *fixture) tick(after time.Duration) {
	f.Advance(after)
	f.k.Tick()
	f.Run()
}

func (f *fixture) wantBytes(want uint64) {
	f.T.Helper()
	if got := f.k.Status().Bytes; got != want {
		f.T.Fatalf("%d bytes in the trash, want %d", got, want)
	}
}

func (f *fixture) root() Tool { return Tool{Caller: &access.Caller{Tree: f.State}} }

// outcome is the answer to a job. err is wait.ErrWaiting until that has come.
type outcome struct {
	reply *wire.TrashWorkReply
	err   error
}

func (f *fixture) start(job func(Tool, *wire.TrashWorkArgs, func(*wire.TrashWorkReply, error)), paths ...string) *outcome {
	o := &outcome{err: wait.ErrWaiting}
	job(f.root(), &wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: paths}, func(r *wire.TrashWorkReply, err error) {
		o.reply, o.err = r, err
	})
	return o
}

func (f *fixture) want(o *outcome, err error) *wire.TrashWorkReply {
	f.T.Helper()
	if f.Run(); !errors.Is(o.err, err) {
		f.T.Fatalf("got %v, want %v", o.err, err)
	}
	return o.reply
}

func TestRemovalIsOneThatAllMastersSupport(t *testing.T) {
	for lacks, want := range map[wire.Features]state.Op{
		wire.Trash | wire.TrashV2: &state.Remove{}, wire.TrashV2: &state.Discard{},
		wire.TenantTrash: &state.DiscardBy{}, 0: &state.DiscardBy{},
	} {
		f := newFixture(t, Config{})
		f.Lacks = lacks
		f.k.RemoveOp(&state.Remove{}, nil)
		op := f.k.RemoveOp(&state.Remove{}, &wire.Remover{})
		upgrades := map[wire.Features]int{wire.TenantTrash: 1, 0: 2}[lacks]
		if f.Run(); op.Code() != want.Code() || len(f.Logged) != upgrades || f.State.Trash().Upgraded() != (upgrades > 0) {
			t.Errorf("without features %#x: %v after %v", lacks, op, f.Logged)
		}
	}
}

func TestJobsWaitForUpgrade(t *testing.T) {
	f := newFixture(t, Config{})
	f.Lacks = wire.TrashV2
	f.trashFiles("f")
	retried := false
	if ready, err := f.k.AwaitUpgrade(nil); ready || !errors.Is(err, status.Again) {
		t.Fatalf("with an older master: %v, %v", ready, err)
	}
	f.Lacks = 0
	if ready, err := f.k.AwaitUpgrade(func() { retried = true }); ready || err != nil {
		t.Fatalf("before the upgrade: %v, %v", ready, err)
	}
	f.Run()
	if ready, _ := f.k.AwaitUpgrade(nil); !ready || !retried {
		t.Fatalf("after the upgrade: ready %v, retried %v", ready, retried)
	}
}

func TestExpiry(t *testing.T) {
	f := newFixture(t, Config{})
	for i := range BatchSize + 1 {
		f.trashFiles(fmt.Sprint(i))
	}
	f.tick(59 * time.Minute)
	f.grace = true
	f.tick(2 * time.Minute)
	f.wantBytes(100 * (BatchSize + 1))
	f.grace = false
	f.tick(0)
	if f.wantBytes(0); f.purged <= BatchSize || len(f.forgotten) <= BatchSize {
		t.Fatalf("%d were counted, and %d forgotten", f.purged, len(f.forgotten))
	}
}

func TestWritesBelowLowWaterDisplaceTrash(t *testing.T) {
	for noReclaim, want := range map[bool]uint64{false: 100, true: 200} {
		f := newFixture(t, Config{NoReclaim: noReclaim})
		f.trashFiles("a", "b")
		f.tick(checkInterval)
		f.free = totalSpace / lowWater
		f.tick(checkInterval)
		f.wantBytes(200)
		f.free--
		f.tick(checkInterval)
		f.wantBytes(want)
	}
}

func TestAbsentSpaceDisplacesNoTrash(t *testing.T) {
	f := newFixture(t, Config{})
	f.trashFiles("a", "b")
	f.away = true
	for _, f.free = range []uint64{totalSpace, totalSpace / lowWater, totalSpace / lowWater / 2} {
		f.tick(checkInterval)
	}
	f.wantBytes(200)
	f.k.Reclaim(1, func(error) {}) // a write without room takes what it needs, and not up to the mark
	f.tick(checkInterval)
	f.wantBytes(100)
}

func TestReclaim(t *testing.T) {
	f := newFixture(t, Config{})
	reclaim := func(want error, left uint64) {
		t.Helper()
		o := &outcome{err: wait.ErrWaiting}
		f.k.Reclaim(1, func(err error) { o.err = err })
		f.want(o, want)
		f.wantBytes(left)
	}
	f.trashFiles("a")
	if f.k.CheckReclaimable(100) != nil || f.k.CheckReclaimable(1<<20) == nil {
		t.Fatal("the trash has 100 bytes")
	}
	f.disks = map[chunk.Server][]wire.Disk{2: {{Total: totalSpace}}}
	reclaim(status.NoSpace, 100) // nothing of it is on the full chunkserver
	f.disks[1] = []wire.Disk{{ID: 6, Total: totalSpace}, {ID: 7, Total: totalSpace, Free: totalSpace}}
	reclaim(status.NoSpace, 100) // nor on the full disk
	f.disks[1][1].Free = 0
	reclaim(nil, 0)
	reclaim(nil, 0) // the space is about to be free
	f.Advance(freeDelay)
	reclaim(status.NoSpace, 0)
	f.wantEvictions("space")
}

// wantEvictions checks that the events account for all entries that were purged.
func (f *fixture) wantEvictions(cause string) {
	f.T.Helper()
	if n := len(f.Events); n == 0 || f.Events[n-1].ID != cause || !strings.HasSuffix(f.Events[n-1].Text, fmt.Sprint(": ", f.purged)) {
		f.T.Fatalf("%d entries were purged for %s; events: %+v", f.purged, cause, f.Events)
	}
}

func TestOneDirectoryIsRestoredAtATime(t *testing.T) {
	const a, b = 5000, 10
	f := newFixture(t, Config{})
	f.trashTree("a", a)
	f.trashTree("b", b)
	first, second := f.start(f.k.Restore, "a"), f.start(f.k.Restore, "b")
	f.grace = true // Tick fills no directory
	f.want(first, wait.ErrWaiting)
	f.want(second, wait.ErrWaiting)
	complete := false
	f.k.AwaitRestore(f.Waits().Group(func() { complete = true }), f.At("a"))
	if f.At("a") == 0 || f.At("b") != 0 || f.k.Grantable(1, f.At("a"), inode.R) != 0 {
		t.Fatal("a must have its name and no capabilities, and b must wait")
	}
	f.grace = false
	f.tick(0)
	if x, y := f.want(first, nil).Inodes, f.want(second, nil).Inodes; x != a+1 || y != b+1 || !complete {
		t.Fatalf("restored %d and %d inodes; complete: %v", x, y, complete)
	}
}

func TestRestoreNeedsQuota(t *testing.T) {
	f := newFixture(t, Config{})
	f.Apply(&state.SetQuota{Of: state.QuotaOf{Kind: state.UserQuota, ID: 9}, Limits: state.HardLimit(inode.UsedInodes)})
	f.trashFiles("f")
	f.quotaErr = status.QuotaExceeded
	if r := f.want(f.start(f.k.Restore, "f"), nil); r.Items[0].Code != uint32(status.QuotaExceeded) || f.At("f") != 0 {
		t.Fatalf("without room: %+v", r)
	}
	f.quotaErr, f.Caps[inode.Root] = nil, inode.D
	if r := f.want(f.start(f.k.Restore, "f"), nil); r.Items[0].To != "f" || r.Bytes != 100 || f.Caps[inode.Root] != 0 {
		t.Fatalf("with room: %+v; the mount holds %v", r, f.Caps)
	}
}

func TestJobAnswersInPartsAndEndsWithLeadership(t *testing.T) {
	f := newFixture(t, Config{})
	f.trashFiles("a", "b", "c")
	o := f.start(f.k.Purge, "a", "b")
	f.Advance(PartTime + 1)
	if r := f.want(o, nil); !r.More || r.Done != 1 || r.Bytes != 100 {
		t.Fatalf("the first part is %+v", r)
	}
	o = f.start(f.k.Purge, "b", "c")
	f.k.Close()
	f.want(o, status.NotLeader)
	f.wantBytes(100)
}

func TestListingContinuesUntilItExpires(t *testing.T) {
	f := newFixture(t, Config{})
	f.trashFiles("a", "b", "c")
	args := &wire.TrashListArgs{Ino: uint64(inode.Root), Max: 1}
	var paths []string
	for range 2 {
		r, err := f.k.List(f.root(), args)
		if err != nil {
			t.Fatal(err)
		}
		paths, args.From = append(paths, r.Entries[0].Path), r.Next
	}
	f.tick(planKeep + 1)
	if _, err := f.k.List(f.root(), args); !errors.Is(err, status.Stale) || !slices.Equal(paths, []string{"a", "b"}) {
		t.Fatalf("listed %v, and then: %v", paths, err)
	}
}

func TestOnlyHoldersWriteInTrash(t *testing.T) {
	f := newFixture(t, Config{})
	ino := f.Create("f", 0, 0)
	f.Apply(&state.Discard{Remove: state.Remove{Parent: inode.Root, Name: "f", Hold: []uint64{pipelinetest.Session}}})
	const both, other = inode.R | inode.W, pipelinetest.Session + 1
	if f.k.CheckWritable(pipelinetest.Session, ino) != nil || f.k.Grantable(pipelinetest.Session, ino, both) != both {
		t.Error("the session that has it open may not write")
	}
	if !errors.Is(f.k.CheckWritable(other, ino), status.ReadOnly) || f.k.Grantable(other, ino, both) != inode.R {
		t.Error("another session may write")
	}
}

// A master that may be behind does not know what users have restored, and a recovered one never will.
func TestExpiryWaitsForLostHistory(t *testing.T) {
	held := true
	f := newFixture(t, Config{Held: func() bool { return held }})
	f.trashFiles("a")
	f.tick(2 * time.Hour)
	f.wantBytes(100)
	f.Apply(&state.BeginTerm{Epoch: 1002, Recovered: true})
	held = false
	f.tick(afterRecovery - time.Hour)
	f.wantBytes(100)
	f.tick(2 * time.Hour)
	f.wantBytes(0)
}

// A file that was restored from a snapshot and removed again is in the trash twice.
func TestReclaimFreesWhatOnlyTheTrashShares(t *testing.T) {
	f := newFixture(t, Config{})
	f.Apply(&state.UpgradeTrash{})
	f.Apply(&state.CreateSnap{Root: inode.Root, Name: "empty"})
	f.Create("a", 0, 1000)
	f.Create("b", 0, 1000)
	f.Apply(&state.Share{From: f.At("a"), To: f.At("b"), Count: 1, Size: 1000})
	reclaim := func(want error) {
		t.Helper()
		o := &outcome{err: wait.ErrWaiting}
		f.k.Reclaim(1, func(err error) { o.err = err })
		f.want(o, want)
	}
	f.remove("a")
	once := size(f.State)
	reclaim(status.NoSpace)
	if f.remove("b"); f.k.CheckReclaimable(once) != nil || f.k.CheckReclaimable(once+1) == nil {
		t.Error("the chunk must count once")
	}
	reclaim(nil)
	f.wantBytes(0)
}

func TestReclaimCountsNothingThatASnapshotHas(t *testing.T) {
	f := newFixture(t, Config{})
	f.Apply(&state.UpgradeTrash{})
	f.Create("held", 0, 1000)
	f.Apply(&state.CreateSnap{Root: inode.Root, Name: "s"})
	f.remove("held")
	o := &outcome{err: wait.ErrWaiting}
	f.k.Reclaim(1, func(err error) { o.err = err })
	f.want(o, status.NoSpace)
	f.wantBytes(1000)
	if f.trashFiles("free"); f.k.CheckReclaimable(100) != nil || f.k.CheckReclaimable(1000) == nil {
		t.Fatal("the trash can free the file of 100 bytes, and no other")
	}
}

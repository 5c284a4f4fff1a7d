package removers

import (
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
)

// table has the threads 10 to 19 in process 1, 20 to 29 in process 2, and so on.
func table(now *time.Time) *Table {
	*now = time.Unix(1e9, 0)
	return &Table{
		Find: func(thread uint32) Process { return Process{Pid: thread / 10, Started: 77, Command: "p"} },
		Now:  func() time.Time { return *now },
	}
}

func TestCauses(t *testing.T) {
	const dir, db, file = 1, 2, 3
	for name, c := range map[string]struct {
		calls func(*Table)
		want  inode.Cause
	}{
		"a file of its own": {func(r *Table) { r.Created(10, dir, "f", file, false) }, inode.Unlinked},
		"a lock file":       {func(r *Table) { r.Created(10, dir, "f", file, true) }, inode.Temporary},
		"another's":         {func(r *Table) { r.Created(20, dir, "f", file, true) }, inode.Unlinked},
		"elsewhere":         {func(r *Table) { r.Created(10, db, "f", file, true) }, inode.Unlinked},
		"a journal":         {func(r *Table) { r.Created(10, dir, "f", file, false); r.Locked(10, db, true) }, inode.Journal},
		"the database":      {func(r *Table) { r.Created(10, dir, "f", db, false); r.Locked(10, db, true) }, inode.Unlinked},
		"made under a lock": {func(r *Table) { r.Locked(10, db, true); r.Created(10, dir, "f", file, false) }, inode.Unlinked},
		"after the lock": {func(r *Table) {
			r.Created(10, dir, "f", file, false)
			r.Locked(10, db, true)
			r.Locked(10, db, false)
		}, inode.Unlinked},
	} {
		r := table(new(time.Time))
		c.calls(r)
		if got := r.Removing(10, 0, dir, "f").Cause; got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// TestWriteAheadLog: the last process that closes a database removes its log, whichever has created it.
func TestWriteAheadLog(t *testing.T) {
	const dir, db, shm = 1, 2, 3
	r := table(new(time.Time))
	r.Locked(10, db, true)
	r.Locked(10, shm, true)
	r.Locked(10, shm, false)
	if wal, other := r.Removing(10, 0, dir, "db-wal"), r.Removing(10, 0, dir, "notes"); wal.Cause != inode.Journal || other.Cause != inode.Unlinked {
		t.Errorf("the log: %v, another file: %v", wal.Cause, other.Cause)
	}
	r.Locked(10, db, false)
	if got := r.Removing(10, 0, dir, "db-wal").Cause; got != inode.Unlinked {
		t.Errorf("rm of a log that is needed: %v", got)
	}
}

func TestRuns(t *testing.T) {
	var now time.Time
	r := table(&now)
	first := r.Removing(10, 5, 1, "a")
	r.Named(20, 1) // another process
	r.Named(10, 2) // another directory
	now = now.Add(pause)
	if got := r.Removing(11, 5, 1, "b"); got != first || first.Pid != 1 || first.Uid != 5 {
		t.Errorf("another thread goes on as %+v, the first was %+v", got, first)
	}
	r.Named(12, 1)
	if got := r.Removing(10, 5, 1, "c"); !got.Anew || r.Removing(10, 5, 1, "d").Anew {
		t.Errorf("only the first removal behind a new name begins anew: %+v", got)
	}
	now = now.Add(pause + 1)
	if got := r.Removing(10, 5, 1, "e"); got.Run == first.Run {
		t.Errorf("the same run after a pause: %+v", got)
	}
}

func TestBounded(t *testing.T) {
	r := table(new(time.Time))
	for i := range uint32(3 * most) {
		r.Removing(10*i+10, 0, inode.Ino(i), "f")
	}
	if len(r.threads) > most || len(r.runs) > most || len(r.dirs) > most {
		t.Errorf("%d threads, %d runs, %d directories", len(r.threads), len(r.runs), len(r.dirs))
	}
}

func TestFindProcess(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if p := findProcess(uint32(unix.Gettid())); p.Pid != uint32(os.Getpid()) || p.Command == "" || p.Started == 0 {
		t.Errorf("%+v", p)
	}
	if p := findProcess(0); p != (Process{}) {
		t.Errorf("a thread of another namespace: %+v", p)
	}
	const stat = "42 (a) (b c) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 1234 20\n"
	if p := parseStat(stat); p != (Process{42, 1234, "a) (b c"}) {
		t.Errorf("%+v", p)
	}
}

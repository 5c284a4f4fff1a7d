package locks

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/status"
)

// postponed has a session claim a write lock on each of the inodes 1 to 1000.
func postponed(t *testing.T, tab *Table, session uint64) {
	t.Helper()
	var claims []lockset.Lock
	for ino := range inode.Ino(1000) {
		claims = append(claims, lockset.Lock{Ino: ino + 1, Type: lockset.Write, End: 9})
	}
	if tab.Expect(session); !tab.Postpone(session, "", claims) {
		t.Fatal("the claims are not postponed")
	}
}

func on(ino inode.Ino, r Request) Request {
	r.Ino = ino
	return r
}

// TestPostponedClaimsCount: a postponed claim is a lock, and a request enters only those on its own file.
func TestPostponedClaimsCount(t *testing.T) {
	tab := New()
	postponed(t, tab, 1)
	mustSet(t, tab, on(500, posix(2, Read, 0, 9)), status.NotWaited)
	mustSet(t, tab, on(5000, posix(2, Write, 0, 9)), status.OK)
	mustSet(t, tab, claimOf(1, lockset.Lock{Ino: 600, Type: lockset.Free, End: 9}), status.OK)
	if held, _ := tab.Len(); held != 1000 || len(tab.list) != 2 {
		t.Errorf("%d locks, and %d files are entered", held, len(tab.list))
	}
	tab.Settle(700)
	mustSet(t, tab, on(600, posix(2, Write, 0, 9)), status.OK)
	tab.CloseSession(1)
	if held, _ := tab.Len(); held != 2 || len(tab.backlogs.list) != 0 {
		t.Errorf("%d locks are left", held)
	}
}

func TestPostponedClaimsInConflict(t *testing.T) {
	tab := New()
	postponed(t, tab, 1)
	postponed(t, tab, 2)
	tab.Settle(2000)
	if refused := tab.TakeRefused(); !slices.Equal(refused, []uint64{2}) {
		t.Errorf("refused: %v", refused)
	}
	if kept, _ := tab.Reclaim(2, []Request{posix(2, Write, 0, 9)}, false); kept {
		t.Error("the session is not told")
	}
}

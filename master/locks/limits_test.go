package locks

import (
	"math"
	"testing"

	"github.com/varvefs/varve/status"
)

func (n *node) depth() int {
	if n == nil {
		return 0
	}
	return 1 + max(n.left.depth(), n.right.depth())
}

// An unlock that splits a lock adds one. What adds none works at the limit.
func TestFullFile(t *testing.T) {
	tab := New()
	mustSet(t, tab, posix(1, Write, 0, math.MaxUint64), status.OK)
	for i := uint64(1); i < maxPerFile; i++ {
		_, _ = tab.Set(posix(1, Free, 4*i, 4*i))
	}
	if depth := tab.list[0].held[Write].depth(); depth > 48 || tab.held != maxPerFile {
		t.Errorf("%d locks in a tree of depth %d", tab.held, depth)
	}
	mustSet(t, tab, posix(1, Free, 1, 1), status.NoSpace)
	mustSet(t, tab, posix(2, Read, 4, 4), status.NoSpace)
	mustSet(t, tab, waiting(posix(2, Read, 0, 0), 1), status.NoSpace)
	mustSet(t, tab, posix(1, Read, 0, 3), status.OK)
	mustSet(t, tab, posix(1, Write, 8, 8), status.OK)
	mustSet(t, tab, posix(2, Read, 4, 4), status.OK)
}

func TestLongQueue(t *testing.T) {
	tab := New()
	for o := range uint64(maxPerFile) {
		_, _ = tab.Set(Request{Lock: Lock{Owner: Owner{1, o}, Type: Write}, Wait: true, Token: o, Tag: o})
	}
	for o := range uint64(maxPerFile - 1) {
		_, woken := tab.Set(Request{Lock: Lock{Owner: Owner{1, o}, Type: Free}})
		if len(woken) != 1 || woken[0].Tag != o+1 {
			t.Fatalf("after %d come %v", o, woken)
		}
	}
}

func TestTenantsLeaveRoom(t *testing.T) {
	tab, next := New(), uint64(0)
	lock := func(tenant string, session uint64) Request {
		next += 2
		r := posix(session, Read, next, next)
		r.Tenant = tenant
		return r
	}
	mustSet(t, tab, lock("a", 1), status.OK)
	tab.tenants["a"].count += maxPerTenant - 1
	mustSet(t, tab, lock("a", 2), status.NoSpace)
	mustSet(t, tab, lock("b", 3), status.OK)
	tab.CloseSession(1)
	mustSet(t, tab, lock("a", 2), status.OK)

	tab.held += maxLocks - reserved
	for range smallTenant - 1 {
		mustSet(t, tab, lock("b", 3), status.OK)
	}
	mustSet(t, tab, lock("b", 3), status.NoSpace)
	mustSet(t, tab, lock("c", 4), status.OK)
	tab.Expect(5)
	if kept, _ := tab.Reclaim(5, []Request{lock("b", 5)}, false); !kept {
		t.Error("a session has lost its locks since it came back last")
	}
}

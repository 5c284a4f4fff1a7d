package confine

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// drained is what a Drain has come to.
type drained struct {
	done bool
	late string
}

// propose begins a Drain for the credential of the mount.
func (mt *mount) propose(next auth.Rule) *drained {
	d, rules := &drained{}, map[string]*auth.Rule{mt.credential: &next}
	mt.m.Drain(func(name string) *auth.Rule { return rules[name] },
		func(late []string) { *d = drained{true, strings.Join(late, ",")} })
	return d
}

func TestNarrowedRoot(t *testing.T) {
	f := newFixture(t)
	mt, bystander := f.mount(auth.Rule{}), f.mount(auth.Rule{})
	mt.root = f.dir
	mt.take(rw, f.file, f.kept)
	next := auth.Rule{Root: f.dir}
	d := mt.propose(next)
	is(t, "told to go on writing", mt.conn.told.Pending && !mt.conn.told.Rule.ReadOnly, true)
	is(t, "another credential is told", bystander.conn.told, nil)
	is(t, "barred before it has answered", mt.Barred(f.kept), false)

	mt.conn.accept()
	f.Advance(ruleChangePoll)
	is(t, "while the mount writes", *d, drained{})
	is(t, "barred outside the next root", mt.Barred(f.kept), true)
	is(t, "barred inside", mt.Barred(f.file), false)

	mt.answer()
	f.Advance(ruleChangePoll)
	is(t, "when it has written", *d, drained{done: true})
	mt.SetRule(&next)
	is(t, "reached outside", mt.Reaches(f.kept), false)
	f.Run()
	is(t, "outside", mt.holds(f.kept), 0)
	is(t, "inside", mt.holds(f.file), inode.R)
	is(t, "the connection", mt.conn, nil)
}

func TestMountThatWillBeLockedOutStopsWriting(t *testing.T) {
	f := newFixture(t)
	for _, next := range []auth.Rule{{Root: f.dir}, {Root: f.own, From: []auth.Network{{Bits: 128}}}} {
		mt := f.mount(auth.Rule{})
		mt.propose(next)
		is(t, "read-only", mt.conn.told.Rule.ReadOnly, true)
	}
}

func TestLateMountLosesItsWrites(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.take(rw, f.kept)
	d, old := mt.propose(auth.Rule{Root: f.dir}), mt.conn
	mt.conn = &conn{}
	old.accept()
	f.Advance(ruleChangeLimit - ruleChangePoll)
	is(t, "told on its new connection", mt.conn.told != nil, true)
	is(t, "before the limit", *d, drained{})
	f.Advance(ruleChangePoll)
	is(t, "at the limit", *d, drained{true, "host:/mnt"})
	mt.SetRule(&auth.Rule{Root: f.dir})
	is(t, "W is seized", slices.Contains(mt.seized, f.kept), true)
}

func TestRuleThatIsNotLoggedIsWithdrawn(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.propose(auth.Rule{Root: f.own, MapAll: &auth.User{Uid: 500, Gid: 50}})
	is(t, "writes root's file before it has answered", mt.MayWrite(f.file), true)
	mt.conn.accept()
	f.Advance(ruleChangePoll)
	is(t, "writes it under the announced rule", mt.MayWrite(f.file), false)
	f.Advance(ruleChangeLimit)
	is(t, "writes it afterwards", mt.MayWrite(f.file), true)
	is(t, "pending", mt.conn.told.Pending, false)
}

func TestSessionBeginsDuringARuleChange(t *testing.T) {
	for _, logErr := range []error{nil, pipeline.ErrDeposed} {
		f := newFixture(t)
		away := f.mount(auth.Rule{})
		away.conn, away.absent, f.LogErr = nil, true, logErr
		is(t, "with an absent mount", *away.propose(auth.Rule{Root: f.dir}), drained{done: true})
		mt, woken := f.mount(auth.Rule{}), false
		f.Waits().Until(wait.For(wait.RuleApplied), func() { woken = true })
		is(t, "held back", f.m.RulePending() && mt.Barred(f.file), true)
		f.Run()
		is(t, "held back afterwards", f.m.RulePending() || mt.Barred(f.file) || !woken, false)
	}
}

func TestReadOnlyRuleEndsExclusiveLocks(t *testing.T) {
	for _, kind := range []locks.Type{locks.Read, locks.Write} {
		f := newFixture(t)
		mt := f.mount(auth.Rule{})
		is(t, "the lock", mt.lock(f.file, kind), status.OK)
		mt.SetRule(&auth.Rule{Root: f.own, ReadOnly: true})
		f.Run()
		is(t, "lost", mt.lostLock, kind == locks.Write)
	}
}

func TestWriteOutLastsForOneConnection(t *testing.T) {
	mt := newFixture(t).mount(auth.Rule{})
	mt.WriteOut()
	is(t, "writing out", mt.WritingOut() && mt.conn.told.Rule.ReadOnly, true)
	mt.conn = &conn{}
	is(t, "on the next connection", mt.WritingOut(), false)
}

// TestRevokedCredential: a new leader finds a session that its predecessor has not come to end.
func TestRevokedCredential(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{Root: inode.Root})
	f.Apply(&state.RevokeCredential{Name: mt.credential})
	f.caps = caps.New()
	f.m.Reset(f.caps, locks.New())
	mt.Session = f.m.Join(mt.id, mt.credential, mt)
	f.caps.Join(mt.id)
	is(t, "anything is reached", slices.ContainsFunc(inos(inode.Root, f.own, f.file), mt.Reaches), false)
	mt.changes(NoInodes, &wire.Reserve{}, status.ReadOnly)
}

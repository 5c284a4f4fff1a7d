package confine

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	recallLimit = time.Minute
	rw          = inode.R | inode.W
)

// fixture is a Manager over the tree /own/d/f, /own/g and /other/secret.
type fixture struct {
	caps *caps.Table
	*pipelinetest.Host
	m      *Manager
	woken  []locks.Woken
	tokens bool // of ended leases may still write; wait.Never ends the wait for them

	own, dir, file, kept, other, secret inode.Ino
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t)}
	f.m = New(f, Config{RecallLimit: recallLimit, MaxRevoked: 4, Log: slog.New(slog.DiscardHandler)})
	f.caps = caps.New()
	f.m.Reset(f.caps, locks.New())
	f.m.SetState(f.State)
	f.own, f.dir, f.other = f.Mkdir("/own"), f.Mkdir("/own/d"), f.Mkdir("/other")
	f.file, f.kept, f.secret = f.Create("/own/d/f", 0, 10), f.Create("/own/g", 0, 0), f.Create("/other/secret", 0, 0)
	return f
}

func (f *fixture) Nanos() int64                        { return f.Now().UnixNano() }
func (f *fixture) WakeLocks(woken []locks.Woken)       { f.woken = append(f.woken, woken...) }
func (f *fixture) AwaitRestore(*wait.Group, inode.Ino) {}

func (f *fixture) AwaitVoided(_, _ inode.Ino, retry func()) error {
	if !f.tokens {
		return nil
	}
	f.Waits().Until(wait.For(wait.Never), retry)
	return wait.ErrWaiting
}

func (f *fixture) CheckTrashTime(uid *uint32, seconds uint32) error {
	if uid != nil && seconds > 100 {
		return status.Perm
	}
	return nil
}

func is[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// mount is a Mount with its Session. It answers nothing by itself.
type mount struct {
	*Session
	f      *fixture
	root   inode.Ino
	conn   *conn
	seized []inode.Ino
	asked  []*caps.Revocation

	gone, absent, evicted, lostLock bool
}

// conn keeps the last thing that it was told.
type conn struct {
	told   *wire.RuleChange
	accept func()
}

func (c *conn) Tell(m *wire.RuleChange, accepted func()) { c.told, c.accept = m, accepted }

// mount opens a session with a credential of its own, for /own unless the rule has a root.
func (f *fixture) mount(rule auth.Rule) *mount {
	n := len(f.State.Sessions())
	name, key := fmt.Sprint("c", n), auth.PublicKey{byte(n)}
	rule.Root = cmp.Or(rule.Root, f.own)
	f.Apply(&state.AddCredential{Name: name, Key: key, Rule: rule})
	id := f.Apply(&state.ConfinedOpen{Key: key, Root: rule.Root}).Session
	mt := &mount{f: f, root: rule.Root, conn: &conn{}}
	mt.Session = f.m.Join(id, name, mt)
	f.caps.Join(id)
	return mt
}

func (mt *mount) Info() Info     { return Info{View: View{Root: mt.root}, Host: "host", Mount: "/mnt"} }
func (mt *mount) IP() netip.Addr { return netip.MustParseAddr("192.0.2.1") }
func (mt *mount) Gone() bool     { return mt.gone }
func (mt *mount) Absent() bool   { return mt.absent }
func (mt *mount) Ending() bool   { return mt.evicted }
func (mt *mount) LogLostLock()   { mt.lostLock = true }
func (mt *mount) Disconnect()    { mt.conn = nil }
func (mt *mount) Evict(string)   { mt.conn, mt.gone, mt.evicted = nil, true, true }

func (mt *mount) Conn() Conn {
	if mt.conn == nil {
		return nil
	}
	return mt.conn
}

func (mt *mount) Seize(ino inode.Ino, keep inode.Rights) {
	mt.seized = append(mt.seized, ino)
	mt.f.caps.Keep(ino, mt.id, keep)
}

func (mt *mount) Revoke(w *wait.Group, ino inode.Ino, keep inode.Rights) {
	if mt.gone {
		mt.Seize(ino, keep)
		return
	}
	mt.f.caps.Revoke(ino, mt.id, keep, mt.f.Nanos(), w.Add())
	mt.f.caps.Send(1, mt.f.Nanos(), func(_ uint64, list []*caps.Revocation) bool {
		mt.asked = append(mt.asked, list...)
		return true
	})
}

// answer gives back what the mount has been asked for so far.
func (mt *mount) answer() {
	for _, r := range mt.asked {
		mt.Answered(r.Ino)
		mt.f.caps.Answered(mt.id, r)
	}
	mt.asked = nil
}

func (mt *mount) take(rights inode.Rights, list ...inode.Ino) {
	for _, ino := range list {
		mt.f.caps.Add(ino, mt.id, rights)
	}
}

// holds is what the mount has, and is not being asked for.
func (mt *mount) Drop(ino inode.Ino) { mt.f.caps.Keep(ino, mt.id, 0) }

func (mt *mount) holds(ino inode.Ino) inode.Rights { return mt.f.caps.Holds(ino, mt.id) }

func (mt *mount) lock(ino inode.Ino, kind locks.Type) status.Code {
	k := locks.Lock{Owner: locks.Owner{Session: mt.id}, Type: kind, End: 9}
	code, _ := mt.m.locks.Set(locks.Request{Ino: ino, Lock: k, Wait: true})
	return code
}

// try passes a request through the checks in the order of the loop.
func (mt *mount) try(q Request) (err error) {
	if q.Inodes, err = mt.Admit(q.Scope, q.Message); err != nil {
		return err
	}
	if q.Reads {
		return mt.Check(q)
	}
	return mt.CheckChange(q, &change{op: func() error { return wait.ErrWaiting }})
}

func (mt *mount) reads(scope *Scope, m wire.Message, want status.Code) {
	mt.f.T.Helper()
	is(mt.f.T, fmt.Sprintf("%T%+v", m, m), status.CodeOf(mt.try(Request{Scope: scope, Message: m, Reads: true})), want)
}

func (mt *mount) changes(scope *Scope, m wire.Message, want status.Code) {
	mt.f.T.Helper()
	is(mt.f.T, fmt.Sprintf("%T%+v", m, m), status.CodeOf(mt.try(Request{Scope: scope, Message: m})), want)
}

// commits returns what the checks leave of a commit under W.
func (mt *mount) commits(file wire.CommitFile) wire.CommitFile {
	mt.f.T.Helper()
	m := &wire.Commit{Files: []wire.CommitFile{file}}
	mt.take(rw, file.Ino)
	mt.changes(Filtered, m, status.OK)
	return m.Files[0]
}

func question[Args any](what string, args Args) *wire.Admin {
	text, _ := json.Marshal(args)
	return &wire.Admin{What: what, Args: text}
}

// change is a Change that is logged when op lets it, and applied when the test says so.
type change struct {
	op       func() error
	apply    func()
	logged   bool
	since    time.Time
	deferred []func()
}

func (c *change) Logged() bool         { return c.logged }
func (c *change) Defer(release func()) { c.deferred = append(c.deferred, release) }

func (c *change) Retry() {
	c.release()
	c.logged = c.op() == nil
}

func (c *change) DrainingSince(first time.Time) time.Time {
	c.since = cmp.Or(c.since, first)
	return c.since
}

func (c *change) release() {
	for _, f := range c.deferred {
		f()
	}
	c.deferred = nil
}

// rename begins a rename by a holder of the cluster key.
func (f *fixture) rename(from, to string, flags uint32) *change {
	m := &wire.Rename{Name: path.Base(from), NewName: path.Base(to), Flags: flags}
	m.Parent, m.NewParent = f.At(path.Dir(from)), f.At(path.Dir(to))
	c, ds := &change{}, DeparturesOf(m)
	c.op = func() error { return f.m.DrainRename(c, nil, ds) }
	c.apply = func() {
		f.T.Helper()
		is(f.T, "the rename is logged", c.logged, true)
		res := f.Apply(&state.Rename{
			Parent: m.Parent, Name: m.Name, NewParent: m.NewParent, NewName: m.NewName, Flags: flags,
		})
		c.release()
		f.m.Renamed(nil, ds, &res)
	}
	c.Retry()
	return c
}

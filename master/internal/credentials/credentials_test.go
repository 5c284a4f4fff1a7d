package credentials

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fixture is a Manager with the credential "a" for /a, whose key is key(1).
type fixture struct {
	*pipelinetest.Host
	m       *Manager
	mounts  []Mount
	did     []string // to sessions
	next    func(string) *auth.Rule
	drained func()
	late    []string // for a drain
	near    bool     // a step of the clock is about to be confirmed
	old     string
}

func (f *fixture) Mounts() []Mount { return slices.Clone(f.mounts) }
func (f *fixture) Changed()        {}

func (f *fixture) OldServer(wire.Features) string { return f.old }
func (f *fixture) Limits(string) *wire.RateLimits { return nil }

func (f *fixture) Drain(next func(string) *auth.Rule, done func([]string)) {
	f.next, f.drained = next, func() { done(f.late) }
}

func (f *fixture) UpcomingTime() int64 {
	if f.near {
		return f.Now().UnixNano()
	}
	return f.TrustedTime()
}

func (f *fixture) session(id uint64) *Mount {
	return &f.mounts[slices.IndexFunc(f.mounts, func(m Mount) bool { return m.Session == id })]
}

func (f *fixture) WriteOut(session uint64) {
	f.did = append(f.did, fmt.Sprint("write out ", session))
	f.session(session).WritingOut = true
}

func (f *fixture) End(session uint64, why string) {
	f.did = append(f.did, fmt.Sprint("end ", session, ": ", why))
	f.mounts = slices.DeleteFunc(f.mounts, func(m Mount) bool { return m.Session == session })
	f.Log(&state.SessionClose{ID: session}, nil)
}

func (f *fixture) Reconnect(session uint64, rule *auth.Rule) {
	f.did = append(f.did, fmt.Sprint("reconnect ", session))
	f.session(session).Rule, f.session(session).WritingOut = rule, false
}

func key(n byte) auth.PublicKey { return auth.PublicKey{n} }

var here, there = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.9.0.1")

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t)}
	f.m = New(f, f.State)
	f.Mkdir("/a")
	f.Mkdir("/a/b")
	f.expect(f.add("a", key(1)), nil)
	return f
}

var errPending = errors.New("the order is not done")

// order makes an Order, and the function that lets everything run and returns its error.
func (f *fixture) order() (Order, func() error) {
	err := errPending
	return Order{By: "me", Done: func(_ *wire.CredentialInfo, e error) { err = e }}, func() error {
		f.Run()
		return err
	}
}

func (f *fixture) add(name string, k auth.PublicKey) error {
	o, outcome := f.order()
	f.m.Add(&wire.CredentialArgs{Name: name, Key: k.String()}, f.At("/a"), o)
	return outcome()
}

func (f *fixture) change(args wire.CredentialArgs, root inode.Ino) error {
	o, outcome := f.order()
	args.Name, f.drained = "a", func() {}
	f.m.Change(&args, root, o)
	f.drained()
	return outcome()
}

func (f *fixture) rotate(args wire.RotateArgs) error {
	o, outcome := f.order()
	args.Name = "a"
	f.m.Rotate(&args, o)
	return outcome()
}

func (f *fixture) revoke() error {
	o, outcome := f.order()
	f.m.Revoke("a", o)
	return outcome()
}

// begin asks for a session; they are numbered from 2 on. *err is set when the answer is there.
func (f *fixture) begin(k auth.PublicKey, addr netip.Addr, root string, err *error) {
	who := Mount{Key: k, Addr: addr, Root: f.At(root)}
	var c *state.Credential
	if c, *err = f.m.Admit(who); *err != nil {
		return
	}
	f.m.Open(c, addr, &state.ConfinedOpen{Key: k, Root: who.Root}, func(res state.Result, e error) {
		if *err = e; e == nil && res.Code != status.OK {
			*err = res.Code
		} else if e == nil {
			who.Session, who.Credential, who.Rule = res.Session, c.Name, &c.Rule
			who.Name = fmt.Sprint("host:/", who.Session)
			f.mounts = append(f.mounts, who)
		}
	})
}

func (f *fixture) mount(k auth.PublicKey, addr netip.Addr, root string) (err error) {
	f.begin(k, addr, root, &err)
	f.Run()
	return err
}

// expect checks an error, and what was done to sessions since the last call.
func (f *fixture) expect(err, want error, did ...string) {
	f.T.Helper()
	if !errors.Is(err, want) || !slices.Equal(f.did, did) {
		f.T.Fatalf("%v, not %v; did %q, not %q", err, want, f.did, did)
	}
	f.did = nil
}

func TestAdd(t *testing.T) {
	f := newFixture(t)
	f.expect(f.add("a", key(2)), status.Exists)
	f.expect(f.add("b", key(1)), status.Invalid)
	for _, name := range []string{"", "-b", "a b", "ü", strings.Repeat("b", 300)} {
		f.expect(f.add(name, key(2)), status.Invalid)
	}
	f.old = "10.0.0.2:9422"
	f.expect(f.add("b", key(2)), status.Unsupported)
	want := wire.Event{Kind: wire.EventClientAdded, Subject: "a", Text: "/a, rw", By: "me"}
	if !slices.Equal(f.Events, []wire.Event{want}) {
		t.Errorf("events: %+v", f.Events)
	}
}

// A new rule ends the sessions that it does not cover, and reaches the others.
func TestChange(t *testing.T) {
	f := newFixture(t)
	f.expect(errors.Join(f.mount(key(1), here, "/a"), f.mount(key(1), here, "/a/b")), nil)
	f.expect(f.mount(key(1), there, "/a/b"), nil)
	f.expect(f.change(wire.CredentialArgs{From: &[]string{"10.0.0.0/16"}, ReadOnly: new(true)}, 0), nil,
		"reconnect 2", "reconnect 3", "end 4: its credential is not for this address")
	f.expect(f.change(wire.CredentialArgs{}, f.At("/a/b")), nil,
		"end 2: its credential does not cover the mount's directory any more", "reconnect 3")
	if r := f.mounts[0].Rule; !r.ReadOnly || r.Root != f.At("/a/b") || r.Generation != 2 {
		t.Errorf("the rule is %+v", r)
	}
	f.expect(f.mount(key(1), there, "/a/b"), status.LockedOut)
	f.expect(f.mount(key(1), here, "/a"), status.LockedOut)
	for _, bad := range []wire.CredentialArgs{
		{From: &[]string{"host"}}, {From: new(slices.Repeat([]string{"::1"}, auth.MaxNetworks+1))},
		{Lifetime: new(int64(-1))}, {Lifetime: new(int64(1<<63 - 1))}, {Mapping: &wire.Mapping{Who: "some"}},
	} {
		f.expect(f.change(bad, 0), status.Invalid)
	}
}

// A revocation does not wait for a change that drains, and that change does not reach a successor of the same name.
func TestRevoke(t *testing.T) {
	f := newFixture(t)
	f.expect(f.mount(key(1), here, "/a"), nil)
	o, changed := f.order()
	f.m.Change(&wire.CredentialArgs{Name: "a", Admin: new(true)}, 0, o)
	f.expect(f.rotate(wire.RotateArgs{Key: key(2).String()}), status.Busy)
	o, revoked := f.order()
	var overtaken error
	f.m.Revoke("a", o)
	f.begin(key(1), here, "/a", &overtaken)
	f.expect(revoked(), nil, "end 2: its credential was revoked")
	f.expect(overtaken, status.LockedOut)
	f.expect(f.add("a", key(2)), nil)
	f.drained()
	f.expect(changed(), status.NotKnown)
	f.expect(f.mount(key(1), here, "/a"), status.LockedOut)
	list := f.m.List()
	if list.Credentials[0].Admin || len(list.Revoked) != 1 || list.Refusals[0].Reason != "was revoked" {
		t.Errorf("%+v", list)
	}
}

// A leader ends the sessions that the last one has left behind a revocation.
func TestRevokedBeforeFailover(t *testing.T) {
	f := newFixture(t)
	f.expect(f.mount(key(1), here, "/a"), nil)
	f.Apply(&state.RevokeCredential{Name: "a"})
	New(f, f.State).Tick()
	f.expect(nil, nil, "end 2: its credential was revoked")
}

func TestExpiry(t *testing.T) {
	f := newFixture(t)
	f.expect(f.change(wire.CredentialArgs{Lifetime: new(int64(time.Hour))}, 0), nil)
	f.expect(f.mount(key(1), here, "/a"), nil)
	f.Advance(time.Hour - 1)
	f.m.Tick()
	f.expect(nil, nil, "write out 2")
	f.Advance(1)
	f.m.Tick()
	if e := f.Events[len(f.Events)-1]; e.Kind != wire.EventClientExpired {
		t.Errorf("the last event is %+v", e)
	}
	f.expect(f.mount(key(1), here, "/a"), status.LockedOut, "end 2: its credential has expired")
	f.expect(f.change(wire.CredentialArgs{Lifetime: new(int64(0))}, 0), nil)
	f.expect(f.mount(key(1), here, "/a"), nil)
}

// Before an expiry every mount writes out: also one that is new, has connected again, or has a new leader.
func TestWriteOutBeforeExpiry(t *testing.T) {
	f := newFixture(t)
	after := func(d time.Duration, expiring int, did ...string) {
		t.Helper()
		f.Advance(d)
		f.m.Tick()
		f.expect(nil, nil, did...)
		if n := f.m.Expiring(); n != expiring {
			t.Fatalf("expiring: %d", n)
		}
	}
	f.expect(f.change(wire.CredentialArgs{Lifetime: new(int64(warnAhead + 2))}, 0), nil)
	f.expect(f.mount(key(1), here, "/a"), nil)
	after(1, 0)
	after(1, 1)
	after(warnAhead-writeOutAhead-1, 1)
	after(1, 1, "write out 2")
	f.expect(f.mount(key(1), here, "/a"), nil, "write out 3")
	after(time.Second, 1)
	f.session(2).WritingOut = false
	after(0, 1, "write out 2")
	f.m, f.session(3).WritingOut = New(f, f.State), false
	after(0, 1, "write out 3")
	f.expect(f.change(wire.CredentialArgs{Lifetime: new(int64(4 * time.Second))}, 0), nil, "reconnect 2", "reconnect 3")
	after(time.Second, 1)
	after(time.Second, 1, "write out 2", "write out 3")
}

// An extension waits for no mount, and a short lifetime begins when the wait is over.
func TestLifetimeAndDrain(t *testing.T) {
	f := newFixture(t)
	f.expect(f.change(wire.CredentialArgs{Lifetime: new(int64(time.Hour))}, 0), nil)
	if f.next("a") != nil {
		t.Error("an extension waits for the mounts")
	}
	o, outcome := f.order()
	f.m.Change(&wire.CredentialArgs{Name: "a", Lifetime: new(int64(time.Second))}, 0, o)
	f.Advance(30 * time.Second)
	f.drained()
	f.expect(outcome(), nil)
	if left := f.m.table().Named("a").Rule.Expires - f.TrustedTime(); left != int64(time.Second) || f.next("a") == nil {
		t.Errorf("%d ns are left, after a drain for %v", left, f.next("a"))
	}
}

// A jump of the clock ends nothing until it is confirmed, and mounts write out before that.
func TestClockJump(t *testing.T) {
	f := newFixture(t)
	hour := wire.CredentialArgs{Lifetime: new(int64(time.Hour)), Clock: f.TrustedTime()}
	f.Unconfirmed = 365 * 24 * time.Hour
	f.Advance(f.Unconfirmed)
	f.expect(f.change(hour, 0), nil)
	f.expect(f.mount(key(1), here, "/a"), nil)
	tick := func(near bool, did ...string) {
		t.Helper()
		f.near = near
		f.m.Tick()
		f.expect(nil, nil, did...)
	}
	tick(false)
	tick(true, "write out 2")
	tick(false, "reconnect 2")
	tick(true, "write out 2")
	f.Unconfirmed = 0
	tick(true, "end 2: its credential has expired")
}

// An order names the mounts that may lose changes by it.
func TestLossesAreNamed(t *testing.T) {
	f := newFixture(t)
	names := func(err error, want string) {
		t.Helper()
		_, got, _ := strings.Cut(f.Events[len(f.Events)-1].Text, mayHaveLost(nil))
		if err != nil || got != want {
			t.Errorf("%q, not %q; %v", got, want, err)
		}
	}
	names(errors.Join(f.mount(key(1), here, "/a"), f.rotate(wire.RotateArgs{Key: key(2).String()})), "")
	replace := wire.RotateArgs{Key: key(3).String(), Force: true}
	names(errors.Join(f.mount(key(2), here, "/a"), f.rotate(replace)), "host:/3")
	names(errors.Join(f.mount(key(3), here, "/a"), f.rotate(wire.RotateArgs{Force: true})), "host:/2")
	names(f.revoke(), "host:/4")
	names(errors.Join(f.add("a", key(4)), f.mount(key(4), here, "/a")), "")
	f.late = []string{"host:/5"}
	names(f.change(wire.CredentialArgs{ReadOnly: new(true)}, 0), "host:/5")
	names(f.revoke(), "")
}

func TestRotate(t *testing.T) {
	f := newFixture(t)
	f.expect(f.rotate(wire.RotateArgs{}), status.Invalid)
	f.expect(f.rotate(wire.RotateArgs{Key: key(2).String()}), nil)
	f.expect(f.rotate(wire.RotateArgs{Key: key(3).String()}), status.Busy)
	f.expect(errors.Join(f.mount(key(1), here, "/a"), f.mount(key(2), here, "/a")), nil)
	f.expect(f.rotate(wire.RotateArgs{}), status.Again, "reconnect 2")
	f.expect(f.rotate(wire.RotateArgs{Force: true}), nil, "end 2: its credential has another key now")
	f.expect(f.mount(key(1), here, "/a"), status.LockedOut)
	f.expect(f.revoke(), nil, "end 3: its credential was revoked")
}

// Sessions count against the limit from the moment when they are asked for.
func TestSessionLimit(t *testing.T) {
	f := newFixture(t)
	errs := make([]error, MaxSessions+1)
	for i := range errs {
		f.begin(key(1), here, "/a", &errs[i])
	}
	f.Run()
	f.expect(errors.Join(errs[:MaxSessions]...), nil)
	f.expect(errs[MaxSessions], status.Access)
	f.mounts = f.mounts[1:]
	f.expect(f.mount(key(1), here, "/a"), nil)
	f.session(5).Absent, f.session(6).Absent = time.Minute, time.Hour
	f.expect(f.mount(key(1), here, "/a"), nil, "end 6: silent, and a new mount needs its place")
}

func TestRefusalsAreBounded(t *testing.T) {
	f := newFixture(t)
	if list := f.m.Status(); list != nil {
		t.Errorf("the status has %+v", list)
	}
	for i := range byte(100) {
		for n := range byte(2) {
			f.expect(f.mount(key(7+n), netip.AddrFrom4([4]byte{10, 0, 0, i}), "/a"), status.LockedOut)
		}
	}
	if list := f.m.Status().Refusals; len(list) != maxRefusals || list[0].IP != "10.0.0.99" || list[0].Count != 2 {
		t.Errorf("%+v", list)
	}
}

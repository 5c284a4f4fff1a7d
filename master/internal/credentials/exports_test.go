package credentials

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (f *fixture) load(t *testing.T, text string) {
	t.Helper()
	table, _, err := exports.Parser{Verifier: func(exports.Password) exports.Verifier { return exports.Verifier{1} }}.
		Parse(text)
	if err == nil {
		err = errPending
		f.m.Load(table, "me", func(_ *wire.LoadExportsReply, e error) { err = e })
		f.drained()
		f.Run()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// enrol asks for /a; the password that load gives to lines is 1.
func (f *fixture) enrol(k auth.PublicKey, addr netip.Addr, password byte) error {
	a := &Applicant{
		Key: k, Path: "/a", Origin: state.Origin{Addr: exports.AddressOf(addr), Password: exports.Verifier{password}},
	}
	dir, err := f.m.Consider(a)
	if err == nil {
		f.m.Enrol(a, f.At(dir), func(e error) { err = e })
		f.Run()
	}
	return err
}

func (f *fixture) mountAs(t *testing.T, k auth.PublicKey, addr netip.Addr) {
	t.Helper()
	err := f.enrol(k, addr, 0)
	if err == nil {
		f.begin(k, addr, "/a", &err)
		f.Run()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Wrong passwords count also where a line without one admits the mount: its rights would give the answer away.
func TestGuessesAreLimited(t *testing.T) {
	f := newFixture(t)
	f.load(t, "* /a ro\n* /a rw,password=x")
	for i := range byte(guessBurst) {
		f.expect(f.enrol(key(100+i), here, 1), nil)
		f.expect(f.enrol(key(200+i), here, 2), nil)
	}
	f.expect(f.enrol(key(2), here, 1), status.Busy)
	f.expect(f.enrol(key(2), here, 0), nil)
	f.Advance(time.Second)
	f.expect(f.enrol(key(3), here, 2), nil)
	f.expect(f.enrol(key(4), here, 2), status.Busy)
}

// A load drains and reconnects only the mounts whose rule changes, and ends those that no line admits.
func TestLoadReachesMounts(t *testing.T) {
	f := newFixture(t)
	f.load(t, "* /a rw")
	for i, addr := range []string{"10.0.0.1", "10.0.0.2", "fd06::3"} {
		f.mountAs(t, key(byte(2+i)), netip.MustParseAddr(addr))
	}
	mounts := slices.Clone(f.mounts)
	f.m.Load(nil, "me", func(*wire.LoadExportsReply, error) {})
	if f.next("a") != nil || !f.next(mounts[0].Credential).ReadOnly {
		t.Error("a mount that will be locked out is not drained, or a credential is")
	}
	f.m.loading = false
	f.load(t, "10.0.0.1 /a rw\n10.0.0.2 /a ro")
	f.expect(nil, nil, "reconnect 3", "end 4: its credential is under no export any more")
	if k := f.m.table().WithKey(key(4)); k.Rule.Generation == 0 {
		t.Error("the tokens of a mount that is locked out stay good")
	}
	o, outcome := f.order()
	f.m.Revoke(mounts[0].Credential, o)
	f.expect(outcome(), status.Invalid)
}

// A mount whose address leaves its line is enrolled again, under the line for the new one.
func TestAnotherAddress(t *testing.T) {
	f := newFixture(t)
	f.load(t, "10.0.0.0/24 /a rw\n10.9.0.0/24 /a ro,dynamicip")
	f.mountAs(t, key(2), here)
	admit := func(addr netip.Addr) error { _, err := f.m.Admit(Mount{Key: key(2), Addr: addr}); return err }
	f.expect(admit(here.Next()), nil)
	f.expect(admit(there), status.LockedOut)
	f.expect(f.enrol(key(2), there, 0), nil, "reconnect 2")
	f.expect(admit(netip.IPv6Loopback()), nil)
	if len(f.mounts) != 1 || !f.mounts[0].Rule.ReadOnly {
		t.Errorf("%+v", f.mounts)
	}
	f.expect(f.enrol(key(1), here, 0), status.Invalid) // that of a credential
}

// The keys of an address are limited, and those without a session are forgotten when their tokens have expired.
func TestEnrolledKeysAreBounded(t *testing.T) {
	f := newFixture(t)
	f.load(t, "* /a")
	f.mountAs(t, key(2), here)
	for i := 1; i < state.MaxEnrolledPerHost; i++ {
		f.expect(f.enrol(auth.PublicKey{3, byte(i), byte(i >> 8)}, here, 0), nil)
	}
	for since := time.Duration(0); since <= keepUnused; since += sweepEvery {
		if err := f.enrol(key(4), here, 0); !errors.Is(err, status.Access) {
			t.Fatalf("after %v: %v", since, err)
		}
		f.Advance(sweepEvery)
		f.m.Tick()
		f.Run()
	}
	if table := f.m.table(); len(table.All()) != 2 || table.WithKey(key(2)) == nil || len(table.Retired()) > 0 {
		t.Errorf("%d credentials are left", len(table.All()))
	}
	f.expect(f.enrol(key(4), here, 0), nil)
}

// A dead mount gives its place to a new one of its address, once the tokens of its key have expired.
func TestAbsentMountMakesRoom(t *testing.T) {
	f := newFixture(t)
	f.load(t, "* /a rw")
	f.mountAs(t, key(2), here)
	for i := range state.MaxEnrolledPerHost - 1 {
		f.expect(f.enrol(auth.PublicKey{3, byte(i), byte(i >> 8)}, here, 0), nil)
	}
	f.session(2).Absent = keepUnused
	f.expect(f.enrol(key(4), here, 0), status.Access)
	f.session(2).Absent++
	f.expect(f.enrol(key(4), here, 0), nil, "end 2: silent, and a new mount needs its place")
}

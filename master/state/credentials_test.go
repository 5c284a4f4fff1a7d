package state

import (
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

var someRule = auth.Rule{
	Root: 2, ReadOnly: true, EncryptData: true, MapAll: &auth.User{Uid: 3, Gid: 4}, Expires: 5,
	From: []auth.Network{{Addr: [16]byte{10: 0xff, 0xff, 10}, Bits: 104}},
}

// The life of a credential. An image has each stage, and without credentials it is as it was before them.
func TestCredentials(t *testing.T) {
	s := New(0)
	if names, _ := sections(t, s); strings.Contains(strings.Join(names, " "), sectionCredentials) {
		t.Errorf("an empty state has %v", names)
	}
	key := func(n byte) auth.PublicKey { return auth.PublicKey{n} }
	for _, step := range []struct {
		op       Op
		code     status.Code
		accepted string // keys afterwards
		retired  string
	}{
		{&ConfinedOpen{Key: key('1')}, status.LockedOut, "", ""},
		{&AddCredential{"a", key('1'), someRule}, status.OK, "1", ""},
		{&AddCredential{"a", key('2'), someRule}, status.Exists, "1", ""},
		{&AddCredential{"b", key('1'), someRule}, status.Invalid, "1", ""},
		{&ConfinedOpen{}, status.LockedOut, "1", ""},
		{&ConfinedOpen{Key: key('1'), Root: 7}, status.OK, "1", ""},
		{&SetRule{"a", auth.Rule{Root: 1}}, status.OK, "1", ""},
		{&SetRule{"b", auth.Rule{Root: 1}}, status.NotFound, "1", ""},
		{&SetRates{"b", auth.Rates{Ops: 1}}, status.NotFound, "1", ""},
		{&SetRates{"a", auth.Rates{Read: 1, Write: 2, Ops: 3}}, status.OK, "1", ""},
		{&RetireKey{"a"}, status.Invalid, "1", ""},
		{&AddKey{"a", key('2')}, status.OK, "12", ""},
		{&AddKey{"a", key('3')}, status.OK, "13", "2"},
		{&RetireKey{"a"}, status.OK, "3", "21"},
		{&AddKey{"a", key('1')}, status.Invalid, "3", "21"},
		{&AddKey{"a", key('4')}, status.OK, "34", "21"},
		{&RevokeCredential{"a"}, status.OK, "", "2134"},
		{&AddCredential{"a", key('5'), someRule}, status.Busy, "", "2134"},
		{&SessionClose{1}, status.OK, "", "2134"},
		{&AddCredential{"a", key('5'), someRule}, status.OK, "5", "2134"},
	} {
		before := CredentialsOf(s)
		frozen := slices.Clone(before.All())
		code := s.Apply(&Entry{Time: 1, Op: step.op}).Code
		var accepted, retired []byte
		for n := byte('1'); n <= '5'; n++ {
			if CredentialsOf(s).WithKey(key(n)) != nil {
				accepted = append(accepted, n)
			}
		}
		for _, r := range CredentialsOf(s).Retired() {
			retired = append(retired, r.Key[0])
		}
		if code != step.code || string(accepted) != step.accepted || string(retired) != step.retired {
			t.Fatalf("%s: %v; accepted %q, retired %q", step.op, code, accepted, retired)
		}
		if !slices.Equal(frozen, before.All()) {
			t.Fatalf("%s has changed a table that a view may have", step.op)
		}
		_, again := sections(t, s)
		if got, want := CredentialsOf(again), CredentialsOf(s); !slices.Equal(got.Retired(), want.Retired()) ||
			!slices.EqualFunc(got.All(), want.All(), func(a, b *Credential) bool { return reflect.DeepEqual(a, b) }) ||
			!slices.Equal(again.Sessions(), s.Sessions()) {
			t.Fatalf("after %s an image has %+v, %+v", step.op, got, again.Sessions())
		}
	}
}

// Retired keys are bounded, but outlast their tokens.
func TestRetiredKeysAreForgotten(t *testing.T) {
	var table Credentials
	table.retired = make([]RetiredKey, maxRetired+5)
	for _, step := range []struct {
		time int64
		left int
	}{{1, maxRetired + 6}, {keepRetiredLeast + 1, maxRetired}, {keepRetired + 1, 2}} {
		if table.retire(RetiredKey{Time: step.time}, 0); len(table.retired) != step.left {
			t.Errorf("at %d there are %d", step.time, len(table.retired))
		}
	}
	if table.retire(RetiredKey{Time: 12 * keepRetired}, 11*keepRetired); len(table.retired) != 3 {
		t.Errorf("after a jump of the clock there are %d", len(table.retired))
	}
}

func TestGoldenCredentials(t *testing.T) {
	const name = "01000000" + "61"
	const rule = "0200000000000000" + "010001" + "00" + "01" + "03000000" + "04000000" + "00" +
		"01000000" + "00000000000000000000ffff0a000000" + "68" + "0500000000000000" + "00000000"
	const ruleText = "2,re,-,3:4,[10.0.0.0/8],5"
	one, two := auth.PublicKey{1}, auth.PublicKey{2}
	s := New(0)
	for _, c := range []struct {
		op          Op
		bytes, line string
	}{
		{&AddCredential{"a", one, someRule}, "aa00" + name + one.String() + rule, "CREDADD(a,KEY," + ruleText + ")"},
		{&SetRule{"a", someRule}, "ab00" + name + rule, "CREDRULE(a," + ruleText + ")"},
		{&AddKey{"a", two}, "ac00" + name + two.String(), "CREDKEY(a," + two.String() + ")"},
		{
			&ConfinedOpen{SessionOpen{"a", "a", "a", true}, one, 2},
			"af00" + name + name + name + "01" + one.String() + "0200000000000000", "CONFINED(KEY,2,SESSION(a,a,a,r))",
		},
		{&RetireKey{"a"}, "ad00" + name, "CREDRETIRE(a)"},
		{&RevokeCredential{"b"}, "ae00" + "0100000062", "CREDREVOKE(b)"},
	} {
		e := &Entry{Time: 6, Op: c.op}
		b := AppendEntry(nil, e)
		got := hex.EncodeToString(b[:2]) + hex.EncodeToString(b[34:])
		line := strings.ReplaceAll(c.line, "KEY,", one.String()+",")
		if got != c.bytes || c.op.String() != line {
			t.Errorf("%s is %s", c.op, got)
		}
		s.Apply(e)
	}
	const when = "0600000000000000"
	want := []string{
		"credentials " + name + two.String() + auth.PublicKey{}.String() + when + rule[:len(rule)-8] + "01000000" +
			"00",
		"credentials.retired " + one.String() + name + when + "01",
		"credentials.sessions " + "0100000000000000" + name + "0200000000000000",
	}
	got := savedBlocks(s, sectionCredentials)
	if !slices.Equal(got, want) {
		t.Errorf("an image has\n%s", strings.Join(got, "\n"))
	}
}

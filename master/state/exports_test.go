package state

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
)

var (
	someExports = exports.Table{{
		Number: 1, From: exports.Range{Last: exports.Address{2}}, Path: "/", AllDirs: true,
		Password: exports.Verifier{3},
		Admin:    true, Root: auth.User{Uid: 4, Gid: 5}, Others: &auth.User{Uid: 6, Gid: 7},
		Limits: auth.Limits{Disabled: auth.Read, Umask: 8, MinGoal: 2, MaxGoal: 3, MinTrash: 9, MaxTrash: 10},
	}}
	someEnrol = Enrol{auth.PublicKey{1}, inode.Root, Origin{Addr: exports.Address{1}, Password: exports.Verifier{3}}}
)

// An enrolled key follows the exports, and an image has each stage.
func TestEnrolledKey(t *testing.T) {
	s, name := New(0), enrolledName(someEnrol.Key)
	for _, step := range []struct {
		op         Op
		code       status.Code
		generation int // afterwards; -1: the key is unknown
	}{
		{&someEnrol, status.LockedOut, -1},
		{&LoadExports{someExports}, status.OK, -1},
		{&someEnrol, status.OK, 0},
		{&SetRule{name, someRule}, status.NotFound, 0},
		{&LoadExports{someExports}, status.OK, 0},
		{&ConfinedOpen{Key: someEnrol.Key}, status.OK, 0},
		{&ForgetEnrolled{[]string{name}}, status.OK, 0},
		{&LoadExports{}, status.OK, 1},
		{&ConfinedOpen{Key: someEnrol.Key}, status.LockedOut, 1},
		{&SessionClose{1}, status.OK, 1},
		{&ForgetEnrolled{[]string{name}}, status.OK, -1},
	} {
		code, generation := s.Apply(&Entry{Time: 1, Op: step.op}).Code, -1
		if k := s.credentials.WithKey(someEnrol.Key); k != nil {
			generation = int(k.Rule.Generation)
		}
		if code != step.code || generation != step.generation {
			t.Fatalf("%v: %v, generation %d", step.op, code, generation)
		}
		_, loaded := sections(t, s)
		if len(s.credentials.list) > 0 && !reflect.DeepEqual(loaded.credentials, s.credentials) {
			t.Fatalf("after %v an image has %+v", step.op, loaded.credentials)
		}
	}
}

// The bytes are on disks.
func TestExportsFormat(t *testing.T) {
	got := hex.EncodeToString(codec.Append(codec.Append(nil, &LoadExports{someExports}), &someEnrol))
	first := func(b string, size int) string { return b + strings.Repeat("00", size-1) }
	want := "01000000" + "01000000" + first("00", 16) + first("02", 16) + "01000000" + "2f" + "0100" + first("03", 32) +
		"0001" + "04000000" + "05000000" + "01" + "06000000" + "07000000" +
		"0040000000000000" + "08000000" + "0203" + "09000000" + "0a000000" + "00" +
		first("01", 32) + first("01", 8) + first("01", 16) + "00" + first("03", 32)
	if got != want {
		t.Errorf("got %s", got)
	}
}

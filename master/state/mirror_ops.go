package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// The codes of the ops for mirrors.
const (
	OpSetMirror OpCode = 250 + iota
	OpClaimMirror
	OpMirrorVerified
	OpPromoteMirror
	OpBeginReceipt
	OpReceive
	OpSweepMirror
	OpCommitReceipt
)

// The names of the administrator's holds that these ops set.
const (
	HoldOwn     = "before-mirror" // on what a directory had when it became a mirror
	HoldWayBack = "way-back"      // on the snapshot that a mirror was promoted at
)

// SetMirror changes the settings of a mirror, or makes one of the directory Own.Root. If that has names or snapshots, it
// first takes Own, and holds it. Result: as of CreateSnap.
type SetMirror struct {
	Own      CreateSnap
	Settings MirrorSettings
}

// Code is OpSetMirror.
func (*SetMirror) Code() OpCode { return OpSetMirror }

// Fields encodes and decodes.
func (o *SetMirror) Fields(c *codec.Codec) {
	o.Own.Fields(c)
	o.Settings.fields(c)
}

// String leaves out the credential.
func (o *SetMirror) String() string {
	m := &o.Settings
	return fmt.Sprintf("MIRRORSET(%d,%s,%d,%s,%d,%d,%g)",
		o.Own.Root, escape(m.Source), m.Every, escape(m.Keep), m.Limit, m.VerifyEvery, m.Sample)
}

func (o *SetMirror) apply(s *State, e *Entry, r *Result) {
	b, root := &s.snaps, o.Own.Root
	at, exists := b.mirrorPlace(root)
	if exists {
		b.mirrors[at].Settings = o.Settings
		return
	}
	switch dir, code := SnapsOf(s).rootOf(root); {
	case code != status.OK:
		r.Code = code
	case MirrorsOf(s).Overlapping(root) != 0:
		r.Code = status.Invalid
	case s.countIn(dir) > 0 || len(b.roots[dir].snaps) > 0:
		o.Own.apply(s, e, r)
	}
	if r.Code != status.OK {
		return
	}
	m := MirrorInfo{Attempt: Attempt{Root: root}, Settings: o.Settings, Since: o.Own.Time, AsOf: o.Own.Time, Newest: r.Ino.Snap()}
	b.mirrors = slices.Insert(b.mirrors, at, m)
	b.editRoot(root, func(*rootRec) {})
	MirrorsOf(s).hold(m.Newest, HoldOwn, false)
}

// hold sets or releases a hold of the administrator, if it can.
func (t Mirrors) hold(id inode.SnapID, name string, release bool) {
	(&HoldSnap{id, SnapHold{Name: name, Admin: true}, release}).apply(t.s, nil, &Result{})
}

// ClaimMirror makes a session the receiver of a mirror, or none, and ends the last attempt.
type ClaimMirror struct {
	Attempt
	Session uint64
}

// Code is OpClaimMirror.
func (*ClaimMirror) Code() OpCode { return OpClaimMirror }

// Fields encodes and decodes.
func (o *ClaimMirror) Fields(c *codec.Codec) {
	o.fields(c)
	c.U64(&o.Session)
}

func (o *ClaimMirror) String() string {
	return fmt.Sprintf("MIRRORCLAIM(%d,%d,%d)", o.Root, o.Number, o.Session)
}

func (o *ClaimMirror) apply(s *State, _ *Entry, r *Result) {
	if m := s.snaps.mirror(o.Root); m != nil {
		m.Attempt, m.session = o.Attempt, o.Session
	} else {
		r.Code = status.NotFound
	}
}

// find returns the mirror of a current attempt. Otherwise it fails the op, and returns nil.
func (a Attempt) find(s *State, r *Result) *MirrorInfo {
	if t := MirrorsOf(s); !t.Current(a, t.Receiver(a.Root)) {
		r.Code = status.Stale
		return nil
	}
	return s.snaps.mirror(a.Root)
}

// MirrorVerified stores the outcome of a verification.
type MirrorVerified struct {
	Root    inode.Ino
	Outcome Verification
}

// Code is OpMirrorVerified.
func (*MirrorVerified) Code() OpCode { return OpMirrorVerified }

// Fields encodes and decodes.
func (o *MirrorVerified) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Root)
	o.Outcome.fields(c)
}

func (o *MirrorVerified) String() string {
	return fmt.Sprintf("MIRRORVERIFIED(%d,%s,%d)", o.Root, escape(o.Outcome.Snap), o.Outcome.Differences)
}

func (o *MirrorVerified) apply(s *State, _ *Entry, r *Result) {
	if m := s.snaps.mirror(o.Root); m != nil {
		m.Verified = o.Outcome
	} else {
		r.Code = status.NotFound
	}
}

// PromoteMirror makes an ordinary directory of an idle mirror that equals its newest snapshot.
type PromoteMirror struct{ Attempt }

// Code is OpPromoteMirror.
func (*PromoteMirror) Code() OpCode { return OpPromoteMirror }

// Fields encodes and decodes.
func (o *PromoteMirror) Fields(c *codec.Codec) { o.fields(c) }

func (o *PromoteMirror) String() string { return fmt.Sprintf("MIRRORPROMOTE(%d)", o.Root) }

func (o *PromoteMirror) apply(s *State, _ *Entry, r *Result) {
	switch b, m := &s.snaps, o.find(s, r); {
	case m == nil:
	case !m.Idle() || !MirrorsOf(s).Equals(m.Root, m.Newest):
		r.Code = status.Again
	default:
		MirrorsOf(s).hold(m.Newest, HoldWayBack, false)
		at, _ := b.mirrorPlace(o.Root)
		b.mirrors = slices.Delete(b.mirrors, at, at+1)
		b.editRoot(o.Root, func(*rootRec) {})
	}
}

package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
)

// The codes of the ops about credentials. They are on disk: append only.
const (
	OpAddCredential OpCode = iota + 170
	OpSetRule
	OpAddKey
	OpRetireKey
	OpRevokeCredential
	OpConfinedOpen
)

// RuleText is a rule as in a changelog line.
func RuleText(r *auth.Rule) string {
	user := func(u *auth.User) string {
		if u == nil {
			return "-"
		}
		return u.String()
	}
	text := fmt.Sprintf("%d,%s,%s,%s,%v,%d", r.Root, flags("rae", r.ReadOnly, r.Admin, r.EncryptData), user(r.MapRoot),
		user(r.MapAll), r.From, r.Expires)
	if r.Limits != nil {
		text += fmt.Sprintf(",%+v", *r.Limits)
	}
	if r.Mirror {
		text += ",mirror"
	}
	return text
}

// AddCredential makes a credential. A name that is in use is Exists, and Busy while sessions of a revoked credential
// have it; a key that is or was in use is Invalid.
type AddCredential struct {
	Name string
	Key  auth.PublicKey
	Rule auth.Rule
}

// Code is OpAddCredential.
func (*AddCredential) Code() OpCode { return OpAddCredential }

// Fields encodes and decodes.
func (o *AddCredential) Fields(c *codec.Codec) {
	c.Str(&o.Name, maxName)
	o.Key.Fields(c)
	o.Rule.Fields(c)
}

func (o *AddCredential) String() string {
	return fmt.Sprintf("CREDADD(%s,%s,%s)", escape(o.Name), o.Key, RuleText(&o.Rule))
}

func (o *AddCredential) apply(s *State, e *Entry, r *Result) {
	t := &s.credentials
	switch enrolled, _ := t.enrolled(exports.Address{}); {
	case t.Named(o.Name) != nil:
		r.Code = status.Exists
	case o.Name == "" || !t.unused(o.Key):
		r.Code = status.Invalid
	case len(t.list)-enrolled >= MaxCredentials:
		r.Code = status.NoSpace
	case slices.ContainsFunc(s.sessions, func(ses *session) bool { return ses.info.Credential == o.Name }):
		r.Code = status.Busy
	default:
		g := SnapsOf(s).beginRegrant(e.Time)
		defer g.end()
		t.put(Credential{Name: o.Name, Key: o.Key, Added: e.Time, Rule: o.Rule})
		if !o.Rule.Mirror {
			g.granted(o.Name, o.Rule.Root)
		}
	}
}

// credentialNamed is a copy of a credential that an operator has added. If there is none, the result is NotFound.
func credentialNamed(s *State, name string, r *Result) (Credential, bool) {
	k := s.credentials.Named(name)
	if k == nil || k.Export != nil {
		r.Code = status.NotFound
		return Credential{}, false
	}
	return *k, true
}

// SetRule replaces the rule of a credential, and gives it the next generation.
type SetRule struct {
	Name string
	Rule auth.Rule
}

// Code is OpSetRule.
func (*SetRule) Code() OpCode { return OpSetRule }

// Fields encodes and decodes.
func (o *SetRule) Fields(c *codec.Codec) {
	c.Str(&o.Name, maxName)
	o.Rule.Fields(c)
}

func (o *SetRule) String() string {
	return fmt.Sprintf("CREDRULE(%s,%s)", escape(o.Name), RuleText(&o.Rule))
}

func (o *SetRule) apply(s *State, e *Entry, r *Result) {
	if k, ok := credentialNamed(s, o.Name, r); ok {
		g := SnapsOf(s).beginRegrant(e.Time)
		defer g.end()
		if o.Rule.Root != k.Rule.Root {
			g.granted(o.Name, o.Rule.Root)
		}
		next := k.Rule.Generation + 1
		k.Rule = o.Rule
		k.Rule.Generation = next
		s.credentials.put(k)
	}
}

// AddKey gives a credential a second key. If it has two, the newer one is retired.
type AddKey struct {
	Name string
	Key  auth.PublicKey
}

// Code is OpAddKey.
func (*AddKey) Code() OpCode { return OpAddKey }

// Fields encodes and decodes.
func (o *AddKey) Fields(c *codec.Codec) {
	c.Str(&o.Name, maxName)
	o.Key.Fields(c)
}

func (o *AddKey) String() string { return fmt.Sprintf("CREDKEY(%s,%s)", escape(o.Name), o.Key) }

func (o *AddKey) apply(s *State, e *Entry, r *Result) {
	k, ok := credentialNamed(s, o.Name, r)
	switch {
	case !ok:
		return
	case !s.credentials.unused(o.Key):
		r.Code = status.Invalid
		return
	case k.Rotating():
		s.credentials.retire(RetiredKey{k.Key, k.Name, e.Time, true}, UnconfirmedStep(s))
	default:
		k.OldKey = k.Key
	}
	k.Key = o.Key
	s.credentials.put(k)
}

// RetireKey ends the older of a credential's two keys. If it has one, it is Invalid.
type RetireKey struct{ Name string }

// Code is OpRetireKey.
func (*RetireKey) Code() OpCode { return OpRetireKey }

// Fields encodes and decodes.
func (o *RetireKey) Fields(c *codec.Codec) { c.Str(&o.Name, maxName) }

func (o *RetireKey) String() string { return fmt.Sprintf("CREDRETIRE(%s)", escape(o.Name)) }

func (o *RetireKey) apply(s *State, e *Entry, r *Result) {
	switch k, ok := credentialNamed(s, o.Name, r); {
	case !ok:
	case !k.Rotating():
		r.Code = status.Invalid
	default:
		s.credentials.retire(RetiredKey{k.OldKey, k.Name, e.Time, true}, UnconfirmedStep(s))
		k.OldKey = auth.PublicKey{}
		s.credentials.put(k)
	}
}

// RevokeCredential removes a credential and retires its keys. Its sessions stay, each until a SessionClose.
type RevokeCredential struct{ Name string }

// Code is OpRevokeCredential.
func (*RevokeCredential) Code() OpCode { return OpRevokeCredential }

// Fields encodes and decodes.
func (o *RevokeCredential) Fields(c *codec.Codec) { c.Str(&o.Name, maxName) }

func (o *RevokeCredential) String() string { return fmt.Sprintf("CREDREVOKE(%s)", escape(o.Name)) }

func (o *RevokeCredential) apply(s *State, e *Entry, r *Result) {
	k, ok := credentialNamed(s, o.Name, r)
	if !ok {
		return
	}
	if k.Rotating() {
		s.credentials.retire(RetiredKey{Key: k.OldKey, Name: k.Name, Time: e.Time}, UnconfirmedStep(s))
	}
	s.credentials.retire(RetiredKey{Key: k.Key, Name: k.Name, Time: e.Time}, UnconfirmedStep(s))
	g := SnapsOf(s).beginRegrant(e.Time)
	defer g.end()
	s.snaps.dropCutoff(k.Name)
	if s.credentials.remove(k.Name); k.Rule.Mirror {
		s.snaps.disown(k.Rule.Root, k.Name)
	}
}

// ConfinedOpen is SessionOpen for a mount that has proven Key. If no credential accepts that, it is LockedOut.
type ConfinedOpen struct {
	SessionOpen
	Key  auth.PublicKey
	Root inode.Ino
}

// Code is OpConfinedOpen.
func (*ConfinedOpen) Code() OpCode { return OpConfinedOpen }

// Fields encodes and decodes.
func (o *ConfinedOpen) Fields(c *codec.Codec) {
	o.SessionOpen.Fields(c)
	o.Key.Fields(c)
	codec.Uint(c, &o.Root)
}

func (o *ConfinedOpen) String() string {
	return fmt.Sprintf("CONFINED(%s,%d,%s)", o.Key, o.Root, &o.SessionOpen)
}

func (o *ConfinedOpen) apply(s *State, e *Entry, r *Result) {
	k := s.credentials.WithKey(o.Key)
	if k == nil || k.LockedOut() {
		r.Code = status.LockedOut
		return
	}
	o.SessionOpen.apply(s, e, r)
	info := &s.session(r.Session).info
	info.Credential, info.Root = k.Name, o.Root
}

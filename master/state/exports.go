package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
)

// A mount without a key makes one up and enrols it. From then on it has a credential like any other, whose rule
// follows from the exports.

// Limits of enrolled keys.
const (
	MaxEnrolled        = 16384
	MaxEnrolledPerHost = 1024
)

// The codes of the ops about exports. They are on disk: append only.
const (
	OpLoadExports OpCode = iota + 181
	OpEnrol
	OpForgetEnrolled
)

// Origin is what a mount has shown to be enrolled, beside its directory.
type Origin struct {
	Addr     exports.Address
	Meta     bool // it is a mount of the removed files
	Password exports.Verifier
}

// Fields encodes and decodes.
func (o *Origin) Fields(c *codec.Codec) {
	o.Addr.Fields(c)
	c.Bool(&o.Meta)
	o.Password.Fields(c)
}

func (o Origin) String() string {
	return fmt.Sprintf("%s,%s", o.Addr, flags("mp", o.Meta, o.Password.Set()))
}

// Request is what the exports are asked for a mount of a directory.
func (o Origin) Request(path string) exports.Request {
	if o.Meta {
		path = exports.MetaPath
	}
	return exports.Request{Addr: o.Addr, Path: path, Password: o.Password}
}

// Enrolment is the part of a credential that only an enrolled key has.
type Enrolment struct {
	Origin
	Dir  inode.Ino     // that is mounted. The root of the rule is the exported directory, which may be above it
	Line uint32        // of the exports that admits it; 0: none does any more
	From exports.Range // from where it may connect
}

// Fields encodes and decodes.
func (e *Enrolment) Fields(c *codec.Codec) {
	e.Origin.Fields(c)
	codec.Uint(c, &e.Dir)
	c.U32(&e.Line)
	e.From.Fields(c)
}

// LockedOut reports whether k is an enrolled key that no line admits any more.
func (k *Credential) LockedOut() bool { return k.Export != nil && k.Export.Line == 0 }

// enrolledName is that of the credential of an enrolled key. auth.CheckName allows none like it.
func enrolledName(key auth.PublicKey) string { return fmt.Sprintf("exports:%x", key[:12]) }

// Under is an enrolled credential as it is under a table of exports, which is asked for the path that its directory
// has now. Its rule has the next generation if it is another.
func (k Credential) Under(s *State, table exports.Table) Credential { return k.under(s, table.Choose) }

func (k Credential) under(s *State, choose func(exports.Request) exports.Choice) Credential {
	before, origin, dir := k.Rule, k.Export.Origin, k.Export.Dir
	k.Export, k.Rule = &Enrolment{Origin: origin, Dir: dir}, auth.Rule{Root: before.Root, ReadOnly: true}
	mounted := s.PathOf(dir)
	if line := choose(origin.Request(mounted)).Line; line != nil {
		k.Export.Line, k.Export.From, k.Rule = line.Number, line.Stays(), line.Rule(exported(s, line, dir, mounted))
	} else {
		k.Rule.Expires = 1 // so it differs from every rule of a line
	}
	if k.Rule.Generation = before.Generation; !sameRule(before, k.Rule) {
		k.Rule.Generation++
	}
	return k
}

// exported finds the directory of a line that admits a mount of dir, which has the path mounted.
func exported(s *State, line *exports.Line, dir inode.Ino, mounted string) inode.Ino {
	if line.Path == "/" || line.Path == exports.MetaPath {
		return inode.Root
	}
	for range strings.Count(mounted[len(line.Path):], "/") {
		dir = s.ParentOf(dir)
	}
	return dir
}

func sameRule(a, b auth.Rule) bool { return bytes.Equal(codec.Append(nil, &a), codec.Append(nil, &b)) }

// LoadExports replaces the exports, and gives each enrolled key the rule that follows from them.
type LoadExports struct{ Table exports.Table }

// Code is OpLoadExports.
func (*LoadExports) Code() OpCode { return OpLoadExports }

// Fields encodes and decodes.
func (o *LoadExports) Fields(c *codec.Codec) { o.Table.Fields(c) }

func (o *LoadExports) String() string {
	var lines []string
	for _, l := range o.Table {
		lines = append(lines, fmt.Sprintf("%d:%s %s %s", l.Number, l.From, escape(l.Path), l.Options()))
	}
	return fmt.Sprintf("EXPORTS(%s)", strings.Join(lines, ";"))
}

func (o *LoadExports) apply(s *State, e *Entry, _ *Result) {
	t := &s.credentials
	g := SnapsOf(s).beginRegrant(e.Time)
	defer g.end()
	g.exportsLoaded(t.exports, o.Table)
	t.exports, t.list = slices.Clone(o.Table), slices.Clone(t.list)
	chosen := map[exports.Request]exports.Choice{} // a choice looks at all lines, and a host has many keys
	choose := func(r exports.Request) exports.Choice {
		if _, known := chosen[r]; !known {
			chosen[r] = t.exports.Choose(r)
		}
		return chosen[r]
	}
	for i, k := range t.list {
		if k.Export != nil {
			t.list[i] = new(k.under(s, choose))
		}
	}
}

// Enrol makes a credential of a key, for the directory Root, or gives an enrolled one another origin. It is LockedOut
// if no line admits that, Invalid for a key of another credential or directory, and NoSpace beyond the limits.
type Enrol struct {
	Key    auth.PublicKey
	Root   inode.Ino
	Origin Origin
}

// Code is OpEnrol.
func (*Enrol) Code() OpCode { return OpEnrol }

// Fields encodes and decodes.
func (o *Enrol) Fields(c *codec.Codec) {
	o.Key.Fields(c)
	codec.Uint(c, &o.Root)
	o.Origin.Fields(c)
}

func (o *Enrol) String() string { return fmt.Sprintf("ENROL(%s,%d,%s)", o.Key, o.Root, o.Origin) }

func (o *Enrol) apply(s *State, e *Entry, r *Result) {
	t := &s.credentials
	k := Credential{Name: enrolledName(o.Key), Key: o.Key, Added: e.Time}
	old := t.Named(k.Name)
	if old != nil {
		k = *old
	}
	k.Export = &Enrolment{Origin: o.Origin, Dir: o.Root}
	if k = k.Under(s, t.exports); old == nil {
		k.Rule.Generation = 0
	}
	switch all, here := t.enrolled(o.Origin.Addr); {
	case old == nil && !t.unused(o.Key), k.Key != o.Key, old != nil && old.Export.Dir != o.Root:
		r.Code = status.Invalid
	case k.LockedOut():
		r.Code = status.LockedOut
	case old == nil && all >= MaxEnrolled, here >= MaxEnrolledPerHost:
		r.Code = status.NoSpace
	default:
		t.put(k)
	}
}

// enrolled counts the enrolled keys, and those of one address.
func (t Credentials) enrolled(addr exports.Address) (all, here int) {
	for _, k := range t.list {
		if k.Export != nil {
			all++
			if k.Export.Addr == addr {
				here++
			}
		}
	}
	return all, here
}

// ForgetEnrolled removes those of the named credentials that are enrolled keys without a session. They are not retired:
// their tokens have expired by then.
type ForgetEnrolled struct{ Names []string }

// Code is OpForgetEnrolled.
func (*ForgetEnrolled) Code() OpCode { return OpForgetEnrolled }

// Fields encodes and decodes.
func (o *ForgetEnrolled) Fields(c *codec.Codec) {
	codec.List(c, &o.Names, MaxEnrolled, 4, func(c *codec.Codec, name *string) { c.Str(name, maxName) })
}

func (o *ForgetEnrolled) String() string {
	return fmt.Sprintf("UNENROL(%s)", escape(strings.Join(o.Names, " ")))
}

func (o *ForgetEnrolled) apply(s *State, _ *Entry, _ *Result) {
	goes := make(map[string]bool, len(o.Names))
	for _, name := range o.Names {
		goes[name] = true
	}
	for _, ses := range s.sessions {
		delete(goes, ses.info.Credential)
	}
	t := &s.credentials
	t.list = slices.DeleteFunc(slices.Clone(t.list), func(k *Credential) bool {
		return k.Export != nil && goes[k.Name]
	})
}

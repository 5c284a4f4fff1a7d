package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
)

// Limits of the table of credentials.
const (
	MaxCredentials = 10_000
	// A retired key is remembered for keepRetired, and beyond maxRetired newer ones only for keepRetiredLeast: that is
	// longer than any token lives that was made for it. There are never more than mostRetired.
	mostRetired      = 32768
	maxRetired       = 4096
	keepRetired      = 30 * 24 * 3600e9
	keepRetiredLeast = 2 * 3600e9
)

// Credential is a name with the public keys that prove it, and its rule. It is immutable.
type Credential struct {
	Name   string
	Key    auth.PublicKey
	OldKey auth.PublicKey // accepted, too, during a rotation; zero: there is none
	Added  int64
	Rule   auth.Rule
	Export *Enrolment // nil: an operator has added it
	Rates  auth.Rates // not among its Fields; see sectionRates
}

// Fields encodes and decodes.
func (k *Credential) Fields(c *codec.Codec) {
	c.Str(&k.Name, maxName)
	k.Key.Fields(c)
	k.OldKey.Fields(c)
	c.I64(&k.Added)
	k.Rule.Fields(c)
	codec.Optional(c, &k.Export)
}

// Rotating reports whether it has two keys.
func (k *Credential) Rotating() bool { return k.OldKey != auth.PublicKey{} }

// Keys are those that it accepts.
func (k *Credential) Keys() []auth.PublicKey {
	if k.Rotating() {
		return []auth.PublicKey{k.Key, k.OldKey}
	}
	return []auth.PublicKey{k.Key}
}

// Accepts reports whether key is one of its keys.
func (k *Credential) Accepts(key auth.PublicKey) bool {
	return key == k.Key || key == k.OldKey && k.Rotating()
}

// RetiredKey is a key that is accepted no longer.
type RetiredKey struct {
	Key     auth.PublicKey
	Name    string // of its credential
	Time    int64  // since when
	Rotated bool   // the credential went on with another key; else it was revoked
}

// Fields encodes and decodes.
func (r *RetiredKey) Fields(c *codec.Codec) {
	r.Key.Fields(c)
	c.Str(&r.Name, maxName)
	c.I64(&r.Time)
	c.Bool(&r.Rotated)
}

// Credentials is the table of credentials. It is immutable, and so is what its methods return: a change makes another.
type Credentials struct {
	list    []*Credential // by name
	retired []RetiredKey  // oldest first
	exports exports.Table
}

// CredentialsOf returns the credentials of a state.
func CredentialsOf(s *State) Credentials { return s.credentials }

// All lists the credentials by name.
func (t Credentials) All() []*Credential { return t.list }

// Exports are the lines under which keys are enrolled.
func (t Credentials) Exports() exports.Table { return t.exports }

// Retired lists the keys that were revoked or replaced lately, oldest first.
func (t Credentials) Retired() []RetiredKey { return t.retired }

// Named finds a credential by its name; nil: there is none.
func (t Credentials) Named(name string) *Credential {
	if i, ok := t.find(name); ok {
		return t.list[i]
	}
	return nil
}

// WithKey finds the credential that accepts a key; nil: there is none.
func (t Credentials) WithKey(key auth.PublicKey) *Credential {
	if k := t.Named(enrolledName(key)); k != nil && k.Key == key {
		return k
	}
	if i := slices.IndexFunc(t.list, func(k *Credential) bool { return k.Accepts(key) }); i >= 0 {
		return t.list[i]
	}
	return nil
}

// RetiredKey finds a key among the retired ones.
func (t Credentials) RetiredKey(key auth.PublicKey) (RetiredKey, bool) {
	if i := slices.IndexFunc(t.retired, func(r RetiredKey) bool { return r.Key == key }); i >= 0 {
		return t.retired[i], true
	}
	return RetiredKey{}, false
}

func (t Credentials) find(name string) (int, bool) {
	return slices.BinarySearchFunc(t.list, name, func(k *Credential, n string) int {
		return strings.Compare(k.Name, n)
	})
}

// unused reports whether a key may be given to a credential.
func (t Credentials) unused(key auth.PublicKey) bool {
	_, retired := t.RetiredKey(key)
	return key != auth.PublicKey{} && !retired && t.WithKey(key) == nil
}

// put adds or replaces a credential.
func (t *Credentials) put(k Credential) {
	t.remove(k.Name)
	i, _ := t.find(k.Name)
	t.list = slices.Concat(t.list[:i], []*Credential{&k}, t.list[i:])
}

func (t *Credentials) remove(name string) {
	if i, found := t.find(name); found {
		t.list = slices.Concat(t.list[:i], t.list[i+1:])
	}
}

// retire remembers a key, and forgets those that are too old even without the unconfirmed steps of the clock.
func (t *Credentials) retire(r RetiredKey, unconfirmed int64) {
	list := t.retired
	for len(list) > 0 {
		age := r.Time - max(unconfirmed, 0) - list[0].Time
		if age < keepRetiredLeast && len(list) < mostRetired || age < keepRetired && len(list) < maxRetired {
			break
		}
		list = list[1:]
	}
	t.retired = append(slices.Clip(list), r)
}

// These sections have a block for each record. The outline counts them as it does those of sectionDisks.
const (
	sectionCredentials = "credentials"
	sectionRetiredKeys = "credentials.retired"
	sectionConfined    = "credentials.sessions"
	sectionExports     = "exports"
)

// confinement is what a session with a credential has beyond its block in sectionSessions.
type confinement struct {
	session    uint64
	credential string
	root       inode.Ino
}

func (r *confinement) Fields(c *codec.Codec) {
	c.U64(&r.session)
	c.Str(&r.credential, maxName)
	codec.Uint(c, &r.root)
}

func confinements(s *State) (list []confinement) {
	for _, ses := range s.sessions {
		if i := &ses.info; i.Credential != "" {
			list = append(list, confinement{i.ID, i.Credential, i.Root})
		}
	}
	return list
}

// Ancestors lists a directory and those above it, without the root; for one in the trash, the directories whose trash
// it is in.
func Ancestors(s *State, dir inode.Ino) (list []inode.Ino) {
	for ; dir != 0 && dir != inode.Root; dir = s.ParentOf(dir) {
		list = append(list, cmp.Or(s.Mirrors(dir), dir))
	}
	return list
}

// entersRoot reports whether the root of some credential contains the directory to, and not from.
func entersRoot(s *State, from, to uint32) bool {
	left := Ancestors(s, s.numberOf(from))
	entered := Ancestors(s, s.numberOf(to))
	entered = slices.DeleteFunc(entered, func(dir inode.Ino) bool { return slices.Contains(left, dir) })
	return len(entered) > 0 && slices.ContainsFunc(s.credentials.list, func(k *Credential) bool {
		return slices.Contains(entered, k.Rule.Root)
	})
}

func credentialFields(p **Credential, c *codec.Codec) {
	if orNew(p).Fields(c); c.Decoding() && (*p).Name == "" {
		c.Fail(errors.New("a credential has no name"))
	}
}

func confinementRecords(s *State) content {
	return blockEach[confinement]{
		fields: (*confinement).Fields,
		all:    func() []confinement { return confinements(s) },
		add: func(r confinement) error {
			ses := s.session(r.session)
			if ses == nil || ses.info.Credential != "" || r.credential == "" {
				return fmt.Errorf("credential %q is of session %d, which is unknown or has another", r.credential, r.session)
			}
			ses.info.Credential, ses.info.Root = r.credential, r.root
			return nil
		},
	}
}

package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// OpChangeKey is on disk, as all op codes.
const OpChangeKey OpCode = 190

// KeyStep is a step of a change of the cluster key. The numbers are on disk.
type KeyStep uint8

// The steps, in their order.
const (
	KeySettled KeyStep = iota // no change is under way
	KeyInstall                // the new key is accepted
	KeyUse                    // it signs
	KeyRemove                 // the old key is retired, and goes from the hosts' files
)

func (s KeyStep) String() string {
	if s > KeyRemove {
		return fmt.Sprintf("step(%d)", uint8(s))
	}
	return [...]string{"settled", "install", "use", "remove"}[s]
}

// ClusterKeys is what the changelog knows of cluster keys: their pins, and no secret. It is immutable.
type ClusterKeys struct {
	Step     KeyStep
	Old, New auth.PublicKey // of the last change; after one that was abandoned both are the key that has stayed
	Leaked   bool           // that change is made because the old key has leaked
	Since    int64          // when the step began
	Retired  []auth.PublicKey
	Chain    [][]byte // see auth.MaxChain
}

// Fields encodes and decodes.
func (k *ClusterKeys) Fields(c *codec.Codec) {
	c.U8((*uint8)(&k.Step))
	k.Old.Fields(c)
	k.New.Fields(c)
	c.Bool(&k.Leaked)
	c.I64(&k.Since)
	auth.PinsFields(c, &k.Retired, auth.MaxRetired)
	codec.List(c, &k.Chain, auth.MaxChain, 4, func(c *codec.Codec, b *[]byte) { c.Bytes(b, auth.MaxCertificate) })
}

// ClusterKeysOf returns the keys of a state; nil: no change was ever begun.
func ClusterKeysOf(s *State) *ClusterKeys { return s.keys }

// ChangeKey takes a change of the cluster key to a step: the next one, or from KeyInstall back to KeySettled, which
// abandons it. The step at which it is may be given again, to set Leaked.
type ChangeKey struct {
	Step        KeyStep
	Old, New    auth.PublicKey
	Leaked      bool
	Certificate []byte // with KeyUse: in which the old key signs the new one; may be empty
}

// Code is OpChangeKey.
func (*ChangeKey) Code() OpCode { return OpChangeKey }

// Fields encodes and decodes.
func (o *ChangeKey) Fields(c *codec.Codec) {
	c.U8((*uint8)(&o.Step))
	o.Old.Fields(c)
	o.New.Fields(c)
	c.Bool(&o.Leaked)
	c.Bytes(&o.Certificate, auth.MaxCertificate)
}

func (o *ChangeKey) String() string {
	return fmt.Sprintf("CHANGEKEY(%s,%s,%s,%t)", o.Step, o.Old.Fingerprint(), o.New.Fingerprint(), o.Leaked)
}

func (o *ChangeKey) apply(s *State, e *Entry, r *Result) {
	var k ClusterKeys
	if s.keys != nil {
		k = *s.keys
	}
	before := k.Step
	switch same := before != KeySettled && o.Old == k.Old && o.New == k.New; {
	case !same && o.begins(&k):
		k.Old, k.New, k.Leaked = o.Old, o.New, false
		k.Retired = slices.DeleteFunc(slices.Clone(k.Retired), func(pin auth.PublicKey) bool { return pin == o.Old })
	case !same:
		r.Code = status.Busy
	case o.Step == before, o.Step == KeySettled && before == KeyRemove:
	case o.Step == KeySettled && before == KeyInstall:
		k.Retired, k.New = appendLast(k.Retired, k.New, auth.MaxRetired), k.Old
	case o.Step == KeyUse && before == KeyInstall:
		if len(o.Certificate) > 0 {
			k.Chain = appendLast(k.Chain, slices.Clone(o.Certificate), auth.MaxChain)
		}
	case o.Step == KeyRemove && before == KeyUse:
		k.Retired = appendLast(k.Retired, k.Old, auth.MaxRetired)
	default:
		r.Code = status.Busy
	}
	if r.Code != status.OK {
		return
	}
	if k.Step, k.Leaked = o.Step, k.Leaked || o.Leaked; k.Step != before {
		k.Since = e.Time
	}
	if k.Leaked && k.Step == KeyRemove {
		k.Chain = nil
	}
	s.keys = &k
}

// begins reports whether o may begin a change. It may while another one is under way only if the cluster has no living
// key of that, as after a backup was restored.
func (o *ChangeKey) begins(k *ClusterKeys) bool {
	return o.Step == KeyInstall && !o.New.IsZero() && o.New != o.Old && !slices.Contains(k.Retired, o.New) &&
		(k.Step == KeySettled || o.Old != k.New && (o.Old != k.Old || k.Step == KeyRemove))
}

// appendLast returns a new list of at most limit elements, the last of which is v.
func appendLast[T any](list []T, v T, limit int) []T {
	return append(slices.Clone(list[max(0, len(list)+1-limit):]), v)
}

// sectionKeys has one block, which the outline counts. It is there from the first change of the key on.
const sectionKeys = "keys"

func keyFields(p **ClusterKeys, c *codec.Codec) {
	k := *orNew(p) // Fields may write to what it encodes
	k.Retired, k.Chain = slices.Clone(k.Retired), slices.Clone(k.Chain)
	if k.Fields(c); c.Decoding() && k.Step > KeyRemove {
		c.Fail(fmt.Errorf("the cluster keys are at %s", k.Step))
	}
	*p = &k
}

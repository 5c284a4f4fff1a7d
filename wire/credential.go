package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
)

// RuleChange is a call of the master to a mount with a credential. Reply: Empty.
type RuleChange struct {
	Rule auth.Rule
	// Pending: the rule is about to be logged. The mount answers when it has nothing on its way that the rule refuses.
	Pending bool
}

// Kind is KindRuleChange.
func (*RuleChange) Kind() Kind { return KindRuleChange }

// Fields encodes and decodes.
func (m *RuleChange) Fields(c *codec.Codec) {
	m.Rule.Fields(c)
	c.Bool(&m.Pending)
}

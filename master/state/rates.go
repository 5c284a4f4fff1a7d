package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/auth"
)

// OpSetRates needs the feature Release5.
const OpSetRates OpCode = 370

// sectionRates has a block for each credential with limits.
const sectionRates = "credentials.rates"

// SetRates sets the limits of a credential.
type SetRates struct {
	Name  string
	Rates auth.Rates
}

// Code is OpSetRates.
func (*SetRates) Code() OpCode { return OpSetRates }

// Fields encodes and decodes.
func (o *SetRates) Fields(c *codec.Codec) {
	c.Str(&o.Name, maxName)
	o.Rates.Fields(c)
}

func (o *SetRates) String() string {
	return fmt.Sprintf("CREDRATES(%s,%d,%d,%d)", escape(o.Name), o.Rates.Read, o.Rates.Write, o.Rates.Ops)
}

func (o *SetRates) apply(s *State, _ *Entry, r *Result) {
	if k, ok := credentialNamed(s, o.Name, r); ok {
		k.Rates = o.Rates
		s.credentials.put(k)
	}
}

func rateRecords(s *State) content {
	return blockEach[SetRates]{
		fields: (*SetRates).Fields,
		all: func() (list []SetRates) {
			for _, k := range s.credentials.list {
				if k.Limited() {
					list = append(list, SetRates{k.Name, k.Rates})
				}
			}
			return list
		},
		add: func(r SetRates) error {
			k := s.credentials.Named(r.Name)
			if k == nil || k.Limited() || r.Rates == (auth.Rates{}) {
				return fmt.Errorf("the limits of credential %q are empty, or it is unknown or has others", r.Name)
			}
			k.Rates = r.Rates // no view has it yet
			return nil
		},
	}
}

// Limited reports whether it has a limit.
func (k *Credential) Limited() bool { return k.Rates != auth.Rates{} }

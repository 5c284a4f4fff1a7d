package credentials

import (
	"cmp"
	"strings"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// checkRates refuses limits that cannot be enforced.
func (m *Manager) checkRates(args *wire.CredentialArgs) error {
	if args.SetsLimits() && !m.host.MastersHave(wire.Release5) {
		return status.Errorf(status.Unsupported, "a master is of a version without limits; upgrade it first")
	}
	r := editedRates(auth.Rates{}, args)
	for _, bytes := range []uint64{r.Read, r.Write} {
		if bytes == 0 {
			continue
		}
		if bytes < wire.LeastByteRate {
			return status.Errorf(status.Invalid, "a limit of %d bytes a second, where the lowest is %d", bytes, wire.LeastByteRate)
		}
		if addr := m.host.OldServer(wire.Release5); addr != "" {
			return status.Errorf(status.Unsupported, "the chunkserver %s enforces no limits; upgrade it first", addr)
		}
	}
	return nil
}

// editedRates are limits with what the arguments set.
func editedRates(r auth.Rates, args *wire.CredentialArgs) auth.Rates {
	return auth.Rates{
		Read: *cmp.Or(args.ReadLimit, &r.Read), Write: *cmp.Or(args.WriteLimit, &r.Write), Ops: *cmp.Or(args.OpsLimit, &r.Ops),
	}
}

// onlyRates reports whether a change leaves the rule alone, so that mounts need not connect again.
func onlyRates(args *wire.CredentialArgs) bool {
	return args.SetsLimits() && *args == wire.CredentialArgs{
		Name: args.Name, Clock: args.Clock, ReadLimit: args.ReadLimit, WriteLimit: args.WriteLimit, OpsLimit: args.OpsLimit,
	}
}

// withRates returns an order that also sets the limits in args, once it has succeeded.
func (m *Manager) withRates(args *wire.CredentialArgs, o Order) Order {
	first := o
	first.Done = func(info *wire.CredentialInfo, err error) {
		if err != nil || !args.SetsLimits() {
			o.Done(info, err)
			return
		}
		m.logRates(args, o)
	}
	return first
}

func (m *Manager) logRates(args *wire.CredentialArgs, o Order) {
	k := m.table().Named(args.Name)
	if k == nil {
		o.Done(nil, unknown(args.Name))
		return
	}
	op := &state.SetRates{Name: k.Name, Rates: editedRates(k.Rates, args)}
	text := cmp.Or(strings.Join(wire.LimitsOf(op.Rates).Words(), ", "), "none")
	m.log(k.Name, op, wire.EventClientChanged, "limits: "+text, o)
}

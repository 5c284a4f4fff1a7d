// Package keys has the rules of a change of the cluster key: who has confirmed a step, whether the next one may be
// logged, and which key is used. The master's loop calls it. It is pure, and has no state.
package keys

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Kind is the part that a peer has in a change.
type Kind uint8

// The kinds of peers.
const (
	Voter Kind = iota
	Server
	Mount    // with the cluster key
	Confined // a mount with a credential
)

// Peer is a process of the cluster, the leader among them.
type Peer struct {
	wire.PlainPeer
	Kind    Kind
	Earlier bool            // it is of a version that has only one key
	Keys    *auth.KeyReport // nil: it is away
}

// Change is the last change of the cluster key, as a master sees it.
type Change struct {
	state.ClusterKeys
	own *auth.Keys
}

// Of joins what the changelog says, which may be nil, with the keys of this master. If the changelog does not know the
// one in use, somebody has replaced the key while the cluster stood, or restored a backup: no change is under way then.
func Of(logged *state.ClusterKeys, own *auth.Keys) Change {
	c := Change{own: own}
	if logged != nil {
		c.ClusterKeys = *logged
	}
	if own.Find(c.New) == nil && (own.Find(c.Old) == nil || slices.Contains(c.Retired, c.Old)) {
		pin := own.InUse().Pin
		c.Step, c.Old, c.New = state.KeySettled, pin, pin
		c.Retired = slices.DeleteFunc(slices.Clone(c.Retired), func(k auth.PublicKey) bool { return k == pin })
	}
	return c
}

// Choice is what all processes are to obey. The new key is not used while a server that is there could not check it.
func (c *Change) Choice(servers []Peer) auth.KeyChoice {
	choice := auth.KeyChoice{Use: c.New, Leaked: c.Leaked, Retired: c.Retired}
	lacks := func(p Peer) bool { return p.Keys != nil && !slices.Contains(p.Keys.Held, c.New) }
	if c.Step == state.KeyInstall || c.Step == state.KeyUse {
		choice.Next = c.New
		if c.Step == state.KeyInstall || slices.ContainsFunc(servers, lacks) {
			choice.Use = c.Old
		}
	}
	return choice
}

// concerns reports whether a peer has to confirm the step. A credential follows the chain, unless there is to be none;
// then it can be given the new pin as soon as the servers have the key.
func (c *Change) concerns(p *Peer) bool {
	return p.Kind != Confined || c.Leaked && c.Step == state.KeyUse
}

// need is what keeps a peer from confirming the step.
func (c *Change) need(p *Peer) wire.KeyNeed {
	switch {
	case p.Keys == nil:
		return wire.NeedsStart
	case p.Earlier:
		return wire.NeedsUpgrade
	case c.Since == 0:
		return ""
	}
	files := &p.Keys.Files
	switch has := files.Has(c.New); {
	case *files == auth.KeyFiles{}:
		return wire.NeedsTime
	case !has && files.Name == "":
		return wire.NeedsRestart
	case !has && p.Kind == Confined:
		return wire.NeedsPin
	case !has:
		return wire.NeedsCopy
	case c.Step == state.KeyInstall:
		return ""
	case p.Keys.Held[0] != c.New:
		return wire.NeedsTime
	case c.Step == state.KeyUse:
		return ""
	case files.Key != c.New:
		return wire.NeedsMove
	case c.Old != c.New && files.NewKey == c.Old:
		return wire.NeedsDelete
	}
	return ""
}

// Status says who has confirmed the step.
func (c *Change) Status(peers []Peer) *wire.KeyStatus {
	s := &wire.KeyStatus{
		Step: wire.KeyStep(c.Step.String()), Pin: c.own.InUse().Pin, Leaked: c.Leaked, Since: c.Since,
		Retired: c.Retired,
	}
	if c.Step != state.KeySettled {
		s.Old, s.New = c.Old, c.New
	}
	for i := range peers {
		p := &peers[i]
		if !c.concerns(p) {
			continue
		}
		row := wire.KeyPeer{PlainPeer: p.PlainPeer, Needs: c.need(p)}
		if p.Keys != nil {
			row.File, row.Trouble = p.Keys.Files.Name, p.Keys.Files.Trouble
		}
		if s.Peers = append(s.Peers, row); row.Needs == "" {
			s.Confirmed++
		}
	}
	s.Missing = len(s.Peers) - s.Confirmed
	return s
}

// Order returns what is to be logged for an order and the text of its event, or why it is refused: with status.Busy
// if somebody is missing.
func (c *Change) Order(args *wire.KeyArgs, peers []Peer) (*state.ChangeKey, string, error) {
	if c.Step == state.KeySettled {
		return c.begin(args, peers)
	}
	op := &state.ChangeKey{Step: c.Step, Old: c.Old, New: c.New, Leaked: args.Leaked}
	old, next := c.Old.Fingerprint(), (c.Step+1)%(state.KeyRemove+1)
	switch {
	case args.New != c.New:
		return nil, "", status.Errorf(status.Busy, "a change to the key %s is under way", c.New.Fingerprint())
	case args.Abandon && c.Step == state.KeyInstall:
		op.Step = state.KeySettled
		return op, "abandoned; " + old + " stays", nil
	case args.Abandon:
		return nil, "", status.Errorf(status.Invalid,
			"the new key is in use already: finish the change with 'varve key change'; another one may follow")
	case string(args.Step) == c.Step.String() && args.Leaked:
		return op, old + " has leaked: credentials need the new pin", nil
	case string(args.Step) != next.String():
		return nil, "", status.Errorf(status.Busy, "the change is at %q, which %q does not follow", c.Step, args.Step)
	}
	behind, err := c.mayLeave(peers, args.Force)
	if err != nil {
		return nil, "", err
	}
	switch op.Step = next; next {
	case state.KeyUse:
		if !c.Leaked && !args.Leaked {
			key := c.own.Find(c.Old)
			if key == nil {
				return nil, "", status.Errorf(status.Invalid, "the leader no longer has the old key %s, which has to "+
					"sign the new pin for credentials: give it cluster.key and cluster.key.new as the other hosts "+
					"have them, or run 'varve master handover'", old)
			}
			op.Certificate = key.Identity().Certify(c.New)
		}
		return op, "use: it takes the place of " + old, nil
	case state.KeyRemove:
		return op, fmt.Sprintf("remove: %s opens nothing any more; %d left behind", old, behind), nil
	}
	return op, "the change is complete", nil
}

// begin is Order while no change is under way.
func (c *Change) begin(args *wire.KeyArgs, peers []Peer) (*state.ChangeKey, string, error) {
	old := c.own.InUse().Pin
	switch {
	case args.Step != wire.KeyInstall:
		return nil, "", status.Errorf(status.NotFound, "no change of the cluster key is under way")
	case args.New.IsZero() || args.New == old || slices.Contains(c.Retired, args.New):
		return nil, "", status.Errorf(status.Invalid, "%s is no new key", args.New.Fingerprint())
	}
	var earlier []Peer
	for _, p := range peers {
		if p.Earlier && p.Kind == Voter {
			return nil, "", status.Errorf(status.Unsupported, "%s %s is not known to be of a version that can change "+
				"its key: upgrade it, start it, or remove it from the voters", p.Role, p.Name)
		} else if p.Earlier {
			earlier = append(earlier, p)
		}
	}
	if len(earlier) > 0 && !args.Force {
		return nil, "", status.Errorf(status.Unsupported,
			"%s: of an earlier version, which cannot change its key; upgrade first, or lock it out with --force",
			name(earlier))
	}
	text := "install: it is to replace " + old.Fingerprint()
	if args.Leaked {
		text += ", which has leaked"
	}
	return &state.ChangeKey{Step: state.KeyInstall, Old: old, New: args.New, Leaked: args.Leaked}, text, nil
}

// mayLeave says why the step is not over, or how many peers have not confirmed it. Who is away matters only before
// the old key is retired. No force locks out a voter that is there, nor ends a change with old keys left in files.
func (c *Change) mayLeave(peers []Peer, force bool) (behind int, err error) {
	var missing []Peer
	voters, ready := 0, 0
	for _, p := range peers {
		need := c.need(&p)
		if p.Kind == Voter {
			voters++
			if p.Keys != nil && p.Keys.Files.Has(c.New) {
				ready++
			} else if p.Keys != nil {
				force = false
			}
		}
		if c.concerns(&p) && need != "" && (need != wire.NeedsStart || c.Step == state.KeyUse) {
			missing = append(missing, p)
		}
	}
	switch {
	case len(missing) > 0 && (!force || c.Step == state.KeyRemove):
		return 0, status.Errorf(status.Busy, "the step %q is not confirmed by %s", c.Step, name(missing))
	case 2*ready <= voters:
		return 0, status.Errorf(status.Busy, "only %d of %d voters are known to have the new key", ready, voters)
	}
	return len(missing), nil
}

// name names the first of some peers.
func name(peers []Peer) string {
	text := peers[0].Role + " " + peers[0].Name
	if len(peers) > 1 {
		text += fmt.Sprintf(" and %d more", len(peers)-1)
	}
	return text
}

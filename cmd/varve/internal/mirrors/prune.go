package mirrors

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func pruneCommand() *cobra.Command {
	const long = `These are the snapshots before-mirror, and in a promoted directory all that it has received. It also releases the
holds way-back and before-rollback, so run it only when the other site has caught up or is gone for good. A snapshot
with another hold stays. Without --yes the command only lists them.

`
	var yes bool
	c := dirCommand("prune DIR", "remove the snapshots that a change of roles has left", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openDir(); err != nil {
			return err
		}
		return c.prune(yes)
	})
	c.Flags().BoolVar(&yes, "yes", false, "remove them")
	return c
}

// ofRoleChange reports whether a promotion, a demotion or a rollback has set a hold.
func ofRoleChange(h wire.SnapHold) bool {
	return h.Admin && slices.Contains([]string{state.HoldOwn, state.HoldWayBack, pull.RollbackHold}, h.Name)
}

// unruled reports whether a snapshot is one of a change of roles, which no rule of retention removes.
func (c *call) unruled(s *wire.SnapInfo) bool {
	if s.Received {
		return c.found == nil
	}
	return hasHold(s, state.HoldOwn) // an operator may have given that name to another snapshot
}

func hasHold(s *wire.SnapInfo, name string) bool {
	return slices.ContainsFunc(s.Holds, func(h wire.SnapHold) bool { return h.Admin && h.Name == name })
}

func (c *call) prune(yes bool) error {
	snaps, err := c.dir.Snaps(c.ctx)
	if err != nil {
		return err
	}
	snaps = slices.DeleteFunc(snaps, func(s wire.SnapInfo) bool { return !c.unruled(&s) && !slices.ContainsFunc(s.Holds, ofRoleChange) })
	if len(snaps) == 0 {
		c.say("no snapshot is left of a change of roles")
		return nil
	}
	tool, err := c.Tool(c.ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	for _, s := range snaps {
		what := output.Printable(s.Name) + " of " + time.Unix(0, s.Time).Format(time.DateTime)
		remove, verb := c.unruled(&s), "release"
		if remove {
			verb = "remove"
		}
		switch others := slices.DeleteFunc(slices.Clone(s.Holds), ofRoleChange); {
		case c.found != nil && (c.found.Newest == nil || !c.found.Newest.Received):
			c.say("%s stays until the mirror has received a snapshot", what)
		case len(others) > 0:
			c.say("%s stays while it has the hold %q; run this again afterwards", what, others[0].Name)
		case !yes && hasHold(&s, state.HoldWayBack):
			c.say("--yes would %s %s; unless the other site has caught up, the way back needs it", verb, what)
		case !yes:
			c.say("--yes would %s %s", verb, what)
		default:
			if err := c.dropSnap(tool.Target(c.dir.Ino), &s, remove); errors.Is(err, status.Busy) {
				c.say("%s stays: %v", what, c.explain(err))
				continue
			} else if err != nil {
				return err
			}
			c.say("%sd %s", verb, what)
		}
	}
	return nil
}

// dropSnap releases the holds of a snapshot, and may remove it.
func (c *call) dropSnap(dir *admin.Target, s *wire.SnapInfo, remove bool) error {
	for _, h := range s.Holds {
		if err := dir.HoldSnap(c.ctx, wire.SnapHoldArgs{ID: s.ID, Hold: h, Release: true}); err != nil {
			return err
		}
	}
	if !remove {
		return nil
	}
	err := dir.RemoveSnaps(c.ctx, s.ID)
	if err != nil {
		for _, h := range s.Holds { // by which the next run finds it
			_ = dir.HoldSnap(c.ctx, wire.SnapHoldArgs{ID: s.ID, Hold: h})
		}
	}
	return err
}

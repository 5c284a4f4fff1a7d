package mirrors

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// named finds a snapshot that was taken of the directory itself.
func named(snaps []wire.SnapInfo, name string) (*wire.SnapInfo, error) {
	if i := slices.IndexFunc(snaps, func(s wire.SnapInfo) bool { return s.Name == name }); i >= 0 {
		return &snaps[i], nil
	}
	return nil, fmt.Errorf("the directory itself has no snapshot %q; 'varve snap list' shows the names, and of what they were taken", name)
}

// promotion has the flags of promote.
type promotion struct {
	to    string
	force bool
}

func promoteCommand() *cobra.Command {
	const long = `It becomes an ordinary directory, as of its newest complete snapshot, and keeps all its snapshots. If the source
answers, that must have been closed by 'varve mirror demote', and its last changes are pulled first.

`
	var p promotion
	c := dirCommand("promote DIR", "make a mirror writable", long+dirHelp, cobra.ExactArgs(1), p.run)
	c.Flags().StringVar(&p.to, "to", "", "`name` of the snapshot to go on from; the source is not asked")
	c.Flags().BoolVar(&p.force, "force", false, "do not ask the source, and do without what it has changed since")
	return c
}

func (p *promotion) run(c *call) (err error) {
	if err := c.openMirror(); err != nil {
		return err
	}
	var closed bool
	if c.found.Source != "" && !p.force && p.to == "" {
		if closed, err = c.sourceClosed(); err != nil {
			return err
		}
	}
	if _, err := p.choose(c, c.found); err != nil && !closed { // before a receiver is disturbed
		return err
	}
	t, err := receive.Claim(c.ctx, c.dir, true)
	if err != nil {
		return err
	}
	if closed {
		if err := c.sync(t, pull.Options{}); err != nil {
			return fmt.Errorf("%w\nit is not promoted; try again, or do without the source's last changes by --force", c.explain(err))
		}
	}
	m, err := t.Mirror(c.ctx)
	if err != nil {
		return err
	}
	snap, err := p.choose(c, m)
	if err == nil {
		err = await("promoting", func() error { return t.Promote(c.ctx, snap.ID) })
	}
	if err != nil {
		return err
	}
	if c.say("%s is writable, as of the snapshot %s", output.Printable(c.path), output.Printable(snap.Name)); closed {
		c.say("it has all that the source had")
	} else if m.Source != "" && p.to == "" {
		c.say("it lacks what the source has changed in the last %s; keep clients away from there", span(m.Age))
	}
	return nil
}

// sourceClosed is false for a source that cannot be asked, and fails for one that is writable.
func (c *call) sourceClosed() (closed bool, err error) {
	var source *pull.Source
	if err := await("asking the source", func() error { source, err = c.Connect(c.ctx, c.found.Credential); return err }); err != nil {
		if !errors.Is(err, pull.ErrSilent) && c.ctx.Err() == nil {
			return false, fmt.Errorf("%w; --force promotes without asking the source", err)
		} else if c.ctx.Err() == nil {
			c.warn("going on without the source: %v", err)
		}
		return false, c.ctx.Err()
	}
	defer source.Close()
	defer output.Progress("asking the source", nil)()
	if closed, err = source.Closed(c.ctx); err != nil {
		return false, fmt.Errorf("%w; --force promotes without asking the source", c.explain(err))
	} else if !closed {
		return false, fmt.Errorf("the source runs and is writable, so its changes of the last %s would be missing here; "+
			"first run 'varve mirror demote' there, or give --force", span(c.found.Age))
	}
	snaps, err := source.Snaps(c.ctx)
	if n := len(snaps); n > 0 && snaps[n-1].Received {
		return false, errors.New("the source is a mirror itself, whose own source may be writable and have more; " +
			"run 'varve mirror sync' there and here, and then give --force")
	}
	return err == nil, err
}

func (p *promotion) choose(c *call, m *wire.Mirror) (*wire.SnapInfo, error) {
	snaps, err := c.dir.Snaps(c.ctx)
	switch {
	case err != nil:
		return nil, err
	case m.Newest == nil:
		return nil, errors.New("no snapshot has arrived in full; 'varve mirror remove' ends the mirror")
	case p.to != "":
		return named(snaps, p.to)
	case m.Newest.Lost == 0:
		return m.Newest, nil
	}
	err = fmt.Errorf("%w. Take it as it is with --to %q", errLacks(m.Newest), m.Newest.Name)
	for _, s := range slices.Backward(snaps) {
		if s.Lost == 0 && !s.UUID.IsZero() {
			return nil, fmt.Errorf("%w, or the last whole one, of %s, with --to %q", err, time.Unix(0, s.Time).Format(time.DateTime), s.Name)
		}
	}
	return nil, err
}

func demoteCommand() *cobra.Command {
	const long = `The directory becomes read-only, and a snapshot keeps all that programs have written there. Then promote its mirror at
the other site, which loses nothing. 'varve mirror promote' on this directory opens it again.

`
	return dirCommand("demote DIR", "close a directory, so that its mirror can take over", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openDir(); err != nil {
			return err
		}
		if c.found != nil {
			return errors.New("it is read-only already; see 'varve mirror status'")
		}
		m, err := c.close(wire.MirrorSettings{})
		if err != nil {
			return err
		}
		if m.Newest != nil {
			c.say("what the directory has stays in %s", c.snapPath(m.Newest))
		}
		c.say("%s is read-only; now run 'varve mirror promote' at the other site, or here to undo this", output.Printable(c.path))
		return nil
	})
}

func removeCommand() *cobra.Command {
	const long = `The source is told to let go of the mirror's snapshots, so a later mirror has to copy everything. Here the directory
becomes an ordinary one, with its files and snapshots. To take over from the source, use promote instead.

`
	c := dirCommand("remove DIR", "end a mirror for good", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openMirror(); err != nil {
			return err
		}
		t, err := receive.Claim(c.ctx, c.dir, true)
		if err == nil {
			err = await("ending the mirror", func() error { return c.end(t) })
		}
		if err != nil {
			return err
		}
		if c.say("%s is an ordinary directory", output.Printable(c.path)); c.found.Source == "" {
			return nil
		}
		if err := await("telling the source", c.letGo); err != nil {
			c.warn("the source keeps its snapshots until you run 'varve client revoke' there: %v", c.explain(err))
		}
		return nil
	})
	c.SuggestFor = []string{"rm", "delete", "stop"}
	return c
}

// end is a promotion that keeps no way back.
func (c *call) end(t *receive.Target) error {
	if err := t.Promote(c.ctx, 0); err != nil {
		return err
	}
	snaps, err := c.dir.Snaps(c.ctx)
	if len(snaps) == 0 || c.found.Source == "" {
		return err
	}
	last := snaps[len(snaps)-1].ID
	return c.Hold(c.ctx, c.dir.Ino, wire.SnapHoldArgs{ID: last, Hold: wire.SnapHold{Name: state.HoldWayBack}, Release: true})
}

func (c *call) letGo() error {
	source, err := c.Connect(c.ctx, c.found.Credential)
	if err != nil {
		return err
	}
	defer source.Close()
	snaps, err := source.Snaps(c.ctx)
	if err != nil {
		return err
	}
	return source.Drop(c.ctx, snaps)
}

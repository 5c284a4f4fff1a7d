package snapkeeper

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	deltaPageBytes = 512 << 10
	maxDeltaPage   = wire.MaxBody - 4096 // a page has the whole way to each of its inodes
)

// Delta answers wire.ListDelta.
func (k *Keeper) Delta(q *Request, m *wire.ListDelta, answer func(*wire.DeltaPage, error)) {
	d, page, steps := state.Delta{From: m.From, To: m.To, Again: m.Again, Shares: m.Shares}, &wire.DeltaPage{}, 0
	if len(m.Cursor) > 0 && codec.Decode(m.Cursor, &d.Cursor) != nil {
		answer(nil, errCursor)
		return
	}
	add := func(r delta.Record) { page.Records = codec.Append(page.Records, &r) }
	k.run(func(more func() bool) bool {
		if err := k.maySend(q, m); err != nil {
			answer(nil, err)
			return true
		}
		done, code := k.snaps.StepDelta(&d, func() bool { return more() && len(page.Records) < deltaPageBytes }, add)
		switch steps++; {
		case code != status.OK:
			answer(nil, errCursor)
		case len(page.Records) > maxDeltaPage:
			answer(nil, status.Limitf(status.NameTooLong, "something has changed under a path of more than 3 MiB; remove "+
				"that tree, and take another snapshot"))
		case done:
			answer(page, nil)
		case len(page.Records) >= deltaPageBytes || steps == pageSteps:
			page.Cursor = codec.Append(nil, &d.Cursor)
			answer(page, nil)
		default:
			return false
		}
		return true
	})
}

func (k *Keeper) maySend(q *Request, m *wire.ListDelta) error {
	who, err := k.reader(q)
	if err != nil {
		return err
	}
	_, based := k.own(who, q.Dir, m.From)
	switch _, found := k.own(who, q.Dir, m.To); {
	case !who.Capable(access.CapDACRead) || !who.Capable(access.CapSysAdmin):
		return status.Errorf(status.Perm, "sending a snapshot needs the cluster key, or a credential with --mirror or --admin")
	case !found || m.From != 0 && !based:
		return errGone
	case len(k.snaps.Submirrors(m.From, q.Dir))+len(k.snaps.Submirrors(m.To, q.Dir)) > 0:
		return status.Errorf(status.Invalid, "the snapshot was taken while a mirror below it was receiving; send another "+
			"one, or the snapshots of that mirror")
	}
	return nil
}

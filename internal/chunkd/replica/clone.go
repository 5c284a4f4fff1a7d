package replica

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// clone creates a replica, without a note, that shares the bytes of another one. If the target already has the version,
// the order is a repetition and the target may have been written since: it then only gets its origin, unless m.Replace
// is set.
func clone(h Host, m *wire.Clone) error {
	defer pin(h, m.From)()
	var had, d Disk // the disks of the existing target, and of the source
	err := begin(h, m.To, func() error {
		target, err := findAt(h, m.To, m.ToVersion)
		switch {
		case err == nil && !m.Replace:
			had = target
			return nil
		case NotFound(err):
		case m.Replace:
			had = target
		default:
			return err
		}
		d, err = findAt(h, m.From, m.Version)
		return err
	})
	if err != nil {
		return err
	}
	defer end(h, m.To)
	if d == nil {
		if err := putOrigin(had, m.To, m.Origin); err != nil {
			return err
		}
		return had.Sync([]chunk.ID{m.To, OriginOf(m.To)})
	}
	if err := cloneOn(d, m); err != nil {
		return err
	}
	if had != nil && had != d {
		err = had.Delete(append(Beside(m.To), m.To))
	}
	reopen(h, m.To)
	h.Changed(Created, m.To)
	return err
}

// cloneOn clones m.From to m.To on d, and stores the record m.Origin beside the clone, with one flush if it can.
func cloneOn(d Disk, m *wire.Clone) error {
	if has(d, NoteOf(m.To)) {
		if err := d.Delete([]chunk.ID{NoteOf(m.To)}); err != nil {
			return err
		}
	}
	if err := putOrigin(d, m.To, m.Origin); err != nil {
		return err
	}
	err := d.Clone(m)
	switch origin := []chunk.ID{OriginOf(m.To)}; {
	case m.Origin == "":
	case err == nil:
		err = d.Sync(origin)
	case !has(d, m.To):
		_ = d.Delete(origin) // an origin without its replica is ignored
	}
	return err
}

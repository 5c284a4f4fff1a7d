package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// admitWhiteout reserves room for the whiteout of a rename, if it leaves one. An older mount would take the old name
// for absent.
func (l *loop) admitWhiteout(c *change, m *wire.Rename) error {
	device := m.Whiteout()
	switch {
	case device == nil:
		return nil
	case m.By == nil || !c.s.peer.Has(wire.Release6) || !l.mastersHave(wire.Release6):
		return status.Errorf(status.Invalid, "RENAME_WHITEOUT needs version 0.6.0 on the mount and on all masters")
	}
	if err := l.checkMemory(0); err != nil {
		return err
	}
	if err := l.quota.ReserveMake(c, device); err != nil || !c.s.heldToQuotas(l) {
		return err
	}
	return l.quota.StopMake(device)
}

// leftWhiteout follows a rename, and returns the inode that its old name has if it was to leave a whiteout.
func (l *loop) leftWhiteout(s *session, m *wire.Rename, res *state.Result) inode.Ino {
	if m.Flags&wire.RenameWhiteout == 0 {
		return 0
	}
	ino, _ := l.st.Lookup(m.Parent, m.Name)
	if !res.Repeat && ino != res.Ino {
		l.caps.Made(s.id, ino)
	}
	return ino
}

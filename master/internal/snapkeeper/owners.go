package snapkeeper

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxOwned bounds the snapshots that a mirror has taken or holds. They are apart from maxExtra, so that no tenant can
// stop a mirror.
const maxOwned = 16

// owned lists those of a credential, the oldest first.
func (k *Keeper) owned(dir inode.Ino, owner string) []state.Snap {
	hold := state.MirrorHold(owner)
	return slices.DeleteFunc(k.snaps.OfRoot(dir), func(s state.Snap) bool {
		return s.Owner != owner && !slices.Contains(s.Holds, hold)
	})
}

// roomForOwner refuses to let a mirror keep a snapshot, or a new one for 0, beyond maxOwned.
func (k *Keeper) roomForOwner(q *Request, id inode.SnapID) error {
	if q.Owner == "" {
		return nil
	}
	owned := k.owned(q.Dir, q.Owner)
	if len(owned) < maxOwned || slices.ContainsFunc(owned, func(s state.Snap) bool { return s.ID == id }) {
		return nil
	}
	return status.Limitf(status.NoSpace, "a mirror can keep %d snapshots at its source; remove or release some there", maxOwned)
}

func (k *Keeper) holdForOwner(q *Request, s state.Snap, release bool) (state.Op, error) {
	hold := state.MirrorHold(q.Owner)
	if held := slices.Contains(s.Holds, hold); held != release {
		return nil, nil
	}
	return &state.HoldSnap{ID: s.ID, Hold: hold, Release: release}, k.roomForOwner(q, s.ID)
}

// mirrorHolds says what each mirror keeps.
func (k *Keeper) mirrorHolds() (list []wire.MirrorHold) {
	for _, c := range state.CredentialsOf(k.st).All() {
		if !c.Rule.Mirror {
			continue
		}
		if owned := k.owned(c.Rule.Root, c.Name); len(owned) > 0 {
			list = append(list, wire.MirrorHold{
				Credential: c.Name, Path: k.st.PathOf(c.Rule.Root), Count: len(owned), Oldest: owned[0].Name,
				Age: max(0, k.host.Now().UnixNano()-owned[0].Time) / 1e9,
			})
		}
	}
	return list
}

// disowned lists the snapshots of revoked credentials that nobody holds.
func disowned(snaps []state.Snap) (ids []inode.SnapID) {
	for _, s := range snaps {
		if s.Owner == state.RevokedOwner && len(s.Holds) == 0 {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

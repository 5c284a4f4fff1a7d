package state

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// RevokedOwner is the Owner of a snapshot whose credential was revoked. No credential can have this name, so a later
// one inherits nothing. The leader removes such a snapshot once it has no hold.
const RevokedOwner = "(revoked)"

const mirrorHoldPrefix = "mirror "

// MirrorHold is the one hold that the credential of a mirror can set.
func MirrorHold(credential string) SnapHold {
	return SnapHold{Name: mirrorHoldPrefix + credential, Admin: true, Mirror: true}
}

// Owner returns the credential whose MirrorHold has the name of h, or "".
func (h *SnapHold) Owner() string {
	if name, ok := strings.CutPrefix(h.Name, mirrorHoldPrefix); ok {
		return name
	}
	return ""
}

// disown takes its snapshots and holds from a credential.
func (b *snapTables) disown(root inode.Ino, credential string) {
	for _, id := range b.roots[uint32(root)].snaps {
		rec := b.find(id)
		if i := slices.Index(rec.Holds, MirrorHold(credential)); i >= 0 {
			rec.Holds = slices.Concat(rec.Holds[:i], rec.Holds[i+1:])
		}
		if rec.Owner == credential {
			rec.Owner = RevokedOwner
		}
	}
}

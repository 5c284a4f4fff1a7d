package master

import (
	"github.com/varvefs/varve/internal/digest"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// treeDigest hashes the totals of the tree. Releases compare it with each other, so the list must not change.
func (l *loop) treeDigest() uint64 {
	t := l.st.Totals()
	return digest.Of(t.Files, t.Dirs, t.Symlinks, t.Others, t.Orphans, t.Chunks, t.Leases, t.Length, uint64(t.Sessions), uint64(t.Servers))
}

// resetDigest follows the loading of an image.
func (l *loop) resetDigest(meta image.Meta) {
	l.published.digests.Reset(wire.VoterDigest{Index: meta.Index, Entries: meta.Digest, Tree: l.treeDigest()})
}

// beginDigest has the voters begin their hash chain, once all masters can keep it in their images.
func (l *loop) beginDigest() {
	if l.net == nil || l.published.digests.Last().Entries != 0 || !l.mastersHave(wire.Release5) || l.chunks.Rollback.Behind() {
		return
	}
	if l.batches.open != nil { // the op must be the first of its batch
		l.propose()
	}
	l.log1(&state.BeginDigest{}, nil)
}

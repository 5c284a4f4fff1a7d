package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
)

// A restore leaves a directory that still exists its present quota. So one that it makes anew gets the quota that its
// original has now or had last, and no version needs a quota of its own.

// slotQuota is the key in snapTables.quotas. A slot stands for one inode as long as that has versions.
func slotQuota(slot uint32) QuotaOf { return QuotaOf{DirQuota, uint64(slot)} }

// keepQuota is for a directory with a quota that is being freed. freeInodeSlot drops that with the last version.
func (t Snaps) keepQuota(slot uint32) {
	if q, ok := t.lastQuota(slot); ok && t.Upgraded() {
		kept := &t.s.snaps.quotas
		q.Of = slotQuota(slot)
		i, _ := kept.find(q.Of)
		kept.list = slices.Insert(kept.list, i, q)
	}
}

func (t Snaps) dropQuota(slot uint32) {
	kept := &t.s.snaps.quotas
	if i, ok := kept.find(slotQuota(slot)); ok {
		kept.list = slices.Delete(kept.list, i, i+1)
	}
}

func (t Snaps) lastQuota(slot uint32) (Quota, bool) {
	if i, ok := t.s.snaps.quotas.find(slotQuota(slot)); ok {
		return t.s.snaps.quotas.list[i], true
	}
	return t.s.Quota(QuotaOf{DirQuota, uint64(t.s.numberOf(slot))})
}

// quotaCaps mark a user who may set quotas. The root of a credential without the admin right keeps CapSysAdmin in a
// clone, but not CapImmutable.
const quotaCaps = access.CapSysAdmin | access.CapImmutable

// noteQuota is for a directory that was copied. A clone that replaces from a snapshot is a restore.
// Only a user who may set quotas gets them: any other could double their number with each clone.
func (c *copying) noteQuota(s *State, source, made uint32) {
	if c.from.id == 0 || c.op.How&CopyReplace == 0 || !s.snaps.upgraded || c.who == nil || !c.who.Capable(quotaCaps) {
		return
	}
	if q, ok := SnapsOf(s).lastQuota(source); ok {
		q.Of.ID, q.Passed = uint64(s.numberOf(made)), [inode.UsageKinds]int64{}
		c.quotas = append(c.quotas, q)
	}
}

// giveQuotas sets the noted quotas of the directories that have landed, in the entry in which mounts first see them.
func (c *copying) giveQuotas(s *State) {
	b := &s.quotas
	had := len(b.list)
	c.quotas = slices.DeleteFunc(c.quotas, func(q Quota) bool {
		landed := s.Below(inode.Ino(q.Of.ID), inode.Root)
		if landed {
			b.list = append(b.list, q)
		}
		return landed
	})
	if len(b.list) > had {
		slices.SortFunc(b.list, func(x, y Quota) int { return x.Of.compare(y.Of) })
		b.index()
	}
}

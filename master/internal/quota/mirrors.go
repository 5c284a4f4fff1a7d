package quota

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// A delta grows one file before it shrinks another, and what it removes stays until its end. So a mirror needs room for
// both snapshots meanwhile.

// receiptOverhead is the directory that holds what was removed, and the inode that a link or an extended attribute reserves.
var receiptOverhead = inode.Usage{inode.UsedInodes: 2}

// lessReceipts takes that room off a use: the limit once more for the quota of a mirror that is receiving, and for a
// quota above it what the receipt has removed.
func (m *Manager) lessReceipts(q *state.Quota, used inode.Usage) inode.Usage {
	mirrors, dir := state.MirrorsOf(m.st), inode.Ino(q.Of.ID)
	if q.Of.Kind != state.DirQuota || !mirrors.Any() {
		return used
	}
	spare := mirrors.Removed(dir)
	info, _ := mirrors.Get(dir)
	for what := range used {
		if limit, _ := q.Most(what, m.host.DeadlineTime()); info.Receipt.Open() {
			spare[what] = max(spare[what], limit, limit+receiptOverhead[what]) // the sum may overflow
		}
		used[what] -= min(used[what], spare[what])
	}
	return used
}

// CheckMirror refuses the end of a receipt that leaves a mirror above its quota.
func (m *Manager) CheckMirror(dir inode.Ino) error {
	q, _ := m.st.Quota(state.QuotaOf{Kind: state.DirQuota, ID: uint64(dir)})
	for what, used := range m.st.Used(q.Of) {
		if limit, limited := q.Most(what, m.host.DeadlineTime()); limited && used > limit {
			return status.Errorf(status.QuotaExceeded, "%s of %s", inode.UsageNames[what], m.name(q.Of))
		}
	}
	return nil
}

package master

import (
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Quotas are kept by refusing in time. What the tree has (state.Used), what mounts may have accepted of which it does not
// know, and what changes on their way to the log will add, is never more together than the limit. A mount borrows before it accepts
// (wire.Borrow); a change that waits for its answer is refused before it is logged. What a mount has answered already is logged
// in any case.

// ledger is what the loop knows of uses that the tree does not have yet. It is volatile: mounts ask again after a change of leader.
type ledger struct {
	taken map[state.QuotaOf]inode.Usage // by all loans and changes together
	loans map[loanKey]*charge
	list  []state.Quota // scratch
	next  int           // where quotaTick goes on
	anew  bool          // the changelog is being told that a use is below its soft limit again
}

// loanKey names what one mount has borrowed.
type loanKey struct {
	session  uint64
	dir      inode.Ino // the nearest one with a quota; 0: none
	uid, gid uint32
}

// charge is a use that counts in some quotas.
type charge struct {
	of  []state.QuotaOf
	use inode.Usage
}

func newLedger() ledger {
	return ledger{taken: map[state.QuotaOf]inode.Usage{}, loans: map[loanKey]*charge{}}
}

// take notes a use.
func (b *ledger) take(quotas []state.Quota, use *inode.Usage) *charge {
	c := &charge{use: *use}
	for i := range quotas {
		of := quotas[i].Of
		c.of = append(c.of, of)
		sum := b.taken[of]
		sum.Add(use)
		b.taken[of] = sum
	}
	return c
}

// giveBack ends one; nil: there was none.
func (b *ledger) giveBack(c *charge) {
	if c == nil {
		return
	}
	for _, of := range c.of {
		sum := b.taken[of]
		if sum.Sub(&c.use); sum == (inode.Usage{}) {
			delete(b.taken, of)
		} else {
			b.taken[of] = sum
		}
	}
}

// forget ends all loans of a session.
func (b *ledger) forget(session uint64) {
	for k, c := range b.loans {
		if k.session == session {
			b.giveBack(c)
			delete(b.loans, k)
		}
	}
}

// left is what quotas still allow, NoLimit of what they do not limit; most is the same if nothing had been lent.
func (l *loop) left(quotas ...state.Quota) (left, most inode.Usage) {
	for i := range left {
		left[i], most[i] = wire.NoLimit, wire.NoLimit
	}
	for i := range quotas {
		q := &quotas[i]
		used, taken := l.st.Used(q.Of), l.quota.taken[q.Of]
		open := l.unnamed.sums.taken[q.Of]
		taken.Add(&open)
		l.softAnew(q, &used)
		for what := range left {
			if limit, limited := q.Most(what, l.now.UnixNano()); limited {
				rest := limit - min(limit, used[what])
				most[what] = min(most[what], rest)
				left[what] = min(left[what], rest-min(rest, taken[what]))
			}
		}
	}
	return left, most
}

// softAnew ends the time of the soft limits that a use is no longer above, before anybody uses more.
func (l *loop) softAnew(q *state.Quota, used *inode.Usage) {
	var ended bool
	var above uint8
	for what := range q.Passed {
		switch {
		case q.Passed[what] == 0:
		case used[what] <= q.Soft[what]:
			q.Passed[what], ended = 0, true
		default:
			above |= state.SoftLimit(what)
		}
	}
	if ended && !l.quota.anew {
		l.quota.anew = true
		l.log1(&state.QuotaPassed{List: []state.PassedLimits{{Of: q.Of, Soft: above}}}, func(state.Result, error) { l.quota.anew = false })
	}
}

// fits says whether there is room for a use. Nothing more of what is used up already is no obstacle.
func fits(use, room *inode.Usage) bool {
	for i := range use {
		if use[i] > 0 && use[i] > room[i] {
			return false
		}
	}
	return true
}

// quotasFor lists the quotas that count what somebody has in a directory. It is good until the next call.
func (l *loop) quotasFor(dir inode.Ino, uid, gid uint32) []state.Quota {
	if !l.st.HasQuotas() {
		return nil
	}
	l.quota.list = l.st.QuotasFor(l.quota.list[:0], dir, uid, gid)
	return l.quota.list
}

// quotaWait is how long a change waits for mounts to give back what they have borrowed and do not need.
const quotaWait = 3 * time.Second

// allow lets a change that its mount waits for use more, or says that it must not. It may park the change while
// something that was lent stands in the way.
func (l *loop) allow(c *change, quotas []state.Quota, use inode.Usage) error {
	if len(quotas) == 0 || use == (inode.Usage{}) {
		return nil
	}
	left, most := l.left(quotas...)
	if fits(&use, &left) {
		k := l.quota.take(quotas, &use)
		c.Defer(func() { l.quota.giveBack(k) })
		return nil
	}
	deadline := c.Deadline(l.now.Add(quotaWait))
	if !fits(&use, &most) || l.now.After(deadline) {
		return l.exceeded(quotas, &use)
	}
	l.waits.Until(wait.For(wait.QuotaReturned), func() { l.step(c) })
	return wait.ErrWaiting
}

// exceeded says which of the quotas has no room for a use.
func (l *loop) exceeded(quotas []state.Quota, use *inode.Usage) error {
	for _, q := range quotas {
		left, _ := l.left(q)
		for what := range use {
			if use[what] > 0 && use[what] > left[what] {
				return status.Errorf(status.QuotaExceeded, "%s of %s", inode.UsageNames[what], l.quotaName(q.Of))
			}
		}
	}
	return status.QuotaExceeded
}

// quotaName is what people call it.
func (l *loop) quotaName(of state.QuotaOf) string {
	if of.Kind == state.DirQuota {
		return l.st.PathOf(inode.Ino(of.ID))
	}
	return fmt.Sprintf("%s %d", of.Kind, of.ID)
}

// quotaTick lets those try again who wait for what was lent, and looks which soft limits are passed.
func (l *loop) quotaTick() {
	l.waits.Wake(wait.For(wait.QuotaReturned))
	if !l.st.HasQuotas() {
		return
	}
	if !l.unnamed.scanned {
		l.unnamed.scan()
	}
	const slice = 1024 // in one turn of the loop
	var op state.QuotaPassed
	if op, l.quota.next = l.st.PassedSoft(l.quota.next, slice); len(op.List) > 0 {
		l.log1(&op, nil)
	}
}

// allowMake is for an inode that is made in a directory.
func (l *loop) allowMake(c *change, m *wire.Make) error {
	if m.Time != 0 || !l.st.HasQuotas() || m.Name == "" {
		return nil // it was made already, or counts only when it gets a name
	}
	gid := m.Gid
	if dir := l.attr(m.Parent); dir.Mode&0o2000 != 0 {
		gid = dir.Gid
	}
	return l.allow(c, l.quotasFor(m.Parent, m.Uid, gid), inode.Usage{inode.UsedInodes: 1})
}

// allowAttr is for a greater size, or another group.
func (l *loop) allowAttr(c *change, ino inode.Ino, m *wire.SetAttr) error {
	a, ok := l.st.Attr(ino)
	if m.Time != 0 && m.Valid&inode.SetSize == 0 || !ok || !l.st.HasQuotas() {
		return nil
	}
	dir := l.unnamed.countedIn(ino)
	if m.Valid&inode.SetSize != 0 && m.Size > a.Size {
		more := inode.Usage{inode.UsedLength: m.Size - a.Size}
		if !l.countsPages(ino) {
			more = l.writeUse(&a, a.Size, m.Size, m.Size)
		}
		if err := l.allow(c, l.quotasFor(dir, a.Uid, a.Gid), more); err != nil {
			return err
		}
	}
	if m.Valid&inode.SetGid == 0 || m.Gid == a.Gid || m.Valid&inode.SetUid != 0 && m.Uid != a.Uid {
		return nil // only the superuser gives files away, and no quota keeps him from it
	}
	q, ok := l.st.Quota(state.QuotaOf{Kind: state.GroupQuota, ID: uint64(m.Gid)})
	if !ok {
		return nil
	}
	return l.allow(c, []state.Quota{q}, l.useAlone(&a))
}

// countsPages says whether the changelog is to note at once where a file has holes, since a quota counts it.
func (l *loop) countsPages(ino inode.Ino) bool {
	if !l.st.HasQuotas() {
		return false
	}
	a := l.attr(ino)
	return a.Kind == inode.File && a.Flags&inode.HasQuota != 0 && l.mastersHave(wire.ExactQuotas)
}

// useAlone is what an inode uses without what is below it.
func (l *loop) useAlone(a *inode.Attr) inode.Usage {
	if a.Kind == inode.Dir {
		return inode.Usage{inode.UsedInodes: 1}
	}
	return l.st.UseOf(a.Ino)
}

// writeUse is for mounts and masters without ExactQuotas: the most that a file uses more when off..end is written, if it has size bytes until then. Of what lies in chunks it has
// more where there is no chunk yet, and where the end of the file moves.
func (l *loop) writeUse(a *inode.Attr, size, off, end uint64) (use inode.Usage) {
	grown := max(size, end)
	use[inode.UsedLength] = grown - size
	stored := func(index uint64, from uint64) {
		start := index * chunk.Size
		if stop := min(start+chunk.Size, grown); stop > max(start, from) {
			use[inode.UsedSize] += stop - max(start, from)
		}
	}
	has := map[uint64]bool{}
	first, last := off/chunk.Size, max(end, 1)-1
	l.st.FileChunks(a.Ino, uint32(first), uint32(last/chunk.Size-first+1), func(k state.ChunkSlot) bool {
		has[uint64(k.Index)] = true
		return true
	})
	tail := uint64(0) // the chunk at the end, and one more
	if size > 0 {
		l.st.FileChunks(a.Ino, uint32((size-1)/chunk.Size), 1, func(k state.ChunkSlot) bool {
			tail = uint64(k.Index) + 1
			return true
		})
	}
	if tail > 0 {
		stored(tail-1, size)
	}
	for index := first; off < end && index <= last/chunk.Size; index++ {
		if !has[index] && index+1 != tail {
			stored(index, 0)
		}
	}
	use[inode.UsedReal] = use[inode.UsedSize] * uint64(a.Goal)
	return use
}

// allowMove is for an inode that gets the name by which it counts in another directory.
func (l *loop) allowMove(c *change, ino, from, to inode.Ino) error {
	if from == to || ino == 0 || l.st.ParentOf(ino) != from {
		return nil // another name of it counts
	}
	a := l.attr(ino)
	var fresh, old []state.Quota
	if l.attr(from).Flags&inode.Trashed == 0 { // what is in the trash counts nowhere
		old = slices.Clone(l.quotasFor(from, a.Uid, a.Gid))
	}
	for _, q := range l.quotasFor(to, a.Uid, a.Gid) {
		if !slices.ContainsFunc(old, func(o state.Quota) bool { return o.Of == q.Of }) {
			fresh = append(fresh, q)
		}
	}
	return l.allow(c, fresh, l.st.UseOf(ino))
}

// allowLink is for a file without a name that gets one. A mount that borrows, but has no ExactQuotas, has done so for
// its bytes.
func (l *loop) allowLink(c *change, a *inode.Attr, dir inode.Ino) error {
	quotas, counted := l.unnamed.missing(a.Ino, l.quotasFor(dir, a.Uid, a.Gid))
	if !counted && c.s.knows.Has(wire.Quotas) && !c.s.knows.Has(wire.ExactQuotas) {
		return l.allow(c, quotas, inode.Usage{inode.UsedInodes: 1})
	}
	return l.allow(c, quotas, l.st.UseOf(a.Ino))
}

// allowRename is for the one or two inodes that move.
func (l *loop) allowRename(c *change, m *wire.Rename) error {
	if m.Time != 0 || m.Parent == m.NewParent || !l.st.HasQuotas() {
		return nil
	}
	moved, _ := l.st.Lookup(m.Parent, m.Name)
	if err := l.allowMove(c, moved, m.Parent, m.NewParent); err != nil || m.Flags&wire.RenameExchange == 0 {
		return err
	}
	other, _ := l.st.Lookup(m.NewParent, m.NewName)
	return l.allowMove(c, other, m.NewParent, m.Parent)
}

// allowCopies is for more copies of many inodes.
func (l *loop) allowCopies(c *change, op state.Op) error {
	set, ok := op.(*state.SetMany)
	if !ok || set.Valid&inode.SetGoal == 0 || !l.st.HasQuotas() {
		return nil
	}
	goal := set.Goal
	for _, ino := range set.Inos {
		a := l.attr(ino)
		if a.Kind != inode.File || goal <= a.Goal {
			continue
		}
		use := inode.Usage{inode.UsedReal: l.st.UseOf(ino)[inode.UsedSize] * uint64(goal-a.Goal)}
		if err := l.allow(c, l.quotasFor(l.unnamed.countedIn(ino), a.Uid, a.Gid), use); err != nil {
			return err
		}
	}
	return nil
}

package grants

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/state"
)

// The changelog has an upper bound of what each session holds (state.Summary). A grant that it does not cover is a miss:
// the leader logs a wider summary, and the mount hears of the grant behind that entry. After a few misses the summary
// allows every inode, so a busy mount pays for a few entries and no more. Now and then Narrow makes it fit again.
//
// A new leader presumes that a mount which does not come holds what its summary allows, and serves all else.

const (
	maxMisses = 16 // of each class between two calls of Narrow

	maxSummarized = 1 << 16             // capabilities in a filter
	maxWritten    = state.MaxListed / 4 // inodes with W, or with locks, that are listed one by one

	// restPerRecord is how many ns a summary that has only become too wide stays, for each record that it had.
	restPerRecord = 2e6
)

// newFilter gives few inodes eight times the usual room, so that only one other in 30,000 is taken for one of them. After
// a failover a change must get past the summaries of all mounts that are still on their way.
func newFilter(inodes int) inode.Filter { return inode.NewFilter(max(inodes, min(8*inodes, 4096))) }

// A class is the part of a summary that allows every inode when it has had too many misses.
type class uint8

const (
	classCached class = iota
	classLocked
	classWritten
	classes
)

var classRights = [classes]inode.Rights{cacheRights, state.Locked, state.Anything}

func classOf(r inode.Rights) class {
	switch {
	case r&inode.W != 0:
		return classWritten
	case r == state.Locked:
		return classLocked
	}
	return classCached
}

// summary is that of a session with the entries that are on their way to the changelog.
type summary struct {
	anywhere inode.Rights
	cached   inode.Filter
	listed   map[inode.Ino]inode.Rights

	misses [classes]int
	wider  *state.Summarize // that Widening has yet to hand out
	shape  shape            // of what the session held when it was last narrowed
	rests  int64            // until when
}

// shape tells whether what a session holds has changed.
type shape struct{ held, written, open, locked, listed int }

func summaryOf(logged *state.Summary) summary {
	u := summary{anywhere: logged.Any, cached: logged.Cached, listed: make(map[inode.Ino]inode.Rights, len(logged.Listed))}
	for _, k := range logged.Listed {
		u.add(k)
	}
	return u
}

func (u *summary) add(k state.Listed) {
	had := u.listed[k.Ino]
	if k.Rights&inode.W != 0 {
		had &^= inode.S
	}
	u.listed[k.Ino] = had | k.Rights
}

func (u *summary) lists(k state.Listed) bool {
	has := u.listed[k.Ino]
	if k.Rights&inode.W != 0 && (has^k.Rights)&inode.S != 0 {
		return false
	}
	return has&k.Rights == k.Rights || k.Rights == cacheRights && u.cached.Has(k.Ino)
}

func (u *summary) mayCache(ino inode.Ino) bool {
	return (u.anywhere|u.listed[ino])&cacheRights != 0 || u.cached.Has(ino)
}

// cover makes the summary of a session allow capabilities, or state.Locked, on an inode.
func (m *Manager) cover(s *session, ino inode.Ino, r inode.Rights) {
	u, c := &s.summary, classOf(r)
	if r == 0 || u.misses[c] > maxMisses {
		return
	}
	if c != classLocked {
		r |= cacheRights
	}
	k := state.Listed{Ino: ino, Rights: r}
	if u.lists(k) {
		return
	}
	u.misses[c]++
	if u.add(k); u.anywhere&classRights[c] == classRights[c] {
		return
	}
	if u.wider == nil {
		u.wider = &state.Summarize{Summary: state.Summary{Session: s.id}, Widens: true}
		s.Widens()
	}
	if u.wider.Listed = append(u.wider.Listed, k); u.misses[c] > maxMisses {
		u.anywhere |= classRights[c]
		u.wider.Any = u.anywhere
	}
}

// coverMade follows the entry that has made an inode, and so added it to the summary in the changelog.
func (m *Manager) coverMade(s *session, ino inode.Ino) {
	if u := &s.summary; u.misses[classWritten] <= maxMisses && len(u.listed) < state.MaxListed {
		u.add(state.Listed{Ino: ino, Rights: cacheRights | inode.W})
	}
}

// Locks precedes a session's request for a lock.
func (m *Manager) Locks(id uint64, ino inode.Ino) { m.cover(m.sessions[id], ino, state.Locked) }

// Widening returns the operation of which Mount.Widens has told, or nil if the session has ended.
func (m *Manager) Widening(id uint64) (op *state.Summarize) {
	if s := m.sessions[id]; s != nil {
		op, s.summary.wider = s.summary.wider, nil
	}
	return op
}

// LockedFiles lists up to most inodes on which a session has locks or waits for them; false: there are more.
type LockedFiles func(most int) (inos []inode.Ino, all bool)

// Narrow returns the operation that fits the summary of a session to what it holds, or nil if that is not worth an entry.
// Until it is logged the mount must hear of no grant. No change of the session may be under way, and no earlier summary.
// brief: there is no room for a filter, so it only narrows a summary that allows writes or locks everywhere.
func (m *Manager) Narrow(id uint64, locks LockedFiles, brief bool) *state.Summarize {
	s, logged := m.sessions[id], state.SummaryOf(m.host.State(), id)
	if s.filters != nil {
		return nil
	}
	u, op := &s.summary, &state.Summarize{Summary: state.Summary{Session: id}}
	for c, n := range u.misses {
		if n > maxMisses {
			op.Any |= classRights[c]
		}
	}
	u.misses = [classes]int{}
	if brief {
		op.Any |= cacheRights
	}
	var now shape
	useless := func() bool { return brief && logged.Any&^op.Any == 0 }
	if !useless() {
		now = m.listFor(s, &op.Summary, locks)
	}
	now.listed = len(u.listed)
	if useless() || op.Any == logged.Any && (op.Any == state.Anything || now == u.shape || m.host.Nanos() < u.rests) {
		if logged.Any != 0 { // it has listed some only to count misses
			u.anywhere, u.listed = logged.Any, summaryOf(&logged).listed
		}
		return nil
	}
	if op.Any&cacheRights == 0 {
		op.Cached = newFilter(now.held + now.open)
		for ino := range m.table.Cached(id) {
			op.Cached.Add(ino)
		}
		for ino := range s.open {
			op.Cached.Add(ino)
		}
	}
	*u = summaryOf(&op.Summary)
	now.listed = len(u.listed)
	u.shape, u.rests = now, m.host.Nanos()+restPerRecord*int64(op.Cached.Capacity()+len(op.Listed))
	return op
}

// listFor fills in Listed, and widens Any where the session holds too much.
func (m *Manager) listFor(s *session, to *state.Summary, locks LockedFiles) (now shape) {
	for ino := range m.table.Written(s.id) {
		if now.written++; to.Any == state.Anything || now.written > maxWritten {
			to.Any, to.Listed = state.Anything, nil
			break
		}
		to.Listed = append(to.Listed, state.Listed{Ino: ino, Rights: m.table.Held(ino, s.id) | cacheRights})
	}
	if to.Any&state.Locked == 0 {
		locked, all := locks(maxWritten)
		if !all {
			to.Any, locked = to.Any|state.Locked, nil
		}
		for _, ino := range locked {
			to.Listed = append(to.Listed, state.Listed{Ino: ino, Rights: state.Locked})
		}
		now.locked = len(locked)
	}
	if m.table.LenOf(s.id)+len(s.open) > maxSummarized {
		to.Any |= cacheRights
	}
	if to.Any&cacheRights == 0 {
		now.held, now.open = m.table.LenOf(s.id), len(s.open)
	}
	return now
}

// MayWriteAny reports whether the summary of a session allows W on every inode.
func (m *Manager) MayWriteAny(id uint64) bool { return m.sessions[id].summary.anywhere&inode.W != 0 }

// MayCacheAny reports whether the summary of a session allows R and D on every inode.
func (m *Manager) MayCacheAny(id uint64) bool {
	return m.sessions[id].summary.anywhere&cacheRights != 0
}

// MayHaveLocked reports whether the summary of a session allows a lock on ino.
func (m *Manager) MayHaveLocked(id uint64, ino inode.Ino) bool {
	u := &m.sessions[id].summary
	return (u.anywhere|u.listed[ino])&state.Locked != 0
}

// Presume ends the grace time for sessions that have not come, and of which none MayWriteAny. They hold what their
// summaries allow and no other mount has claimed, until they come or their leases run out.
func (m *Manager) Presume(ids []uint64) {
	written := map[writer]inode.Rights{}
	for _, id := range ids {
		s := m.sessions[id]
		u := &s.summary
		listed := newFilter(len(u.listed))
		for ino, r := range u.listed {
			if r&cacheRights != 0 {
				listed.Add(ino)
			}
			if r = m.presumedW(s, ino, r); r&inode.W != 0 {
				written[writer{id, ino}] = r
			}
		}
		if u.anywhere&cacheRights != 0 {
			listed = inode.FullFilter()
		}
		m.setFilters(s, listed, u.cached)
	}
	for _, w := range slices.SortedFunc(maps.Keys(written), compareWriters) {
		m.table.Add(w.ino, w.session, written[w])
		if _, known := m.shared[w.ino]; written[w]&inode.S != 0 && !known {
			m.shared[w.ino] = nil
		}
	}
	for _, id := range ids {
		m.recoverUnheld(id)
	}
}

// presumedW is the W that Confirm would leave a session that claims all of listed.
func (m *Manager) presumedW(s *session, ino inode.Ino, listed inode.Rights) inode.Rights {
	a, exists := m.host.State().Attr(ino)
	switch {
	case listed&inode.W == 0 || !exists || m.removedFor(s.id, &a, true):
		return 0
	case listed&inode.S != 0:
		listed = inode.SharedW
	case a.Kind == inode.Dir:
		listed = cacheRights | inode.W
	default:
		listed = inode.R | inode.W
	}
	var claimed inode.Rights
	for _, h := range m.table.Holders(nil, ino, s.id, caps.All) {
		if m.sessions[h.Session].Seen() { // else Inherit has guessed it from a lease
			claimed |= h.Held
		}
	}
	return claimable(s, ino, listed).Beside(claimed)
}

func compareWriters(a, b writer) int {
	return cmp.Or(cmp.Compare(a.ino, b.ino), cmp.Compare(a.session, b.session))
}

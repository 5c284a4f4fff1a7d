package grants

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/wait"
)

// A mount names to a new leader only what it has open or writes. For the R and D that it merely has cached it sends a Bloom
// filter, and those capabilities are unlisted: the table lacks them. Before the leader relies on who holds R or D on an
// inode, it resolves the inode: each session whose filter has it gets a record. From then on the table is the truth for
// that inode. A false positive costs one revocation. In the background the leader fetches the list of each mount, and
// drops its filter.

// cacheRights are the capabilities that a filter stands for.
const cacheRights = inode.R | inode.D

// unlisted is the Manager's part of that.
type unlisted struct {
	filtered []*session // those that have a filter, by the time they got it
	resolved map[inode.Ino]struct{}

	// strays are resolved records outside the root of a credential. A directory may have left the root just before the
	// failover, so they count, but not for long: a mount can put any number into its filter.
	strays   []writer
	noStrays bool
}

// AnyUnlisted reports whether some session may hold capabilities that View does not show.
func (m *Manager) AnyUnlisted() bool { return len(m.filtered) > 0 }

// Unlisted is about how many of those a session holds; 0: it has no filter.
func (m *Manager) Unlisted(id uint64) (n int) {
	for _, f := range m.sessions[id].filters {
		n += max(1, f.Capacity())
	}
	return n
}

// setFilters replaces the filters of a session. Without any, the table has all that it holds.
func (m *Manager) setFilters(s *session, filters ...inode.Filter) {
	switch had := s.filters != nil; {
	case !had && filters != nil:
		m.filtered = append(m.filtered, s)
	case had && filters == nil:
		m.filtered = slices.DeleteFunc(m.filtered, func(other *session) bool { return other == s })
	}
	if s.filters = filters; len(m.filtered) == 0 {
		m.resolved = nil
	}
}

// DropUnlisted takes the unlisted capabilities from a session whose lease has run out.
func (m *Manager) DropUnlisted(id uint64) { m.setFilters(m.sessions[id]) }

func (s *session) filterHas(ino inode.Ino) bool {
	return slices.ContainsFunc(s.filters, func(f inode.Filter) bool { return f.Has(ino) })
}

// heldOrUnlisted is what a session may hold on ino.
func (m *Manager) heldOrUnlisted(s *session, ino inode.Ino) inode.Rights {
	if _, resolved := m.resolved[ino]; !resolved && s.filterHas(ino) {
		return m.table.Held(ino, s.id) | cacheRights
	}
	return m.table.Held(ino, s.id)
}

// resolve enters the unlisted capabilities on ino into the table. It does nothing in the grace time, in which a false
// positive would cost another mount its claim of W, and only the holders of W change anything.
func (m *Manager) resolve(ino inode.Ino) {
	if _, done := m.resolved[ino]; done || !m.AnyUnlisted() || m.host.InGrace() {
		return
	}
	m.markResolved(ino)
	if _, exists := m.host.State().Attr(ino); !exists { // an async create may be about to make it, and needs W then
		return
	}
	written, bounded := m.hasWriter(ino), m.host.SummariesHold()
	for _, s := range m.filtered {
		switch {
		case !s.filterHas(ino), bounded && !s.summary.mayCache(ino): // to widen it for each false positive would be a storm
		case !written:
			m.enter(nil, s, ino)
		case !s.Seen(): // it may have the file open beside the writer
			m.openers.add(s, ino)
		}
	}
}

// Made follows the entry by which a session has made an inode. No filter counts for that.
func (m *Manager) Made(id uint64, ino inode.Ino) {
	if s := m.sessions[id]; s != nil {
		m.coverMade(s, ino)
	}
	m.markResolved(ino)
}

func (m *Manager) markResolved(ino inode.Ino) {
	if !m.AnyUnlisted() {
		return
	}
	if m.resolved == nil {
		m.resolved = map[inode.Ino]struct{}{}
	}
	m.resolved[ino] = struct{}{}
}

// hasWriter reports whether a mount has claimed W on ino or was granted it. No other one holds R or D then.
func (m *Manager) hasWriter(ino inode.Ino) bool {
	if m.table.Others(ino, 0)&inode.W == 0 {
		return false
	}
	seen := func(h caps.Holder) bool { return m.sessions[h.Session].Seen() }
	return slices.ContainsFunc(m.table.Holders(nil, ino, 0, inode.W), seen)
}

// enter gives a session the record of an unlisted capability, and revokes it if Confirm would not have kept it. w may be
// nil.
func (m *Manager) enter(w *wait.Group, s *session, ino inode.Ino) {
	st := m.host.State()
	a, exists := st.Attr(ino)
	rights := inode.R
	if a.Kind == inode.Dir {
		rights = cacheRights
	}
	held := m.table.Held(ino, s.id)
	if held&inode.W != 0 {
		return
	}
	stray := !s.Reaches(ino)
	good := exists && !stray && claimable(s, ino, rights) == rights &&
		(a.Kind != inode.Dir || !m.host.MayHaveSwitched(ino)) && !m.removedFor(s.id, &a, false)
	if stray && m.noStrays {
		m.Revoke(nil, s.id, ino, 0) // without a record, so that nothing waits for it
		return
	}
	if m.table.Add(ino, s.id, rights); stray {
		m.strays = append(m.strays, writer{s.id, ino})
	}
	if good {
		m.cover(s, ino, rights) // the mount may be told that it holds this
	} else {
		m.Revoke(w, s.id, ino, 0)
	}
}

// EndStrays lets nothing wait any more for what filters have had outside the roots of their credentials.
func (m *Manager) EndStrays() {
	for _, k := range m.strays {
		if s := m.sessions[k.session]; s != nil && m.table.Holds(k.ino, s.id) == 0 && !s.Reaches(k.ino) {
			m.table.End(k.ino, s.id)
		}
	}
	m.strays, m.noStrays = nil, true
}

// List takes a page of what a session's filter has stood for. w, which may be nil, waits for the revocations of what the
// session may not keep. last: the filter ends.
func (m *Manager) List(w *wait.Group, id uint64, inos []inode.Ino, last bool) {
	s := m.sessions[id]
	if s == nil || s.filters == nil {
		return
	}
	for _, ino := range inos {
		_, resolved := m.resolved[ino]
		switch {
		case !resolved && !m.hasWriter(ino):
			m.enter(w, s, ino)
		case m.table.Held(ino, id) == 0: // most likely it has given that back since it made the list
			m.Revoke(w, id, ino, 0)
		}
	}
	if last {
		m.setFilters(s)
	}
}

// Holders is that of View, with the unlisted capabilities.
func (m *Manager) Holders(to []caps.Holder, ino inode.Ino, but uint64, mask inode.Rights) []caps.Holder {
	if mask&cacheRights != 0 {
		m.resolve(ino)
	}
	return m.table.Holders(to, ino, but, mask)
}

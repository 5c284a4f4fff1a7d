package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A mount keeps its listing of a directory when another mount changes names there. This file brings it up to date.

// fillNames is the length of a wire.NamePage. Such a page costs about as much as the lookup that it comes with.
const fillNames = 64

// listingVersion returns the version of a directory for s. It is 0 where a listing is not just the names of the state, as
// in the trash and in the root of a mirror.
func (l *loop) listingVersion(s *session, dir inode.Ino) inode.Version {
	if l.attr(dir).Kind != inode.Dir || dir.ReadOnly() || s.shownDir(l.st, dir) != dir || state.MirrorsOf(l.st).Is(dir) {
		return 0
	}
	return (&state.Versions{State: l.st, Salt: s.forks}).Of(dir)
}

// Outdates starts to log the changes of a directory, for a mount that keeps its listing.
func (g grantee) Outdates(dir inode.Ino) {
	if g.s.conn == nil || !g.s.conn.Has(wire.Release7) {
		return
	}
	if v := g.l.listingVersion(g.s, dir); v != 0 {
		g.l.nameLog.Open(dir, v)
	}
}

// mayKeepListing reports whether a reply with these capabilities may complete a mount's listing. A change in progress has
// revoked its name already, and will not do so again.
func (l *loop) mayKeepListing(s *session, dir inode.Ino, held inode.Rights) bool {
	return held&inode.D != 0 && !l.conflicts.MarkedByOthers(dir, s.id)
}

// difference answers a wire.Since. It returns nil if the mount is to ask again later.
func (l *loop) difference(s *session, dir inode.Ino, held inode.Rights, since wire.Since) *wire.Difference {
	if since.Version == 0 || !l.mayKeepListing(s, dir, held) {
		return nil
	}
	now := l.listingVersion(s, dir)
	if now == 0 || !s.mayList(dir) {
		return &wire.Difference{Lost: true}
	}
	if now == since.Version {
		return &wire.Difference{}
	}
	names, known := l.nameLog.Since(dir, since.Version, int(min(since.Most, wire.MaxDifference)))
	diff := &wire.Difference{Lost: !known, Names: make([]wire.NameEntry, len(names))}
	for i, name := range names {
		ino, _ := l.st.Lookup(dir, name)
		diff.Names[i] = wire.NameEntry{Name: name, Ino: ino, Cookie: l.st.Cookie(dir, name)}
	}
	return diff
}

// namePage answers a wire.Fill, or returns nil.
func (l *loop) namePage(s *session, dir *inode.Attr, held inode.Rights, fill wire.Fill) *wire.NamePage {
	if dir.Size >= uint64(fill.Room) || !l.caps.HasSlice(s.id, dir.Ino) || !l.mayKeepListing(s, dir.Ino, held) ||
		l.listingVersion(s, dir.Ino) == 0 || !s.mayList(dir.Ino) {
		return nil
	}
	page := &wire.NamePage{End: true}
	l.st.ReadDir(dir.Ino, fill.Cookie, 0, func(name string, cookie uint64, ino inode.Ino) bool {
		if page.End = len(page.Names) < fillNames; page.End {
			page.Names = append(page.Names, wire.NameEntry{Name: name, Ino: ino, Cookie: cookie})
		}
		return page.End
	})
	return page
}

package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A mount whose session has expired may still have async metadata operations to send. They are older than what other
// mounts have done since it lost W, and must not undo that.

// outages records when a session has expired, and what other mounts have changed since.
type outages struct {
	expiries  []int64             // by the changelog, the earliest first
	overtaken map[inode.Ino]int64 // the last expiry before the change
}

func (o *outages) last() int64 {
	if len(o.expiries) == 0 {
		return 0
	}
	return o.expiries[len(o.expiries)-1]
}

// expire records an expiry; 0 is none.
func (o *outages) expire(at int64) {
	if at > o.last() {
		o.expiries = append(o.expiries, at)
	}
}

// after returns the first expiry that is not before t, or 0.
func (o *outages) after(t int64) int64 {
	if i, _ := slices.BinarySearch(o.expiries, t); i < len(o.expiries) {
		return o.expiries[i]
	}
	return 0
}

// overtake records that another mount has changed an inode since the last expiry.
func (o *outages) overtake(ino inode.Ino) {
	if o.overtaken == nil {
		o.overtaken = map[inode.Ino]int64{}
	}
	o.overtaken[ino] = o.last()
}

// returned has, for an inode, the sessions that have come back without its W, until another session changes it. No
// revocation makes that change wait for their operations.
type returned map[inode.Ino][]*session

func (r returned) add(ino inode.Ino, s *session) {
	if !slices.Contains(r[ino], s) {
		r[ino] = append(r[ino], s)
	}
}

func (r returned) remove(ino inode.Ino, which func(*session) bool) {
	if all, ok := r[ino]; ok {
		if r[ino] = slices.DeleteFunc(all, which); len(r[ino]) == 0 {
			delete(r, ino)
		}
	}
}

// logged takes note of a change that a session makes.
func (r returned) logged(by *session, inos []inode.Ino) {
	for _, ino := range inos {
		r.remove(ino, func(s *session) bool {
			if s != by {
				s.outages.overtake(ino)
			}
			return s != by
		})
	}
}

// leave forgets a session that has ended.
func (r returned) leave(s *session) {
	if s.outages.last() == 0 {
		return
	}
	for ino := range r {
		r.remove(ino, func(other *session) bool { return other == s })
	}
}

// noteOvertaken finds the inodes that an expired session has lost and that have changed since. It runs when the mount
// returns, before any change of its own can be mistaken for another's.
func (s *session) noteOvertaken(l *loop, claims []wire.Held) {
	if !s.gone() {
		return
	}
	note := func(ino inode.Ino) {
		if l.caps.Held(ino, s.id)&inode.R == 0 && l.attr(ino).Ctime > s.outages.last() {
			s.outages.overtake(ino)
		}
	}
	for _, h := range claims {
		note(h.Ino)
	}
	for ino := range l.caps.Opened(s.id) {
		note(ino)
	}
}

// noteLostW finds the inodes whose W a session that has once expired has claimed in vain.
func (s *session) noteLostW(l *loop, claims []wire.Held) {
	if s.outages.last() == 0 {
		return
	}
	for _, h := range claims {
		switch {
		case h.Rights&^l.caps.Held(h.Ino, s.id)&inode.W == 0:
		case l.conflicts.Logged(h.Ino) && l.conflicts.MarkedByOthers(h.Ino, s.id): // its ctime does not show that yet
			s.outages.overtake(h.Ino)
		default:
			l.returned.add(h.Ino, s)
		}
	}
}

// isOvertaken reports whether another mount has changed an inode since the session expired. A leader that has not
// seen the mount return goes by the inode's ctime. made is when the mount queued its operation.
func (s *session) isOvertaken(l *loop, ino inode.Ino, made int64) bool {
	changed, o := l.attr(ino).Ctime, s.inherited
	switch {
	case s.outages.overtaken[ino] >= made:
		return true
	case o.Expired == 0:
		return false
	case changed <= o.Expired: // the changelog keeps only the end of the outage before the last
		return made < changed && changed <= o.Returned && o.Returned < o.Expired
	case changed <= o.Returned:
		return true
	}
	// A change after the return may hide one before it. Either would have cost the session R.
	return made <= o.Expired && changed <= l.grace.lastEntry && l.caps.Held(ino, s.id)&inode.R == 0
}

// checkOvertaken refuses an async metadata operation from before its session expired, if it would remove, move,
// replace or set the attributes of an inode that another mount has made or changed since.
func (c *change) checkOvertaken() error {
	if c.s == nil || c.s.outages.last() == 0 || c.q == nil {
		return nil
	}
	var made int64
	var meant, found inode.Ino
	changed := false
	switch st := c.loop.st; m := c.q.m.(type) {
	case *wire.Remove:
		made, meant = m.Time, m.Ino
		found, _ = st.Lookup(m.Parent, m.Name)
	case *wire.Rename:
		made, meant = m.Time, m.Ino
		found, _ = st.Lookup(m.NewParent, m.NewName)
		moved, _ := st.Lookup(m.Parent, m.Name) // the request does not say which inode it means
		changed = c.s.isOvertaken(c.loop, moved, made) || c.s.isOvertaken(c.loop, m.Parent, made) &&
			c.loop.attr(moved).Ctime > made && c.loop.caps.Held(moved, c.s.id)&inode.W == 0
	case *wire.SetAttr:
		made, meant, found = m.Time, m.Ino, m.Ino
	case *wire.SetXattr:
		made, meant, found = m.Queued, m.Ino, m.Ino
	case *wire.RemoveXattr:
		made, meant, found = m.Queued, m.Ino, m.Ino
	}
	expired := c.s.outages.after(made)
	if made == 0 || expired == 0 {
		return nil
	}
	a := c.loop.attr(found)
	written := a.Kind == inode.File && min(a.Mtime, a.Ctime) > expired
	if changed || found != 0 && (found != meant || written || c.s.isOvertaken(c.loop, found, made)) {
		return status.Errorf(status.Exists, "another mount has changed the file while this one was cut off")
	}
	return nil
}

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

// isOvertaken reports whether another mount has changed an inode while the session was expired. A leader that has not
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
	changed, removes := false, false
	switch st := c.loop.st; m := c.q.m.(type) {
	case *wire.Remove:
		made, meant, removes = m.Time, m.Ino, true
		found, _ = st.Lookup(m.Parent, m.Name)
	case *wire.Rename:
		made, meant, removes = m.Time, m.Ino, true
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
	// With R the times are the mount's own, or it has lost R and got it again. noteOvertaken has seen a change from the
	// outage, except of a file that the mount has removed, and so does not claim.
	own := !removes && c.loop.caps.Held(found, c.s.id)&inode.R != 0
	written := a.Kind == inode.File && min(a.Mtime, a.Ctime) > expired && !own
	if changed || found != 0 && (found != meant || written || c.s.isOvertaken(c.loop, found, made)) {
		return status.Errorf(status.Exists, "another mount has changed the file while this one was cut off")
	}
	return nil
}

package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A snapshot has the tree as it is in one moment, the same for all files. What mounts have written below the source and the
// master does not know they have to tell before. So W is revoked there:
//
//  1. from all who hold it; they may have it again at once. Most of what is written leaves the mounts now.
//  2. with the tree held: nobody gets W there any more, until the snapshot has begun or holdMost is over.
//
// A program that writes meanwhile waits as it does when another mount reads its file. Whatever it did before anything that
// is in the snapshot is in there, too. Then the copy is made in steps (package state), between which others are served.

const (
	holdMost   = time.Second // how long writers are kept waiting in one piece
	writeRest  = 50 * time.Millisecond
	settleMost = 2 * time.Minute // how long writers are asked in all
	heldSlice  = 1 << 16         // capabilities that one turn of the loop looks at

	// A step has as many inodes and chunks as take about stepTime.
	stepTime  = 3 * time.Millisecond
	stepLeast = 128
	stepMost  = 8192
	stepsMost = 2 // in the changelog at once
)

// snapshots are made one after the other.
type snapshots struct {
	queue  []*snapshot
	now    *snapshot // nil: none is being made, or nobody waits for it any more
	hold   inode.Ino // nobody is granted W below; 0: nothing is held
	step   uint32    // inodes and chunks of the next one
	each   float64   // nanoseconds that one of them takes
	flying int       // steps in the changelog
	naming bool      // the copy is whole and is about to get its name
}

// snapshot is one that was asked for.
type snapshot struct {
	l       *loop
	q       *request
	args    wire.CopyArgs
	source  inode.Ino
	since   time.Time
	held    time.Time // since when the tree is held; zero: it is not
	at      uint32    // where the look at capabilities goes on
	writers []wroteBy
	found   bool // somebody held W in this round
	leftOut uint64
}

type wroteBy struct {
	session uint64
	ino     inode.Ino
	held    inode.Rights
}

// askCopyTree answers wire.AskCopyTree.
func (l *loop) askCopyTree(q *request, text []byte) {
	s := &snapshot{l: l, q: q, since: l.now}
	l.whenShared(q, text, &s.args, func() {
		s.source = inode.Ino(s.args.Source)
		l.queueSnapshot(s)
	})
}

// queueSnapshot makes a snapshot when its turn comes.
func (l *loop) queueSnapshot(s *snapshot) {
	if s.made() {
		return
	}
	if c, making := l.st.Copying(); making && l.snaps.now == nil && c.Time == s.args.Time && c.Source == s.source {
		l.snaps.now = s // it was asked of the last leader
		return
	}
	l.snaps.queue = append(l.snaps.queue, s)
	l.nextSnapshot()
}

// How long what has just begun to run has to say what it knows, and how often it is looked for.
const (
	knownWithin = 3 * time.Second
	knownAgain  = 100 * time.Millisecond
)

// whenShared reads the arguments of a question about shared chunks, and runs f if there can be such.
func (l *loop) whenShared(q *request, text []byte, args any, f func()) {
	err := decodeArgs(text, args)
	if err == nil {
		err = l.maySnapshot()
	}
	switch {
	case err == nil:
		f()
	case status.CodeOf(err) == status.Unsupported && l.now.Sub(q.start) < knownWithin:
		l.after(knownAgain, func() {
			l.in.post(func(l *loop) {
				if l.helm.Ready() {
					l.whenShared(q, text, args, f)
				} else {
					l.refuse(q, notLeading)
				}
			})
		})
	default:
		l.refuse(q, err)
	}
}

// maySnapshot says why chunks cannot be shared now, if that is so.
func (l *loop) maySnapshot() error {
	if !l.mastersHave(wire.Snapshots) {
		return status.Errorf(status.Unsupported, "there is a master of a version that does not know snapshots")
	}
	for _, s := range l.chunks.servers {
		if s.conn != nil && !s.conn.Has(wire.Snapshots) {
			return status.Errorf(status.Unsupported, "chunkserver %s is of a version that does not know snapshots", s.addr)
		}
	}
	return nil
}

// made answers a request that was sent again, because the answer to the first one was lost with a leader.
func (s *snapshot) made() bool {
	l := s.l
	ino, found := l.st.Lookup(inode.Ino(s.args.Parent), s.args.Name)
	if a := l.attr(ino); !found || a.Btime != s.args.Time || a.Extra&inode.Snapshot == 0 {
		return false
	}
	l.answer(s.q, &wire.CopyReply{Ino: uint64(ino)}, nil)
	return true
}

// nextSnapshot begins with the next one, or goes on with one that the last leader has begun.
func (l *loop) nextSnapshot() {
	if _, making := l.st.Copying(); making {
		l.copyOn()
		return
	}
	if l.snaps.now != nil || len(l.snaps.queue) == 0 {
		return
	}
	if l.imageTick(); len(l.images.asked) > 0 && !l.images.active {
		l.saveImage(nil) // none can be begun meanwhile
	}
	s := l.snaps.queue[0]
	l.snaps.queue = l.snaps.queue[1:]
	if s.made() {
		l.later(l.nextSnapshot)
		return
	}
	l.snaps.now = s
	s.round()
}

// over ends a request.
func (s *snapshot) over(ino inode.Ino, err error) {
	l := s.l
	if l.snaps.now != s {
		return
	}
	l.letGo()
	l.snaps.now = nil
	l.answer(s.q, &wire.CopyReply{Ino: uint64(ino), LeftOut: s.leftOut}, err)
	l.later(l.nextSnapshot)
}

// letGo lets those have W again who wait for it.
func (l *loop) letGo() {
	l.snaps.hold = 0
	l.waits.Wake(wait.For(wait.SnapshotTaken))
}

// heldBack tells whether nobody is to be granted W on ino now.
func (l *loop) heldBack(ino inode.Ino) bool {
	return l.snaps.hold != 0 && l.st.Within(ino, l.snaps.hold)
}

// lateComer tells whether an inode is being made where nobody is to be granted W. What a mount has made early it has
// written to already.
func (l *loop) lateComer(m *wire.Make) bool { return m.Time == 0 && l.heldBack(m.Parent) }

// round revokes W below the source once.
func (s *snapshot) round() {
	s.at, s.found = 0, false
	w := s.l.waits.Group(s.settled)
	s.look(w, w.Add())
}

// look goes on with a round.
func (s *snapshot) look(w *wait.Group, done func()) {
	l := s.l
	if l.snaps.now != s {
		return // this master was deposed
	}
	s.writers = s.writers[:0]
	s.at = l.caps.Each(s.at, heldSlice, func(ino inode.Ino, id uint64, held inode.Rights) {
		if held&inode.W != 0 && l.st.Within(ino, s.source) {
			s.writers = append(s.writers, wroteBy{id, ino, held})
		}
	})
	for _, h := range s.writers {
		s.found = true
		l.revoke(w, l.sessions[h.session], h.ino, h.held&^inode.W)
	}
	if s.at != 0 {
		l.in.post(func(*loop) { s.look(w, done) }) // false: the loop has ended
		return
	}
	done()
}

// settled goes on when all who held W have told what they did.
func (s *snapshot) settled() {
	l := s.l
	switch {
	case l.snaps.now != s:
	case l.now.Sub(s.since) > settleMost:
		s.over(0, status.Errorf(status.Busy, "inode %d: what is written there does not come to rest", s.source))
	case s.held.IsZero() || l.snaps.hold == 0:
		s.held, l.snaps.hold = l.now, s.source
		held := s.held
		l.after(holdMost, func() {
			l.in.post(func(l *loop) {
				if l.snaps.now == s && s.held == held {
					l.letGo()
				}
			})
		})
		s.round()
	case s.found:
		s.round()
	default:
		s.begin()
	}
}

// begin has the copy begun.
func (s *snapshot) begin() {
	l, a := s.l, &s.args
	op := &state.Snapshot{
		Source: s.source, Parent: inode.Ino(a.Parent), Name: a.Name, Umask: a.Umask, Uid: a.Uid, Gid: a.Gid, Groups: a.Groups,
		Time: a.Time, Most: l.stepSize(),
	}
	for i, on := range []bool{a.Plain, a.Links, a.Replace} {
		if on {
			op.How |= 1 << i
		}
	}
	if l.mastersHave(wire.Trash) {
		op.How |= state.CopyDiscard
	}
	logged := state.Op(op)
	if l.mastersHave(wire.CheckedCopies) {
		logged = &state.CheckedSnapshot{Snapshot: *op, Dropped: a.Dropped}
	}
	l.log1(logged, func(res state.Result, err error) {
		if err == nil && res.Code == status.Again {
			l.letGo()
			s.awaitLeases()
			return
		}
		if err == nil && res.Code != status.OK {
			err = res.Code
		}
		if err != nil {
			s.over(0, err)
			return
		}
		l.letGo()
		l.copyOn()
	})
}

// awaitLeases tries again when leases below the source have ended: of mounts that are gone, and of those whose files were
// on their way to the changelog.
func (s *snapshot) awaitLeases() {
	l := s.l
	s.held = time.Time{}
	l.st.Leases(func(c state.ChunkInfo) bool {
		if writer := l.sessions[c.Lease]; l.st.Within(c.Ino, s.source) && (writer == nil || writer.gone()) {
			l.reconcile(c.ID)
		}
		return true
	})
	l.after(writeRest, func() {
		l.in.post(func(l *loop) {
			if l.snaps.now == s {
				s.round()
			}
		})
	})
}

// took notes how long a step took. Others were served in the same turn, or had the processor: the fastest of the last
// steps tell what copying takes. A busy machine would only get more and more steps otherwise, each of which has to be synced.
func (x *snapshots) took(t time.Duration, count uint32) {
	if count == 0 {
		return
	}
	each := max(float64(t)/float64(count), 1)
	if x.each > 0 {
		each = min(each, x.each*1.05)
	}
	x.each = each
	x.step = uint32(min(float64(stepTime)/each, float64(x.step)*1.5, stepMost))
}

// stepSize is how many inodes and chunks the next step has.
func (l *loop) stepSize() uint32 {
	l.snaps.step = min(max(l.snaps.step, stepLeast), stepMost)
	return l.snaps.step
}

// copyOn goes on with the copy that is being made, or removed.
func (l *loop) copyOn() {
	c, making := l.st.Copying()
	switch {
	case !making:
		if l.snaps.flying == 0 {
			l.later(l.nextSnapshot)
		}
		return
	case c.Whole && c.Failed == status.OK:
		l.nameCopy(&c)
		return
	}
	if l.snaps.flying < stepsMost {
		l.snaps.flying++
		l.log1(&state.SnapshotStep{Most: l.stepSize()}, func(res state.Result, err error) {
			l.snaps.flying--
			if err != nil {
				return // another master leads, and goes on
			}
			l.snaps.took(l.time().Sub(l.now), res.Count)
			l.later(l.copyOn)
		})
	}
	if l.snaps.flying < stepsMost { // in the next turn, so that it is synced while this one is applied, and others come between them
		l.in.post(func(l *loop) {
			if l.helm.Ready() && l.snaps.flying > 0 {
				l.copyOn()
			}
		})
	}
}

// nameCopy gives a copy that is whole its name, and those names in directories that exist already.
func (l *loop) nameCopy(copied *state.Copying) {
	if l.snaps.naming || l.inGrace() { // a mount that is not back yet may know that there is no such name
		return
	}
	l.snaps.naming = true
	landing, code := l.st.Landing()
	if code != status.OK {
		landing = state.Landing{}
	}
	c := &change{touch: func() []inode.Ino { return slices.Concat(landing.Replaced, landing.Restored) }}
	for _, n := range landing.Names {
		c.names = append(c.names, nameKey{n.Dir, n.Name})
	}
	end := func(ino inode.Ino, err error) {
		l.snaps.naming = false
		if s := l.snaps.now; s != nil {
			s.leftOut = copied.LeftOut
			s.over(ino, err)
		}
		l.later(l.copyOn)
	}
	var refused error
	settled := false
	c.op = func() (state.Op, error) {
		if !settled { // what stays because it is unchanged may have been changed by a mount that has not told yet
			settled = true
			w := l.waits.Group(func() { l.step(c) })
			for _, ino := range landing.Kept {
				l.revokeAll(w, nil, ino, inode.W)
			}
			if w.Waiting() {
				return nil, wait.ErrWaiting
			}
		}
		op, err := l.endOfCopy(c, copied, &landing)
		if err != nil && err != wait.ErrWaiting && err != errMoved {
			refused = err
			return &state.SnapshotEnd{Drop: true}, nil
		}
		return op, err
	}
	c.done = func(res state.Result) {
		if refused == nil && res.Code != status.OK {
			refused = res.Code
		}
		if refused != nil {
			end(0, refused)
			return
		}
		l.trash.changed(&res)
		for _, ino := range landing.Replaced {
			l.replacedByCopy(ino)
		}
		l.slog.Info("snapshot made", "source", copied.Source, "copy", res.Ino)
		end(res.Ino, nil)
	}
	c.fail = func(err error) {
		if err == errMoved {
			l.snaps.naming = false
			l.later(l.copyOn)
			return
		}
		end(0, err)
	}
	l.begin(c)
}

// replacedByCopy forgets what is known of a file that has lost its name to a copy, unless it has others or is open.
func (l *loop) replacedByCopy(ino inode.Ino) {
	if a, exists := l.st.Attr(ino); !exists || a.Flags&inode.Trashed != 0 && len(l.st.Holds(ino)) == 0 {
		l.goneInode(ino)
	}
}

// endOfCopy makes the entry that gives a copy its names, if they are still those of landing and quotas have room.
func (l *loop) endOfCopy(c *change, copied *state.Copying, landing *state.Landing) (state.Op, error) {
	op := &state.SnapshotEnd{}
	now, code := l.st.Landing()
	switch {
	case code != status.OK:
		return nil, code
	case !slices.Equal(now.Names, landing.Names) || !slices.Equal(now.Restored, landing.Restored):
		return nil, errMoved
	}
	open := map[inode.Ino]bool{}
	for _, ino := range now.Replaced {
		for _, id := range l.openIn(ino, nil, ino, false) {
			op.Open, open[ino] = append(op.Open, state.Opened{Ino: ino, Session: id}), true
		}
	}
	for _, g := range l.st.SnapshotGrowth(func(ino inode.Ino) bool { return open[ino] }) {
		own := g.Of == state.QuotaOf{Kind: state.UserQuota, ID: uint64(copied.Uid)} ||
			g.Of == state.QuotaOf{Kind: state.GroupQuota, ID: uint64(copied.Gid)}
		if g.Of.Kind != state.DirQuota && !own && copied.GivesAway {
			continue // as with chown by root
		}
		if err := l.quota.Reserve(c, g.Of, g.More); err != nil {
			return nil, err
		}
	}
	return op, nil
}

// errMoved: other names are in the way of a copy than before.
var errMoved = status.Errorf(status.Again, "names have changed")

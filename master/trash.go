package master

import (
	"math"
	"strconv"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	trashStep   = 512  // how many entries one op restores or gives up
	trashLooked = 8192 // how many one turn of the loop looks at
)

// trashKeeper is the leader's part in the trash. It makes the ops for removals, gives up what has expired, and goes on
// with a directory that is being restored. All of its state is volatile.
type trashKeeper struct {
	l         *loop
	space     trashSpace
	plans     trashPlans
	busy      bool     // an op of its own is on its way to the log
	upgrading bool     // UpgradeTrash is
	restorer  *change  // that is about to restore a directory
	waiting   []func() // for a directory to be filled, or for the upgrade
}

func newTrashKeeper(l *loop) *trashKeeper {
	k := &trashKeeper{l: l}
	k.space.k = k
	return k
}

// close ends what is under way.
func (k *trashKeeper) close() {
	if k != nil {
		k.plans.close()
	}
}

// upgraded says whether an op that is logged now finds version 2 of the trash. It logs the upgrade as soon as all
// masters can follow.
func (k *trashKeeper) upgraded() bool {
	l := k.l
	if l.st.Trash().Upgraded() || k.upgrading {
		return true
	}
	if !l.mastersHave(wire.TrashV2) {
		return false
	}
	k.upgrading = true
	l.log1(&state.UpgradeTrash{}, func(res state.Result, err error) {
		if k.upgrading = false; err == nil && res.Count > 0 {
			l.slog.Info("the trash was converted to version 2", "entries", res.Count)
		}
		k.wake()
	})
	return true
}

func removerOf(by *wire.Remover) state.Remover {
	return state.Remover{Known: true, Uid: by.Uid, Pid: by.Pid, Run: by.Run, Command: by.Command, Cause: by.Cause, Anew: by.Anew}
}

// discard is the op for a removal: into the trash, as far as all masters know it. by may be nil.
func (k *trashKeeper) discard(op *state.Remove, by *wire.Remover) state.Op {
	switch upgraded := k.upgraded(); {
	case upgraded && by != nil:
		return &state.DiscardBy{Remove: *op, By: removerOf(by)}
	case upgraded || k.l.mastersHave(wire.Trash):
		return &state.Discard{Remove: *op}
	}
	return op
}

// replace is the same for a rename.
func (k *trashKeeper) replace(op *state.Rename, by *wire.Remover) state.Op {
	switch upgraded := k.upgraded(); {
	case upgraded && by != nil:
		return &state.ReplaceBy{Rename: *op, By: removerOf(by)}
	case upgraded || k.l.mastersHave(wire.Trash):
		return &state.Replace{Rename: *op}
	}
	return op
}

// changed revokes what mounts hold on inodes that an op has changed by the way, and forgets those that it has given
// up. It does not wait for the mounts.
func (k *trashKeeper) changed(res *state.Result) {
	l := k.l
	l.revokeAll(nil, nil, res.Trash, inode.R)
	for _, ino := range res.Inos {
		if _, _, exists := l.st.Permissions(ino); exists {
			l.revokeAll(nil, nil, ino, inode.R|inode.W|inode.D)
		} else {
			l.goneInode(ino)
		}
	}
	if above := res.Trash != 0 && k.space.removed(res.Last.Uid); above || l.st.Returning() {
		l.later(k.tick)
	}
	k.wake()
}

// filling says whether a directory has come back and is not complete yet. Until it is, mounts get no capabilities on
// it and their questions about it wait.
func (k *trashKeeper) filling(dir inode.Ino) bool { return dir != 0 && dir == k.l.st.Trash().Filling() }

// whenFilled runs f when no directory is being filled. f must not begin to restore one by itself.
func (k *trashKeeper) whenFilled(f func()) { k.waiting = append(k.waiting, f) }

func (k *trashKeeper) wake() {
	if len(k.waiting) == 0 || k.l.st.Trash().Filling() != 0 {
		return
	}
	waiting := k.waiting
	k.waiting = nil
	for _, f := range waiting {
		f()
	}
}

// takeTurn lets a change restore a directory, or parks it while another one does.
func (k *trashKeeper) takeTurn(c *change) error {
	if other := k.restorer; other != nil && other != c && other.locked || k.l.st.Trash().Filling() != 0 {
		k.whenFilled(func() { k.l.later(func() { k.l.step(c) }) })
		return wait.ErrWaiting
	}
	k.restorer = c
	return nil
}

// fileOfLink gives the file that gets a name when an inode is restored, if that is a link; else 0.
func (k *trashKeeper) fileOfLink(ino inode.Ino) inode.Ino {
	if e, _ := k.l.st.Trash().Entry(ino); e.Role == state.RemovedLink {
		return e.Target
	}
	return 0
}

// readable says whether the master can answer where the chunks of a file are. A link in the trash first gets those of
// its file, and q is served again; or q is refused.
func (k *trashKeeper) readable(q *request, ino inode.Ino) bool {
	l := k.l
	if !l.st.Trash().Hollow(ino) {
		return true
	}
	if l.inGrace() {
		l.waits.Until(wait.For(wait.GraceOver), q.again)
		return false
	}
	l.begin(&change{
		touch: func() []inode.Ino { return present(k.fileOfLink(ino)) },
		op: func() (state.Op, error) {
			if t := l.st.Trash(); t.Hollow(ino) && t.Fillable(ino) != status.OK {
				return nil, trash.ErrRemovedLink
			}
			return &state.FillLink{Ino: ino}, nil
		},
		done: func(state.Result) { q.again() },
		fail: func(err error) { l.refuse(q, err) },
	})
	return false
}

// grantable is the part of what s wants on an inode that the trash lets it have. Names there change without a
// revocation, and files are written only by mounts that had them open when they were removed.
func (k *trashKeeper) grantable(s *session, ino inode.Ino, want inode.Rights) inode.Rights {
	switch {
	case k.filling(ino):
		return 0
	case want&(inode.W|inode.D) != 0 && k.l.frozen(s, ino):
		return want &^ (inode.W | inode.D)
	}
	return want
}

// frozen tells whether s may not change an inode because it is in the trash.
func (l *loop) frozen(s *session, ino inode.Ino) bool {
	return l.st.InTrash(ino) && !l.holdsOrphan(s, ino) && l.caps.Held(ino, s.id)&inode.W == 0
}

// changeable refuses a change of an inode in the trash.
func (l *loop) changeable(s *session, ino inode.Ino) error {
	if s != nil && l.frozen(s, ino) {
		return status.Errorf(status.ReadOnly, "inode %d is in the trash", ino)
	}
	return nil
}

// writes tells whether s may still have something to write to a file.
func (l *loop) writes(s *session, ino inode.Ino) (leased bool) {
	if l.caps.Held(ino, s.id)&inode.W == 0 {
		return false
	}
	l.st.FileChunks(ino, 0, math.MaxUint32, func(k state.ChunkSlot) bool {
		leased = k.Lease == s.id
		return !leased
	})
	return leased
}

// settled is loop.settled for what was removed from a directory: before a mount looks at that, other mounts report what
// they have removed there, and in the directory with this name. What is deeper they report by themselves, a few
// milliseconds after it was removed.
func (k *trashKeeper) settled(q *request, dir inode.Ino, name string) bool {
	l := k.l
	if !l.st.InTrash(dir) {
		return true
	}
	ino, _ := l.st.Lookup(dir, name)
	if e, _ := l.st.Trash().Entry(ino); e.Role == state.RemovedLink && l.now.UnixNano()-e.Removed < state.LinkCatchUp {
		w := l.waits.Group(q.again) // the mount that asks, too, may not have reported the size of the file yet
		if l.revokeAll(w, nil, e.Target, inode.W); w.Waiting() {
			return false
		}
	}
	real := l.st.Mirrors(dir)
	if real == 0 {
		return true
	}
	if inner, ok := l.st.Lookup(real, name); ok && !l.settled(q, inner) {
		return false
	}
	return l.settled(q, real)
}

// lookup answers a Lookup of the trash in the root of a mount; false: this is none.
func (k *trashKeeper) lookup(q *request, m *wire.Lookup) bool {
	l := k.l
	if m.Name != inode.TrashName || q.s == nil || m.Parent != q.s.root || !k.upgraded() && !l.mastersHave(wire.Trash) {
		return false
	}
	if _, taken := l.st.Lookup(m.Parent, m.Name); taken {
		return false
	}
	found := func(ino inode.Ino) {
		reply := &wire.EntryReply{Found: true, DirRights: l.caps.Holds(q.s.root, q.s.id) &^ inode.D} // the name may not be kept
		l.describe(q.s, ino, reply)
		l.reply(q, reply)
	}
	if ino := l.st.TrashOf(m.Parent); ino != 0 {
		found(ino)
		return true
	}
	l.log1(&state.Mirror{Of: m.Parent}, func(res state.Result, err error) {
		if err == nil && res.Code != status.OK {
			err = res.Code
		}
		if err != nil {
			l.refuse(q, err)
			return
		}
		found(res.Ino)
	})
	return true
}

// tick logs the next op of the master's own, if one is needed.
func (k *trashKeeper) tick() {
	l := k.l
	k.plans.expire(l.now)
	k.wake()
	if k.busy || l.inGrace() || !l.helm.Ready() || l.st.TrashTop() == 0 {
		return
	}
	if !k.upgraded() && !l.mastersHave(wire.Trash) || k.upgrading {
		return
	}
	if l.now.Sub(k.space.looked) >= time.Second {
		k.space.look()
	}
	now := l.now.UnixNano()
	if due, ok := l.st.TrashDue(); ok && due <= now && (l.st.Returning() || !k.space.urgent()) {
		k.log(&state.Expire{Until: now, Max: trashStep})
	} else if op := k.space.next(); op != nil {
		k.log(op)
	} else if k.space.urgent() {
		k.soon()
	}
}

// log logs an op that gives entries up, and then goes on. In between the loop serves others.
func (k *trashKeeper) log(op state.Op) {
	l := k.l
	k.busy = true
	before := k.bytes()
	l.log1(op, func(res state.Result, err error) {
		if k.busy = false; err != nil {
			return
		}
		k.changed(&res)
		l.met.trashGivenUp.Add(int(res.Count))
		k.space.gaveUp(before - min(before, k.bytes()))
		if res.More || k.space.urgent() {
			k.soon()
		}
	})
}

func (k *trashKeeper) soon() { k.l.in.post(func(l *loop) { l.trash.tick() }) }

// mayKeepFor checks that a user, nil for root, may set a trash time of so many seconds.
func (k *trashKeeper) mayKeepFor(uid *uint32, secs uint32) error {
	most := k.l.cfg.TrashTimeMax
	if uid == nil || *uid == 0 || most == 0 || time.Duration(secs)*time.Second <= most {
		return nil
	}
	return status.Errorf(status.Perm, "only root may set a trash time above %s (the setting master.trash-time-max)", days(most))
}

// days writes a duration in days if it is whole days.
func days(d time.Duration) string {
	if day := 24 * time.Hour; d%day == 0 {
		return strconv.Itoa(int(d/day)) + "d"
	}
	return d.String()
}

// bytes is the space of all that is in the trash, with its copies.
func (k *trashKeeper) bytes() uint64 {
	c, _ := k.l.st.Counters(k.l.st.TrashTop())
	return c.Real
}

// status is what is in the trash.
func (k *trashKeeper) status() *wire.TrashStatus {
	c, ok := k.l.st.Counters(k.l.st.TrashTop())
	if !ok {
		return nil
	}
	return &wire.TrashStatus{Inodes: c.Inodes, Bytes: c.Length, Real: c.Real}
}

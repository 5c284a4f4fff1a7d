package master

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// repairing makes a file readable whose chunks have no valid copy: from older copies or, where there are none, with
// zeros. That is for ever, so it changes a chunk only while no chunkserver or disk is away that may have a better copy.
type repairing struct {
	l     *loop
	q     *request
	ino   inode.Ino
	lost  []state.ChunkSlot // still to be repaired
	reply wire.RepairReply
}

// askRepair answers wire.AskRepair.
func (l *loop) askRepair(q *request, text []byte) {
	var args wire.RepairArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	if args.Owner != nil && !l.settled(q, inode.Ino(args.Ino)) {
		return
	}
	a, err := l.file(args.Ino)
	switch who, _ := l.owner(q, args.User, args.Owner); {
	case err != nil:
	case !who.Owns(&a):
		err = status.Access
	case !a.Extra.MayOpen(false, false):
		err = status.Errorf(status.Perm, "the file is immutable or append-only; root must clear that flag first")
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	r := &repairing{l: l, q: q, ino: a.Ino}
	switch err := r.find(); {
	case err != nil:
		l.refuse(q, err)
	case len(r.lost) == 0:
		r.next()
	default:
		l.newsThen(r.next) // a disk may have come back since the last beat
	}
}

// find looks for chunks that nobody can read.
func (r *repairing) find() (err error) {
	end := uint64(0)
	r.l.st.FileChunks(r.ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		end = uint64(k.Index) + 1
		if k.Lease != 0 {
			return true
		}
		var readable bool
		if readable, err = r.l.readable(k.ID); !readable && err == nil {
			if r.lost = append(r.lost, k); len(r.lost) == 1 {
				err = r.l.whoMayHave(&k)
			}
		}
		return err == nil
	})
	r.reply.Unchanged = end - uint64(len(r.lost))
	return err
}

// readable says whether a chunk has a copy of its present version, were it damaged: what is whole of that can be read.
func (l *loop) readable(id chunk.ID) (yes bool, err error) {
	for _, k := range l.chunks.plan.Copies(id) {
		switch {
		case !k.Up:
		case k.State == placement.Valid || k.State == placement.Damaged:
			return true, nil
		case k.State == placement.Unsure:
			err = status.Errorf(status.Again, "chunkserver %v is being asked what it has", k.Server)
		}
	}
	return false, err
}

// whoMayHave is an error that names the chunkservers and disks which are away and may have a copy of a chunk; nil: none is.
func (l *loop) whoMayHave(k *state.ChunkSlot) error {
	copies := l.chunks.plan.Copies(k.ID)
	var had, away, disks []string
	for _, s := range l.st.Servers() {
		name := fmt.Sprintf("%s (%v)", s.Addr, s.ID)
		switch c := l.chunks.servers[s.ID]; {
		case c != nil && c.conn != nil && c.told:
		case c != nil && c.conn != nil:
			return status.Errorf(status.Again, "chunk %d: chunkserver %s is still reporting its copies", k.Index, name)
		case slices.ContainsFunc(copies, func(c placement.CopyInfo) bool { return c.Server == s.ID && c.State != placement.Stale }):
			had = append(had, name)
		default:
			away = append(away, name)
		}
	}
	verb := "may have"
	if len(had) > 0 {
		verb, away = "had", had
	}
	if len(away) > 0 {
		return status.Errorf(status.Busy, "chunk %d: chunkserver %s %s a copy and is not connected; start it or, if it will never come back, "+
			"use 'varve server forget'; nothing was changed", k.Index, strings.Join(away, ", "), verb)
	}
	for _, d := range l.chunks.disks.Away() {
		disks = append(disks, fmt.Sprintf("%s on %s (%s)", d.Path, l.chunks.servers[d.Server].addr, cmp.Or(diskID(d.ID), "unreadable")))
	}
	if len(disks) > 0 {
		return status.Errorf(status.Busy, "chunk %d: disk %s has failed or is missing, and may have a copy; bring it back or, if it is "+
			"lost, use 'varve disk forget'; nothing was changed", k.Index, strings.Join(disks, ", "))
	}
	return nil
}

// stillLost is an error if a chunk has a copy again, or one may be away: repairing a large file takes time.
func (r *repairing) stillLost(k *state.ChunkSlot) error {
	readable, err := r.l.readable(k.ID)
	switch {
	case readable:
		return status.Errorf(status.Again, "chunk %d: a copy has come back; run the command again", k.Index)
	case err != nil:
		return err
	}
	return r.l.whoMayHave(k)
}

// next repairs one chunk after the other.
func (r *repairing) next() {
	if len(r.lost) == 0 {
		r.l.answer(r.q, &r.reply, nil)
		return
	}
	k := r.lost[0]
	r.lost = r.lost[1:]
	var servers []chunk.Server
	for _, c := range r.l.chunks.plan.Copies(k.ID) {
		if c.Up {
			servers = append(servers, c.Server)
		}
	}
	ask := &wire.Digest{Epoch: r.l.epoch, Chunk: k.ID}
	orderAll(r.l, servers, digestLimit, ask, func(answers []reconcile.Answer[wire.DigestReply]) { r.choose(&k, answers) })
}

// choose goes on with the newest of the old copies.
func (r *repairing) choose(k *state.ChunkSlot, answers []reconcile.Answer[wire.DigestReply]) {
	for _, a := range answers {
		if a.Err != nil && status.CodeOf(a.Err) != status.NoChunk {
			r.l.refuse(r.q, a.Err)
			return
		}
	}
	if err := r.stillLost(k); err != nil {
		r.l.refuse(r.q, err)
		return
	}
	answers = slices.DeleteFunc(answers, func(a reconcile.Answer[wire.DigestReply]) bool { return a.Err != nil })
	if len(answers) == 0 {
		r.erase(k)
		return
	}
	best := slices.MaxFunc(answers, func(a, b reconcile.Answer[wire.DigestReply]) int {
		a0, b0 := &a.Reply, &b.Reply
		return cmp.Or(cmp.Compare(a0.Version, b0.Version), cmp.Compare(a0.Writes, b0.Writes), cmp.Compare(a0.Length, b0.Length))
	}).Reply
	var servers []chunk.Server
	for _, a := range answers {
		if a.Reply.Version == best.Version && slices.Equal(a.Reply.Blocks, best.Blocks) {
			servers = append(servers, a.Server)
		}
	}
	r.raise(k, best.Version, servers)
}

// raise makes old copies those that count.
func (r *repairing) raise(k *state.ChunkSlot, old chunk.Version, servers []chunk.Server) {
	version := max(k.Version, old) + 1
	r.l.raiseCopies(k.ID, servers, old, old, version, func(answers []reconcile.Answer[wire.Empty]) {
		good := reconcile.Good(answers)
		if len(good) == 0 {
			r.l.refuse(r.q, answers[0].Err)
			return
		}
		r.log(func() (state.Op, error) { return &state.Adopt{Chunk: k.ID, Version: version}, nil }, func() {
			r.l.slog.Warn("an older copy of a chunk counts, at a user's wish", "chunk", k.ID, "inode", r.ino, "version", old, "was", k.Version)
			r.l.chunks.plan.Settle(k.ID, good)
			r.reply.Repaired++
		})
	})
}

// erase takes a chunk without copies from the file.
func (r *repairing) erase(k *state.ChunkSlot) {
	if !r.l.mastersHave(wire.Punches) {
		r.l.refuse(r.q, status.Errorf(status.Unsupported, "a master of an earlier version could not follow; install this version on all masters first"))
		return
	}
	r.log(func() (state.Op, error) { return &state.Punch{Chunk: k.ID}, r.stillLost(k) }, func() {
		r.l.slog.Warn("a chunk without copies reads as zeros, at a user's wish", "chunk", k.ID, "inode", r.ino, "index", k.Index)
		r.reply.Erased++
	})
}

// log changes the file when no mount relies on what it was, and goes on.
func (r *repairing) log(op func() (state.Op, error), done func()) {
	r.l.begin(&change{
		q:     r.q,
		touch: func() []inode.Ino { return []inode.Ino{r.ino} },
		op:    op,
		done: func(res state.Result) {
			if res.Code != status.OK {
				r.l.refuse(r.q, res.Code)
				return
			}
			done()
			r.next()
		},
		fail: func(err error) { r.l.refuse(r.q, err) },
	})
}

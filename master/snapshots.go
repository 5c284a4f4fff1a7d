package master

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/clone"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// capsPerTurn is how many capabilities one turn of the loop looks at for a snapshot.
const capsPerTurn = 1 << 16

// snapshotHost is the loop as a clone.Host and a barrier.Host.
type snapshotHost struct{ host }

func (h snapshotHost) TurnTime() time.Duration        { return h.l.time().Sub(h.l.now) }
func (h snapshotHost) OpenIn(ino inode.Ino) []uint64  { return h.l.openIn(ino, nil, ino, false) }
func (h snapshotHost) TrashChanged(res *state.Result) { h.l.trash.Changed(res) }

// RevokeWrites goes through the sessions in the order of their numbers, which are its cursor.
func (h snapshotHost) RevokeWrites(w *wait.Group, cursor uint64, spare bool, match func(inode.Ino) bool) (uint64, bool) {
	l, seen, revoked := h.l, 0, false
	for _, s := range l.ordered {
		if s.id < cursor {
			continue
		}
		if seen >= capsPerTurn {
			return s.id, revoked
		}
		for _, ino := range slices.Collect(l.caps.Written(s.id)) { // a revocation may change the table
			if seen++; !match(ino) {
				continue
			}
			if keep := l.caps.Held(ino, s.id) &^ inode.W; spare {
				revoked = l.caps.RevokeSparing(w, s.id, ino, keep) || revoked
			} else {
				l.caps.Revoke(w, s.id, ino, keep)
				revoked = true
			}
		}
	}
	l.chunks.Tokens.Await(w, func(file, _ inode.Ino) bool { return match(file) })
	return 0, revoked
}

func (h snapshotHost) SilentWriter(match func(inode.Ino) bool) uint64 {
	return h.l.caps.SilentWriter(match)
}

func (h snapshotHost) Owing(ino inode.Ino) uint64 {
	for _, holder := range h.l.caps.Holders(nil, ino, 0, inode.R|inode.W) {
		if h.l.caps.Revoking(ino, holder.Session) {
			return holder.Session
		}
	}
	return 0
}

func (h snapshotHost) MountName(id uint64) string {
	if s := h.l.sessions[id]; s != nil {
		return fmt.Sprintf("the mount %s:%s (session %d)", s.host, s.mount, id)
	}
	return ""
}

func (h snapshotHost) StartImage() {
	l := h.l
	if l.imageTick(); len(l.images.asked) > 0 && !l.images.active {
		l.saveImage(nil)
	}
}

// admitMove is barrier.Set.AdmitMove. What a mount does under W on a directory may be async.
func (l *loop) admitMove(c *change, from, to inode.Ino) error {
	if from == to {
		return nil
	}
	return l.barriers.AdmitMove(c, from, to, (l.caps.Held(from, c.s.id)|l.caps.Held(to, c.s.id))&inode.W != 0)
}

// A master or chunkserver that has just started has featuresWait to report its features.
const (
	featuresWait  = 3 * time.Second
	featuresRetry = 100 * time.Millisecond
)

// sharing is the handler of a question that needs all masters and chunkservers to support shared chunks.
func sharing[Args any](f func(*loop, *request, *Args)) handler {
	return askLater(func(l *loop, q *request, args *Args) {
		if l.awaitFeatures(q, l.canShareChunks()) {
			f(l, q, args)
		}
	})
}

// awaitFeatures reports whether nothing is lacking. Otherwise it serves q again soon, or at last refuses it.
func (l *loop) awaitFeatures(q *request, lacking error) bool {
	switch {
	case lacking == nil:
		return true
	case l.now.Sub(q.start) < featuresWait:
		host{l}.After(featuresRetry, func() {
			if l.helm.Ready() {
				q.again()
			} else {
				l.refuse(q, notLeading)
			}
		})
	default:
		l.refuse(q, lacking)
	}
	return false
}

// canShareChunks returns status.Unsupported if a master or a chunkserver does not support shared chunks.
func (l *loop) canShareChunks() error {
	if !l.mastersHave(wire.Snapshots) {
		return status.Errorf(status.Unsupported, "there is a master of a version that does not know snapshots")
	}
	return l.serversShareChunks()
}

func (l *loop) serversShareChunks() error {
	for s := range l.chunks.Servers.All() {
		if s.Connected && !s.Features.Has(wire.Snapshots) {
			return status.Errorf(status.Unsupported, "chunkserver %s is of a version that does not know snapshots", s.Addr)
		}
	}
	return nil
}

// askCopyTree answers wire.AskCopyTree.
func (l *loop) askCopyTree(q *request, args *wire.CopyArgs) {
	args.Asker = *q.s.access().Asker(&args.Asker)
	if q.s.confined() {
		args.Umask |= q.s.rule().Umask()
	}
	if shown := q.s.shownDir(l.st, inode.Ino(args.Source)); shown.Snap() != 0 {
		args.Source = uint64(shown)
	}
	l.clones.Take(args, q.once(), q.check, answerer[wire.CopyReply](l, q))
}

// askCompare answers wire.AskCompare.
func (l *loop) askCompare(q *request, args *wire.CompareArgs) {
	caller := func() (*access.Caller, error) { return l.caller(q, &args.Asker), q.check() }
	l.clones.Compare(args, caller, answerer[wire.CompareReply](l, q))
}

// askDropCopy answers wire.AskDropCopy.
func (l *loop) askDropCopy(q *request, args *wire.DropArgs) {
	l.clones.Remove(l.caller(q, &args.Asker), args, q.once(), answerer[wire.DropReply](l, q))
}

// askShare answers wire.AskShare.
func (l *loop) askShare(q *request, args *wire.ShareArgs) {
	l.clones.Share(&clone.ShareRequest{
		Args:   args,
		Once:   q.once(),
		Answer: answerer[wire.ShareReply](l, q),
		Check:  q.check,
		Caller: func() *access.Caller { return l.caller(q, &args.Asker) },
		AwaitRecovery: func(c pipeline.Pending, ino inode.Ino) error {
			if err := l.awaitApplied(c, ino); err != nil {
				return err
			}
			w := waitingShare{waitingRequest{l, q}, c}
			if err := l.chunks.Recovery.MayResize(w, ino, math.MaxUint64); err != nil {
				return err
			}
			if l.chunks.Recovery.AwaitFile(w, ino) {
				return wait.ErrWaiting
			}
			return l.awaitVoided(ino, 0, c.Retry)
		},
	})
}

// waitingShare is the change of a wire.AskShare as a chunks.Waiter. Its patience is that of its request.
type waitingShare struct {
	waitingRequest
	change pipeline.Pending
}

func (w waitingShare) Retry() { w.change.Retry() }

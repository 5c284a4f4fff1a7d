package recorder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// errDiverged says that the changelog is not the one from which the feed was written.
var errDiverged = errors.New("the changelog does not continue the feed")

// voter is the master or metalogger whose files are read.
type voter struct {
	dir      string
	log      *slog.Logger
	cluster  string                         // to which it must belong
	patience time.Duration                  // see Config
	leader   atomic.Pointer[wire.FeedReply] // its last answer; there is one before a tree is loaded
}

// tree is a copy of the masters' state that follows the changelog of a voter.
type tree struct {
	*voter
	state  *state.State
	index  uint64 // of the last entry that was applied
	tail   *journal.Tail
	unread []journal.Committed
	waited time.Duration // for an entry that the leader has
}

// loadTree loads the newest whole image that ends at or before an entry. Without one it starts as every changelog does.
func (v *voter) loadTree(atMost uint64) (*tree, error) {
	runtime.GC() // frees an earlier tree, which lies outside the heap
	images, err := image.List(v.dir)
	if err != nil {
		return nil, err
	}
	t := &tree{voter: v, state: state.New(0)}
	for _, f := range slices.DeleteFunc(images, func(f image.File) bool { return f.Index > atMost }) {
		s, _, _, err := image.LoadAt(v.dir, f.Index)
		if err == nil {
			t.state, t.index = s, f.Index
			break
		} else if errors.Is(err, codec.ErrNewer) {
			return nil, err
		}
		v.log.Error("image cannot be used; trying an older one", "err", err)
		runtime.GC()
	}
	if t.tail, err = journal.OpenTail(filepath.Join(v.dir, "log"), t.index); err != nil {
		return nil, err
	}
	return t, t.checkCluster()
}

func (t *tree) checkCluster() error {
	if has := t.state.Cluster(); has != "" && has != t.cluster {
		return fmt.Errorf("%w: %s is of cluster %s, but the masters are those of cluster %s", ErrRefused, t.dir, has, t.cluster)
	}
	return nil
}

// newestTree returns the tree behind all that the voter knows to be committed. That includes the leader's last Leap.
func (v *voter) newestTree(ctx context.Context) (*tree, error) {
	t, err := v.loadTree(math.MaxUint64)
	for more := true; err == nil && (more || t.state.Cluster() == ""); {
		more, err = t.replay(ctx)
	}
	return t, err
}

// treeAt returns the tree of a checkpoint. It waits while the voter lacks that entry.
func (v *voter) treeAt(ctx context.Context, k feed.Checkpoint) (*tree, error) {
	if k.Leap < v.leader.Load().Leap { // entries behind the checkpoint count only if that Leap follows them
		if _, err := v.newestTree(ctx); err != nil {
			return nil, err
		}
	}
	t, err := v.loadTree(k.Index)
	for err == nil && t.index < k.Index && t.state.Leapt() <= k.Leap {
		_, err = t.replay(ctx)
	}
	if err == nil && t.checkpoint(k.Of, k.Seq) != k {
		err = errDiverged
	}
	return t, err
}

// replay is a step that records nothing, and pauses if there is no entry.
func (t *tree) replay(ctx context.Context) (more bool, err error) {
	if more, err = t.step(func(s *state.State, e *state.Entry) { s.Apply(e) }); err != nil {
		return false, err
	}
	if !more {
		return false, t.wait(ctx)
	}
	return true, ctx.Err()
}

// wait pauses after a step that has found no entry. It fails if the voter seems to be down or cut off, or was left
// behind by a recovery.
func (t *tree) wait(ctx context.Context) error {
	leader := t.leader.Load()
	if t.state.Leapt() < leader.Leap {
		return fmt.Errorf("the changelog in %s ends before the masters were recovered, and may have changes that were undone",
			t.dir)
	}
	if t.index < leader.Index {
		if t.waited += interval; t.waited > t.patience {
			return fmt.Errorf("the changelog in %s stands still at entry %d, behind the leader's", t.dir, t.index)
		}
	}
	sleep(ctx, interval)
	return ctx.Err()
}

// step applies the next committed entry of the log, a batch of operations, and reports whether there was one. If it cannot
// decode one of them it applies none.
func (t *tree) step(apply func(*state.State, *state.Entry)) (_ bool, err error) {
	if len(t.unread) == 0 {
		if t.unread, err = t.tail.Read(); len(t.unread) == 0 {
			return false, err
		}
	}
	c := t.unread[0]
	entries, err := state.DecodeBatch(c.Data)
	if err != nil {
		return false, fmt.Errorf("entry %d of the changelog: %w", c.Index, err)
	}
	for i := range entries {
		apply(t.state, &entries[i])
	}
	t.index, t.unread, t.waited = c.Index, t.unread[1:], 0
	return true, t.checkCluster()
}

func (t *tree) checkpoint(of string, seq uint64) feed.Checkpoint {
	return feed.Checkpoint{Format: feed.Format, Of: of, Seq: seq, Index: t.index, Time: t.state.Time(), Leap: t.state.Leapt()}
}

// hasImageBehind reports whether the voter has an image between an entry and the tree's.
func (t *tree) hasImageBehind(index uint64) bool {
	images, _ := image.List(t.dir) // the tail reports a directory that cannot be read
	return slices.ContainsFunc(images, func(f image.File) bool { return f.Index > index && f.Index <= t.index })
}

// Package trashkeeper runs the trash on the leading master. Package state stores the trash, and package trash plans
// what to do with it; the Keeper logs the operations:
//
//   - it turns removals and renames into operations that move files to the trash;
//   - it expires entries, and reclaims space early when disks run full or a user has too much there;
//   - it counts how much space that could free, which df shows as free;
//   - it runs the jobs of tools, which list, restore and purge, a part at a time;
//   - it decides what mounts may do with inodes in the trash.
//
// One directory is restored at a time: it has its name at once, and is filled by later entries. What has to wait for
// that, or for the upgrade of the trash's format, waits for wait.TrashIdle.
//
// The master's loop owns the Keeper: there is no lock. Its state is volatile.
package trashkeeper

import (
	"iter"
	"log/slog"
	"strconv"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// StepsPerTurn is how many entries one turn of the loop looks at.
	StepsPerTurn = 8192
	// BatchSize is how many entries one operation restores or purges.
	BatchSize = 512
)

// Host is the master's loop.
type Host interface {
	pipeline.Host
	// InGrace reports whether a mount has not returned to this new leader yet.
	InGrace() bool
	// Held returns the capabilities of a session on an inode.
	Held(ino inode.Ino, session uint64) inode.Rights
	// Forget drops the capabilities and locks on an inode that no mount can reach any more.
	Forget(ino inode.Ino)
	// Space returns the bytes of all connected chunkservers.
	Space() (total, free uint64)
	// SpaceAway reports whether a chunkserver or disk is away, whose free space Space does not count.
	SpaceAway() bool
	// Disks yields each connected chunkserver with its disks.
	Disks() iter.Seq2[chunk.Server, []wire.Disk]
	// Replicas yields the chunkserver and the disk of each valid replica of a chunk; 0: the disk is not known.
	Replicas(id chunk.ID) iter.Seq2[chunk.Server, uint64]
	// CountPurged adds to the metric of entries that the master has expired or reclaimed.
	CountPurged(entries int)
}

// Quotas is the part of quota.Manager that restores need.
type Quotas interface {
	Reserve(c pipeline.Pending, of state.QuotaOf, use inode.Usage) error
	ReserveInDir(c pipeline.Pending, dir inode.Ino, use inode.Usage) error
}

// Config has the settings of a Keeper.
type Config struct {
	NoReclaim bool          // entries stay for their whole time, even if disks run full
	MaxTime   time.Duration // the longest trash time that users other than root may set; 0: any
	Memory    uint64        // the most bytes that the trash may take in the master; 0: any
	Log       *slog.Logger
	// Held reports whether the master may lack changes, such as restores. Nothing is purged meanwhile. nil: never.
	Held func() bool
}

// Keeper runs the trash of one state, for one term of leadership.
type Keeper struct {
	host   Host
	st     *state.State
	quotas Quotas
	cfg    Config

	reclaim reclaimer
	pinned  pinnedCount
	plans   plans

	restorer  pipeline.Pending // the last change that was allowed to restore a directory
	purging   bool             // an operation that expires or reclaims is in flight
	upgrading bool             // state.UpgradeTrash is in flight
	separated bool             // state.SeparateTrash has been logged
	closed    bool
}

// New makes a Keeper, which must be closed.
func New(host Host, st *state.State, quotas Quotas, cfg Config) *Keeper {
	reclaim := reclaimer{host: host, st: st, cfg: cfg, evicted: map[string]uint64{}}
	return &Keeper{host: host, st: st, quotas: quotas, cfg: cfg, reclaim: reclaim}
}

// Close ends all jobs, when the master is deposed or stops.
func (k *Keeper) Close() {
	k.closed = true
	k.plans.close()
}

// Tick logs the next operation that expires entries, fills a restored directory, or reclaims space, if one is due.
func (k *Keeper) Tick() {
	if k.closed {
		return
	}
	now := k.host.Now()
	k.plans.expire(now)
	k.wakeIfIdle()
	if k.purging || k.host.InGrace() || k.st.TrashTop() == 0 || !k.Enabled() || k.upgrading {
		return
	}
	if now.Sub(k.reclaim.checked) >= checkInterval {
		k.CheckSpace()
	}
	held, until := k.cfg.Held != nil && k.cfg.Held(), k.host.DeadlineTime()
	if held || until < k.ExpiresFrom() {
		until = 0 // restores go on
	}
	if due, ok := k.st.TrashDue(); ok && due <= until && (k.st.Returning() || !k.reclaim.urgent()) {
		k.purge(&state.Expire{Until: until, Max: BatchSize}, nil)
	} else if held {
		return
	} else if op, why := k.reclaim.next(); op != nil {
		k.purge(op, why)
	} else if k.reclaim.urgent() {
		k.host.Post(k.Tick)
	}
}

// afterRecovery is how long no entry expires after a recovery. Users may have restored it in the history that is lost,
// and need the time to do so again.
const afterRecovery = 7 * 24 * time.Hour

// ExpiresFrom returns the time before which no entry expires, in nanoseconds since 1970, or 0.
func (k *Keeper) ExpiresFrom() int64 {
	if at := state.TermsOf(k.st).RecoveredForDeadlines(); at != 0 {
		return at + int64(afterRecovery)
	}
	return 0
}

// purge logs an operation of Tick. If more is due, it continues after the loop has served other requests. early is
// nil for entries whose time is over.
func (k *Keeper) purge(op state.Op, early *cause) {
	k.purging = true
	before := size(k.st)
	k.host.Log(op, func(res state.Result, err error) {
		if k.purging = false; err != nil {
			return
		}
		k.Changed(&res)
		k.host.CountPurged(int(res.Count))
		shrunk := before - min(before, size(k.st))
		if early != nil && res.Count > 0 {
			k.reclaim.announce(early, uint64(res.Count))
		}
		// Chunks that snapshots or other files have are not freed.
		k.reclaim.purged(min(shrunk, uint64(len(res.Effects.Freed))*chunk.Size*inode.GoalMax))
		if res.More || k.reclaim.urgent() {
			k.host.Post(k.Tick)
		}
	})
}

// Changed takes the result of an operation that may have moved files into or out of the trash. It revokes the
// capabilities on the inodes that have changed as a side effect, without waiting, and forgets those that were purged.
func (k *Keeper) Changed(res *state.Result) {
	k.host.Revoke(nil, res.Trash, inode.R)
	for _, ino := range res.Inos {
		if _, _, exists := k.st.Permissions(ino); exists {
			k.host.Revoke(nil, ino, inode.R|inode.W|inode.D)
		} else {
			k.host.Forget(ino)
		}
	}
	above := res.Trash != 0 && (k.reclaim.checkAccount(k.st.Trash().AccountID(res.Last.Ino)) || k.reclaim.aboveMemory())
	if above || k.st.Returning() {
		k.host.Later(k.Tick)
	}
	k.wakeIfIdle()
}

func (k *Keeper) wakeIfIdle() {
	if idle := wait.For(wait.TrashIdle); k.host.Waits().Count(idle) > 0 && k.st.Trash().Filling() == 0 {
		k.host.Waits().Wake(idle)
	}
}

// whenIdle runs f when no directory is being filled. f has to check that again, unless it only reads.
func (k *Keeper) whenIdle(f func()) { k.host.Waits().Until(wait.For(wait.TrashIdle), f) }

// yield runs f after the loop has served other requests, or fail if this master no longer leads by then. It returns
// false if the master is stopping, and neither will run.
func (k *Keeper) yield(f func(), fail func(error)) bool {
	return k.host.Post(func() {
		if k.closed {
			fail(pipeline.ErrDeposed)
			return
		}
		f()
	})
}

// CheckTrashTime checks that a user, nil for root, may set a trash time of so many seconds.
func (k *Keeper) CheckTrashTime(uid *uint32, secs uint32) error {
	limit := k.cfg.MaxTime
	if uid == nil || *uid == 0 || limit == 0 || time.Duration(secs)*time.Second <= limit {
		return nil
	}
	return status.Errorf(status.Perm,
		"only root may set a trash time above %s (the setting master.trash-time-max)", days(limit))
}

// days formats a duration in days if it is whole days.
func days(d time.Duration) string {
	if day := 24 * time.Hour; d%day == 0 {
		return strconv.Itoa(int(d/day)) + "d"
	}
	return d.String()
}

// Status returns what is in the trash; nil if there is no trash yet.
func (k *Keeper) Status() *wire.TrashStatus {
	c, ok := k.st.Counters(k.st.TrashTop())
	if !ok {
		return nil
	}
	return &wire.TrashStatus{Inodes: c.Inodes, Bytes: c.Length, Real: c.Real}
}

// size is the space that the trash takes, with all replicas.
func size(st *state.State) uint64 {
	c, _ := st.Counters(st.TrashTop())
	return c.Real
}

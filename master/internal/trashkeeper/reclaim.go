package trashkeeper

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// checkInterval is how often Tick checks space and quotas.
	checkInterval = time.Second
	// freeDelay is how long chunkservers may take to free the space of purged files, and to report that.
	freeDelay = 10 * time.Second
	// lowWater: while less than 1/lowWater of all space is free, each byte that is written displaces one of the trash.
	// That is more space than the part below which writes wait for reservations.
	lowWater = wire.NearlyFull * 3 / 4
)

// reclaimer decides which entries are purged before they expire: for writes that need their space, where a user has
// more in the trash than the user's quota, and when the trash takes too much memory.
type reclaimer struct {
	host Host
	st   *state.State
	cfg  Config

	checked     time.Time
	total, free uint64 // at that time

	wanted   uint64 // bytes, with all replicas, that are still to be freed
	eviction trash.Eviction
	freed    time.Time     // when some last were
	waiting  []func(error) // the answers to mounts whose writes find no space
	over     []uint32      // accounts that may exceed the quotas of their users

	evicted map[string]uint64 // entries, by the name of the cause
}

// CheckSpace finds out how much was written below the low-water mark since its last call, and whose trash exceeds a
// quota. It returns the bytes that are to be reclaimed for writes. While a chunkserver or disk is away the mark says
// nothing, and only a write that finds no space purges (Reclaim).
func (k *Keeper) CheckSpace() (wanted uint64) {
	r := &k.reclaim
	total, free := r.host.Space()
	written := total == r.total && free < r.free // with another total, a server has come or gone
	if written && !r.cfg.NoReclaim {
		r.want(min(r.wanted+r.free-free, r.shortfall()))
	}
	r.checked, r.total, r.free = r.host.Now(), total, free
	if r.st.HasQuotas() {
		for _, a := range r.st.Trash().Accounts() {
			r.checkAccount(a.ID)
		}
	}
	return r.wanted
}

// Reclaim answers wire.MakeRoom: it purges entries for a write that has found no space. answer gets nil if the mount
// should try again, and status.NoSpace if not.
func (k *Keeper) Reclaim(bytes uint64, answer func(error)) {
	r, have := &k.reclaim, size(k.st)
	switch _, free := k.host.Space(); {
	case k.cfg.NoReclaim, have > 0 && bytes > have+free:
		answer(status.NoSpace)
	case have == 0:
		answer(r.outcome())
	default:
		r.want(max(bytes, r.shortfall(), 1))
		r.waiting = append(r.waiting, answer)
		k.Tick()
	}
}

// ReclaimMissing is Reclaim for a mount that is not trusted to say how much is needed: it purges no more than the
// chunkservers report as missing, and nothing until they may have reported what was purged last.
func (k *Keeper) ReclaimMissing(bytes uint64, answer func(error)) {
	r := &k.reclaim
	var onDisks uint64
	for _, disks := range k.host.Disks() {
		for i := range disks {
			if d := &disks[i]; !d.Failed {
				onDisks += d.Total/lowWater - min(d.Total/lowWater, d.Free)
			}
		}
	}
	missing := max(onDisks, r.shortfall())
	if missing == 0 || !r.freed.IsZero() && k.host.Now().Sub(r.freed) < checkInterval {
		answer(r.outcome())
		return
	}
	k.Reclaim(min(bytes, missing), answer)
}

// CheckReclaimable answers wire.HasRoom: status.NoSpace unless Reclaim could free so many bytes.
func (k *Keeper) CheckReclaimable(bytes uint64) error {
	if k.cfg.NoReclaim || bytes > size(k.st) || state.SnapsOf(k.st).Ever() && !k.reclaim.frees(bytes) {
		return status.NoSpace
	}
	return nil
}

// maxWeighed bounds the entries and chunks that frees looks at.
const maxWeighed = 1 << 14

// maxSharers bounds the files that are looked at for one chunk.
const maxSharers = 16

// sharers counts the files that have a chunk of one in the trash; 0: purging would not free it.
func (r *reclaimer) sharers(k *state.ChunkSlot) int {
	if !k.Shared {
		return 1
	}
	return r.st.Trash().Sharers(k.ID, maxSharers)
}

// freedPart returns the part of a file in the trash that neither a snapshot nor a living file has, and how many chunks and
// sharers it has looked at.
func (r *reclaimer) freedPart(ino inode.Ino) (part float64, steps int) {
	all := 0
	r.st.FileChunks(ino, 0, math.MaxUint32, func(k state.ChunkSlot) bool {
		if n := r.sharers(&k); n > 0 {
			part, steps = part+1/float64(n), steps+n-1
		}
		all++
		return all < maxWeighed
	})
	return part / float64(max(all, 1)), steps + all
}

// frees reports whether purging would free so many bytes that neither a snapshot nor a living file has. A large trash is
// judged by its oldest entries.
func (r *reclaimer) frees(bytes uint64) bool {
	var seen, free float64
	t, work := r.st.Trash(), 0
	for _, a := range t.Accounts() {
		for next := a.Oldest; next != 0 && a.Use[inode.UsedReal] > 0 && free < float64(bytes); {
			if work >= maxWeighed {
				return free/max(seen, 1)*float64(size(r.st)) >= float64(bytes)
			}
			e, _ := t.Entry(next)
			part, steps := r.freedPart(e.Ino)
			used := float64(e.Use[inode.UsedReal])
			seen, free = seen+used, free+used*part
			next, work = e.Later, work+1+steps
		}
	}
	return free >= float64(bytes)
}

// urgent reports whether there is something to reclaim.
func (r *reclaimer) urgent() bool { return r.wanted > 0 || len(r.over) > 0 || r.aboveMemory() }

func (r *reclaimer) aboveMemory() bool {
	return r.cfg.Memory != 0 && r.st.Trash().Memory() > r.cfg.Memory
}

// checkAccount reports whether an account has too much, and if so queues the excess for next.
func (r *reclaimer) checkAccount(id uint32) bool {
	if !r.st.HasQuotas() || len(trash.Excess(r.st, id, 1)) == 0 {
		return false
	}
	if !slices.Contains(r.over, id) {
		r.over = append(r.over, id)
	}
	return true
}

// shortfall is how far the free space is below the low-water mark; 0 while that is not known.
func (r *reclaimer) shortfall() uint64 {
	if r.host.SpaceAway() {
		return 0
	}
	total, free := r.host.Space()
	mark := total / lowWater
	return mark - min(mark, free)
}

// want raises the number of bytes that are to be freed.
func (r *reclaimer) want(bytes uint64) {
	if bytes <= r.wanted || size(r.st) == 0 {
		return
	}
	if r.wanted == 0 && r.host.Now().Sub(r.freed) > freeDelay {
		r.cfg.Log.Warn("disks run full: the trash is given up early, first of those who have the most there",
			"wanted", bytes, "trash", size(r.st))
	}
	r.wanted = bytes
}

// next returns the next operation that purges entries early, and why; nil: there is none in this turn.
func (r *reclaimer) next() (state.Op, *cause) {
	if r.aboveMemory() {
		op := trash.ForMemory(r.st, r.cfg.Memory)
		return op, forMemory.of(r.st, op.Accounts[0])
	}
	for ; len(r.over) > 0; r.over = r.over[1:] {
		if list := trash.Excess(r.st, r.over[0], BatchSize); len(list) > 0 {
			return &state.PurgeEntries{Entries: list}, forQuota.at(r.st, list[0])
		}
	}
	if r.wanted == 0 {
		return nil, nil
	}
	if !r.st.Trash().Upgraded() { // version 1 has only the order of expiry
		if due, ok := r.st.TrashDue(); ok && size(r.st) > 0 {
			return &state.Expire{Until: due, Max: BatchSize}, &forSpace
		}
		r.end()
		return nil, nil
	}
	list, _, done := r.eviction.Next(r.st, r.wanted, BatchSize, r.helps())
	if len(list) > 0 {
		return &state.PurgeEntries{Entries: list}, forSpace.at(r.st, list[0])
	}
	if done {
		r.end()
	}
	return nil, nil
}

// cause is why entries are purged early, and whose the first of them is.
type cause struct{ name, text, who string }

var (
	forSpace  = cause{name: "space", text: "disks run full"}
	forQuota  = cause{name: "quota", text: "the user has more in the trash than the user's quota"}
	forMemory = cause{name: "memory", text: "the trash takes more memory than the setting master.trash-memory allows"}
)

// of adds the tenant or the user of an entry.
func (c cause) of(st *state.State, entry inode.Ino) *cause {
	a, _ := st.Trash().AccountByID(st.Trash().AccountID(entry))
	c.who = cmp.Or(st.PathOf(a.Tenant), fmt.Sprint("user ", a.Uid))
	return &c
}

// at is of for the entry at a place.
func (c cause) at(st *state.State, p state.TrashPlace) *cause {
	e, _ := st.Trash().At(p)
	return c.of(st, e.Ino)
}

// announce records an early purge. The log of events thins out those with one ID, so each has the running sum.
func (r *reclaimer) announce(c *cause, entries uint64) {
	if r.evicted[c.name] == 0 {
		r.cfg.Log.Warn("the trash is given up early; see 'varve events --kind trash'", "of", c.who, "why", c.text)
	}
	r.evicted[c.name] += entries
	r.host.Record(wire.Event{
		Kind: wire.EventTrashEvicted, Subject: c.who, ID: c.name,
		Text: fmt.Sprintf("%s; entries purged early: %d, under this leader: %d", c.text, entries, r.evicted[c.name]),
	})
}

// helps returns a function that reports whether purging a file frees space on a disk that is short of it. If no
// chunkserver has reported one, any will do.
func (r *reclaimer) helps() func(inode.Ino) bool {
	short := map[chunk.Server][]uint64{}
	for id, disks := range r.host.Disks() {
		for i := range disks {
			if d := &disks[i]; !d.Failed && d.Free < d.Total/lowWater {
				short[id] = append(short[id], d.ID)
			}
		}
	}
	onShort := func(id chunk.ID) bool {
		for server, disk := range r.host.Replicas(id) {
			if len(short[server]) > 0 && disk == 0 || slices.Contains(short[server], disk) {
				return true
			}
		}
		return false
	}
	return func(ino inode.Ino) (frees bool) {
		if len(r.st.Holds(ino)) > 0 {
			return false
		}
		r.st.FileChunks(ino, 0, math.MaxUint32, func(k state.ChunkSlot) bool {
			coded, _ := state.StripesOf(r.st).At(&k)
			frees = r.sharers(&k) > 0 && (len(short) == 0 || onShort(k.ID) || slices.ContainsFunc(coded.List(), onShort))
			return !frees
		})
		return frees
	}
}

// purged records that the trash has shrunk by so many bytes.
func (r *reclaimer) purged(bytes uint64) {
	if r.wanted == 0 || bytes == 0 {
		return
	}
	if r.freed = r.host.Now(); bytes >= r.wanted {
		r.end()
		return
	}
	r.wanted -= bytes
}

// end answers the mounts that wait for space: enough was purged, or all that helps.
func (r *reclaimer) end() {
	for _, answer := range r.waiting {
		answer(r.outcome())
	}
	r.wanted, r.waiting, r.eviction = 0, nil, trash.Eviction{}
}

// outcome is nil if space is about to be free, and else status.NoSpace.
func (r *reclaimer) outcome() error {
	if !r.freed.IsZero() && r.host.Now().Sub(r.freed) < freeDelay {
		return nil
	}
	return status.NoSpace
}

package data

import (
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/test/sim/disk"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// naming is a world in which programs change and read the same few names in a few directories, which are world.files. The
// names are those of symbolic links, so it needs no chunkservers.
type naming struct {
	targets    int
	restoring  bool   // no master runs until a backup is in place
	firstEpoch uint64 // of the first leader
}

var fewNames = []string{"n1", "n2", "n3", "n4", "n5", "n6"}

// target returns one that no other symbolic link has, in any history.
func (n *naming) target() string {
	n.targets++
	return fmt.Sprint(n.targets)
}

// namePath is a way through the cache of names that seeds must reach.
type namePath int

const (
	nameHits namePath = iota
	absenceHits
	overlayHits
	entryHits
	attrHits
	hitsAfterFailover
	listedAfterSync
	listedAfterAsync
	continuedAtMaster
	outdatedEntries
	doubtedReplies
	oldChanges
	collisions
	nameWaits
	resentChanges
	changesWithoutLease
	namesRegained
	namesOutdated
	targetsRegained
	regainedAfterFailover
	restores
	judgedAfterRestore
	kindsOfNamePath
)

var namePaths = [kindsOfNamePath]string{
	nameHits: "cached names", absenceHits: "cached absences", overlayHits: "names of queued operations",
	entryHits: "cached entries", attrHits: "cached attributes", hitsAfterFailover: "names from an earlier leader",
	listedAfterSync: "listings kept over a change", listedAfterAsync: "listings kept over async operations",
	continuedAtMaster: "listings continued at the master", outdatedEntries: "entries older than an async operation",
	collisions: "names that existed", nameWaits: "waits for another change of a name", resentChanges: "resent changes",
	changesWithoutLease: "changes answered after the lease", namesRegained: "directories regained",
	namesOutdated: "directories not regained", targetsRegained: "targets regained",
	regainedAfterFailover: "directories regained after a failover", restores: "backups restored",
	judgedAfterRestore: "directories revalidated after a restore",
	doubtedReplies:     "async operations on revoked names", oldChanges: "changes by an old protocol",
}

// NameStats counts how often a run has taken each path.
type NameStats [kindsOfNamePath]int

func (s NameStats) String() (text string) {
	for path, n := range s {
		if n > 0 {
			text += fmt.Sprintf("%s: %d; ", namePaths[path], n)
		}
	}
	return text
}

func (w *world) count(path namePath) { w.stats.Names[path]++ }

func (w *world) countIf(taken bool, path namePath) {
	if taken {
		w.count(path)
	}
}

// RunWithNames is Run for programs that look up, list and change colliding names.
func RunWithNames(n uint64, trace io.Writer) (Stats, error) {
	return playNames(n, trace, func(w *world) {
		p := &w.plan
		p.masters, p.mounts, p.files = pick(w, []int{1, 1, 1, 3}), 1+w.Rng.IntN(3), 1+w.Rng.IntN(3)
		p.length, p.pause = w.Between(4000*seed.Ms, 8000*seed.Ms), w.Between(400*seed.Ms, 3000*seed.Ms)
		p.hiccup, p.log = pick(w, []int{30, 300, math.MaxInt}), pick(w, []seed.Nanos{0, seed.Ms, 10 * seed.Ms})
		p.names, p.oldMount = pick(w, []int{0, 0, 0, 5}), w.Seed%3 != 0 && w.One(3) // it would not notice a restore
		p.padding = pick(w, []int{0, 0, 0, 300})
	}, func(w *world) {
		for _, m := range w.mounts {
			m.startNamers()
		}
		if n%4 == 0 {
			w.After(w.Between(0, w.plan.length/2), w.crowd)
		}
		if w.After(w.Between(0, w.plan.pause), w.disturbNames); n%3 == 0 {
			w.passFor(w.Between(0, w.plan.length/4))
			backup := w.masters[0].disk.Copy()
			w.passFor(w.Between(0, w.plan.length/2))
			w.restoreUnderMounts(backup)
		}
		w.passFor(w.plan.length)
	})
}

// playNames starts a cluster whose plan draw completes, makes the directories and runs a script. At the end all calls must
// return.
func playNames(n uint64, trace io.Writer, draw, script func(*world)) (Stats, error) {
	const never = math.MaxInt
	w := &world{naming: &naming{}}
	r, err := seed.Play(n, trace, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		w.plan = plan{masters: 1, mounts: 2, files: 1, hiccup: never, moment: never, crisis: never, wrong: never, ruinous: true}
		draw(w)
		w.startServers()
		for i := range w.plan.mounts {
			w.mounts = append(w.mounts, w.newHost(fmt.Sprint("mount ", i+1)).startMount(i))
		}
		if w.plan.oldMount {
			w.mounts[len(w.mounts)-1].host.lacks = wire.Release6
		}
		w.mounts[len(w.mounts)-1].host.lacks |= w.plan.lacks
		w.mounts[0].Go(w.mounts[0].makeDirs)
		w.passWhile(func() bool { return len(w.files) < w.plan.files })
		w.naming.firstEpoch = w.mounts[0].ses.Epoch.Load()
		script(w)
		w.Calm = true
		w.mend()
		w.passWhile(func() bool {
			return slices.ContainsFunc(w.mounts, func(m *mount) bool { return !m.Dead() && m.busy+len(m.async.open) > 0 })
		})
		w.auditNames()
	})
	return w.outcome(r), err
}

// passFor lets time pass, also if nothing happens.
func (w *world) passFor(d seed.Nanos) {
	w.After(d, func() {})
	w.Pass(d, nil)
}

func (w *world) passWhile(busy func() bool) {
	for end := w.Now + patience; busy(); w.passFor(100 * seed.Ms) {
		if w.Now > end {
			w.Failf("the mounts do not come to rest%s", w.waiting())
		}
	}
}

func (m *mount) makeDirs() {
	for i := range m.w.plan.files {
		var reply wire.EntryReply
		req, padded := &wire.Make{Parent: inode.Root, Name: fmt.Sprint(i), What: inode.Dir, Mode: 0o777}, i == 0 && m.w.plan.padding > 0
		m.w.must("mkdir", m.do(req, &reply, func(k *request, err error) {
			if err == nil && !padded {
				m.seen(k, reply.Rights, &reply.Attr)
				m.directory(reply.Attr.Ino).install(k, dircache.Empty(&reply.Attr, reply.Rights))
			}
		}))
		if padded {
			m.pad(reply.Attr.Ino)
		}
		m.w.files = append(m.w.files, reply.Attr.Ino)
	}
}

func (m *mount) pad(dir inode.Ino) {
	var last *request
	for i := range m.w.plan.padding {
		last = m.start(&wire.Make{Parent: dir, Name: fmt.Sprint(i), What: inode.FIFO}, &wire.EntryReply{}, nil)
	}
	for !last.over {
		last.done.Wait(m.w.Run)
	}
}

func (m *mount) directory(ino inode.Ino) *file {
	f := m.file(ino)
	f.dir = true
	return f
}

// disturbNames strikes a master, a mount or the network, and comes back.
func (w *world) disturbNames() {
	if w.Calm {
		return
	}
	if w.After(w.Between(0, 2*w.plan.pause), w.disturbNames); !w.naming.restoring {
		pick(w, []func(){
			w.killMaster, w.killMaster, w.cutMaster, w.killMount, w.stopSomebody, w.exclude, w.delayMount, w.hangUpMounts,
		})()
	}
}

func (w *world) hangUpMounts() {
	for _, h := range w.masters {
		if h.run != nil {
			h.run.hangUp()
		}
	}
}

// restoreUnderMounts loses all masters, and recovers the first from a backup. The mounts live on with their caches. The
// operator takes longer than their leases last.
func (w *world) restoreUnderMounts(backup *disk.Disk) {
	w.naming.restoring = true
	w.passWhile(func() bool { return slices.ContainsFunc(w.masters, func(h *masterHost) bool { return !h.power }) })
	for _, h := range w.masters {
		h.cutPower()
	}
	w.passFor(sessionLease)
	w.Notef("a backup is restored")
	h := w.masters[0]
	w.masters, h.disk = w.masters[:1], backup
	for _, m := range w.mounts {
		m.at = 0
	}
	_, err := journal.SurviveManual(journal.Config{Files: h.disk, Log: w.Log}, 0)
	w.must("recover", err)
	w.truth.begin(w)
	h.powerOn()
	w.count(restores)
	w.naming.restoring = false
}

// startNamers starts the programs of a mount. They work in the same bursts, between which capabilities go back.
func (m *mount) startNamers() {
	w := m.w
	m.Go(func() {
		for w.Sleep(w.Between(0, sessionLease)); !w.Calm; w.Sleep(w.Between(0, 3*sessionLease/2)) {
			home, changes := pick(w, w.files), pick(w, []int{2, 6, math.MaxInt, math.MaxInt})
			for range min(1+w.Rng.IntN(3), 4-m.busy) {
				m.busy++
				m.Go(func() {
					for range 1 + w.Rng.IntN(20) {
						m.useNames(home, w.One(changes))
						w.auditNames()
						w.Sleep(w.Between(0, pick(w, []seed.Nanos{50 * seed.Us, 3 * seed.Ms})))
					}
					m.busy--
				})
			}
			if w.One(12) {
				w.After(w.Between(0, 20*seed.Ms), pick(w, []func(){w.hangUpMounts, w.delayMount, m.lapse}))
			}
			if w.Sleep(w.Between(0, 200*seed.Ms)); w.One(2) {
				m.returnIdle(func() bool { return !w.One(5) })
			}
		}
	})
}

// crowd has all mounts keep changing one directory, so that the master gives them time slices.
func (w *world) crowd() {
	for _, m := range w.mounts {
		m.busy++
		m.Go(func() {
			for range 60 {
				if dir, name := m.directory(w.files[0]), pick(w, fewNames); w.One(8) {
					dir.unlink(name, false)
				} else if dir.find(name) == 0 {
					dir.symlink(name, true)
				} else {
					dir.unlink(name, true)
				}
				w.auditNames()
				w.Sleep(seed.Ms)
			}
			m.busy--
		})
	}
}

// lapse ends the lease as the mount sees it, which is earlier than the master does. The next Ping renews it.
func (m *mount) lapse() { m.ses.Lease.Store(0) }

// useNames is one call of a program, mostly in its home directory.
func (m *mount) useNames(home inode.Ino, change bool) {
	w := m.w
	draw := func() meta.Name {
		dir := m.directory(pick(w, []inode.Ino{home, home, pick(w, w.files)}))
		return meta.Name{Dir: dir.ino, Name: pick(w, fewNames)}
	}
	at, other, async := draw(), draw(), !w.One(3)
	dir := m.file(at.Dir)
	w.stats.Ops++
	if !change && w.One(3) {
		dir.list()
		return
	}
	if w.One(6) {
		m.Go(func() { dir.fetchSeries(other.Name) })
	}
	if change && w.One(4) { // as the library may, without a lookup
		pick(w, []func(string, bool){dir.symlink, dir.unlink})(at.Name, false)
		return
	}
	ino := dir.find(at.Name)
	if ino != 0 {
		m.file(ino).lstat()
	}
	switch k := w.Rng.IntN(12); {
	case !change:
	case ino == 0 || k == 0:
		dir.symlink(at.Name, async)
	case k < 4 || at == other:
		dir.unlink(at.Name, async)
	case k < 9:
		m.file(other.Dir).find(other.Name)
		m.move(at, other, 0, async)
	case k == 9:
		m.move(at, other, wire.RenameExchange, async)
	case k == 10:
		m.file(other.Dir).link(other.Name, ino, async)
	default:
		m.file(ino).chown(w.Rng.Uint32N(1000))
	}
	if rival := pick(w, w.mounts); rival != m && dir.names.Queued(at.Name) {
		rival.Go(func() { rival.directory(at.Dir).unlink(at.Name, false) })
	}
}

// list reads a directory with pauses, and now and then seeks to where it has been.
func (f *file) list() {
	w, told := f.m.w, []uint64{0}
	for cookie := uint64(0); !w.One(20); w.Sleep(w.Between(0, seed.Ms)) {
		if cookie = f.readDir(cookie, 1+w.Rng.Uint32N(6)); cookie == 0 {
			return
		}
		if told = append(told, cookie); w.One(8) {
			cookie = pick(w, told)
		}
	}
}

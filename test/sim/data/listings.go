package data

import (
	"fmt"
	"io"
	"math"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// The worlds of this file are small worlds of names in which mounts keep listing a directory that others change.

// listingPath is a way of an outdated listing that seeds must reach.
type listingPath int

const (
	differences listingPath = iota
	emptyDifferences
	differencesBesideAsync
	differencesInPart
	overflows
	differencesAfterOverflow
	outdatedAtReconnect
	differencesAfterFailover
	differencesAfterRestore
	differencesBesideOld
	namePages
	kindsOfListingPath
)

var listingPaths = [kindsOfListingPath]string{
	differences: "differences", emptyDifferences: "empty differences", differencesBesideAsync: "beside own changes",
	differencesInPart: "for a part of a listing", overflows: "lost by an overflow", differencesAfterOverflow: "after an overflow",
	outdatedAtReconnect: "listings given up with a connection", differencesAfterFailover: "after a failover",
	differencesAfterRestore: "after a restore", differencesBesideOld: "beside a mount of 0.6.0", namePages: "pages of names",
}

// ListingStats counts how often a run has taken each path.
type ListingStats [kindsOfListingPath]int

func (s ListingStats) String() (text string) {
	for path, n := range s {
		if n > 0 {
			text += fmt.Sprintf("%s: %d; ", listingPaths[path], n)
		}
	}
	return text
}

func (s *ListingStats) countIf(taken bool, path listingPath) {
	if taken {
		s[path]++
	}
}

func (m mountHost) CountListed(n int) { m.listed += n }

func (m mountHost) ListingRoom() int {
	switch {
	case m.host.lacks.Has(wire.Release7):
		return 0
	case m.w.plan.listed > 0:
		return m.w.plan.listed - m.listed
	}
	return math.MaxInt32
}

// RunWithListings is Run for listings that outlast the changes of other mounts.
func RunWithListings(n uint64, trace io.Writer) (Stats, error) {
	return playNames(n, trace, func(w *world) {
		p := &w.plan
		p.masters, p.mounts, p.files = pick(w, []int{1, 1, 1, 1, 1, 3}), 2+w.Rng.IntN(2), 1+w.Rng.IntN(2)
		p.log, p.padding = pick(w, []seed.Nanos{0, seed.Ms}), pick(w, []int{0, 3, 10, 10, 80})
		p.nameLog, p.listed = pick(w, []int{0, 0, 300, 600}), pick(w, []int{0, 0, 0, 0, 12})
		p.names = pick(w, []int{0, 0, 0, 0, 0, 12})
		if w.One(3) {
			p.mounts, p.lacks = 3, wire.Release7
		}
	}, func(w *world) {
		w.listEverywhere()
		w.churnListings()
		backup := w.masters[0].disk.Copy()
		if w.One(3) {
			w.After(w.Between(0, 30*seed.Ms), pick(w, []func(){w.hangUpMounts, w.delayMount, w.killMaster, w.mounts[0].lapse}))
		}
		w.churnListings()
		switch n % 4 {
		case 0:
			w.restoreUnderMounts(backup)
		case 1:
			w.killMaster()
		case 2:
			pick(w, []func(){w.cutMaster, w.stopSomebody, w.exclude, w.hangUpMounts})()
		}
		w.listEverywhere()
		w.churnListings()
		w.listEverywhere()
	})
}

// listEverywhere has all mounts list the first directory, when it is no longer contended.
func (w *world) listEverywhere() {
	w.passFor(inode.ContendedFor)
	busy := len(w.mounts)
	for _, m := range w.mounts {
		m.Go(func() {
			m.directory(w.files[0]).readDir(0, pick(w, []uint32{4, 100, 100}))
			busy--
		})
	}
	w.passWhile(func() bool { return busy > 0 })
	w.auditNames()
}

// churnListings has all mounts change and list the first directory, and returns when they have ended. They do so all at once,
// which makes the master give them time slices, or at leisure, so that it revokes single names.
func (w *world) churnListings() {
	dir, busy := w.files[0], 0
	crowded, writer := w.One(4), pick(w, w.mounts)
	for _, m := range w.mounts {
		calls, changes, pause := 6, pick(w, []int{4, math.MaxInt, math.MaxInt, math.MaxInt}), 10*seed.Ms
		if crowded {
			calls, changes, pause = 30, 1, 0
		} else if m == writer {
			calls, changes = 10, 1
		}
		busy++
		m.Go(func() {
			for range calls {
				m.useListing(m.directory(dir), w.One(changes), crowded)
				w.auditNames()
				w.Sleep(w.Between(0, pause))
			}
			busy--
		})
	}
	w.passWhile(func() bool { return busy > 0 })
}

// useListing is one call of a program that changes a directory, or one listing of it.
func (m *mount) useListing(dir *file, change, crowded bool) {
	w, name := m.w, pick(m.w, fewNames)
	if w.One(4) {
		name = fmt.Sprint(w.Rng.IntN(1 + w.plan.padding))
	}
	switch {
	case !change:
		if w.One(3) {
			dir.find(name)
		}
		if w.One(10) {
			m.Go(func() { dir.symlink(name, false) })
		}
		page := pick(w, []uint32{2, 100, 100})
		for cookie := dir.readDir(0, page); cookie != 0; cookie = dir.readDir(cookie, page) {
			if _, step := dir.names.Next(cookie); step == dircache.Ask && w.One(2) {
				break // most programs would not ask for each entry
			}
		}
	case !crowded && w.One(2):
		m.useNames(dir.ino, true)
	case dir.find(name) == 0:
		dir.symlink(name, crowded)
	case w.One(3):
		other := pick(w, fewNames)
		if dir.find(other); other != name {
			m.move(dir.at(name), dir.at(other), 0, crowded)
		}
	default:
		dir.unlink(name, crowded)
	}
}

// since is dircache.Dir.Since for a request.
func (f *file) since() wire.Since {
	had, since := f.names.Shared(), f.names.Since()
	f.m.w.stats.Listings.countIf(had && !f.names.Shared(), outdatedAtReconnect)
	return since
}

// installListed is install for the reply to a lookup or a page. In a world of names it judges a listing that the reply
// brings up to date.
func (f *file) installListed(k *request, r dircache.Reply, since wire.Since, diff *wire.Difference, page *wire.NamePage) bool {
	w, s := f.m.w, &f.m.w.stats.Listings
	if w.naming == nil {
		return f.install(k, r)
	}
	version := f.names.Since().Version
	if !f.install(k, r) {
		return false
	}
	if s.countIf(page != nil, namePages); page != nil {
		f.checkListing()
	}
	if diff == nil || !version.Matches(since.Version) {
		return true
	}
	if diff.Lost {
		f.overflowed = w.plan.nameLog > 0
		s.countIf(f.overflowed, overflows)
		return true
	}
	checked, whole := f.checkListing()
	if s.countIf(checked && len(diff.Names) == 0, emptyDifferences); !checked || len(diff.Names) == 0 {
		return true
	}
	s[differences]++
	s.countIf(len(f.m.async.open) > 0, differencesBesideAsync)
	s.countIf(!whole, differencesInPart)
	s.countIf(f.overflowed, differencesAfterOverflow)
	s.countIf(f.m.ses.Epoch.Load() > w.naming.firstEpoch && w.stats.Names[restores] == 0, differencesAfterFailover)
	s.countIf(w.stats.Names[restores] > 0, differencesAfterRestore)
	s.countIf(w.plan.lacks != 0 && w.stats.Names[oldChanges] > 0, differencesBesideOld)
	return true
}

// checkListing compares all that the mount would list or look up with the master's tree. It reports whether the mount has
// a listing that it may use, and whether that reaches to the end.
func (f *file) checkListing() (checked, whole bool) {
	check := func(cookie uint64) {
		for step := dircache.Show; step == dircache.Show; {
			var e dircache.Entry
			if e, step = f.names.Next(cookie); step == dircache.Show || step == dircache.End {
				f.checkNext(cookie, e)
			}
			checked, whole = checked || step != dircache.Ask, whole || step == dircache.End
			if f.m.w.truth.st.Cookie(f.ino, e.Name) == e.Cookie {
				return // the walk of the tree goes on there
			}
			cookie = e.Cookie
		}
	}
	lookUp := func(name string) {
		if ino, known := f.names.Lookup(name); known {
			f.checkName(name, ino)
		}
	}
	check(math.MaxUint64) // unlike 0, it does not wait for async operations
	f.m.w.truth.st.ReadDir(f.ino, 0, 0, func(_ string, cookie uint64, _ inode.Ino) bool {
		check(cookie)
		return true
	})
	for _, name := range fewNames {
		lookUp(name)
	}
	for i := range 1 + f.m.w.plan.padding {
		lookUp(fmt.Sprint(i))
	}
	return checked, whole
}

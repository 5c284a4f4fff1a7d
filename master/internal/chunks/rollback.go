package chunks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Rollback notices that this master's changelog is older than what chunkservers have seen, as after its directory was
// restored or its machine set back. The master is *behind* then, until the end of its term: it sends no order, gives no
// chunkserver its epoch or a mark, and serves reads only. So the chunkservers still tell the same after any number of
// restarts, and still obey the newer directory if that is found. A state.Leap ends it.
//
// The evidence is a mark that the changelog does not cover, a later epoch, or a copy with a number that was never
// given. The last one closes the gap of a heartbeat by which marks lag.
type Rollback struct {
	*term
	servers *Servers

	after     uint64 // the index of the last entry before this term
	recovered bool   // the term has begun with a Leap
	leaping   bool   // and the master does not serve yet
	logging   bool   // a BeginTerm is in flight
	vouched   bool   // a chunkserver has agreed
	lagging   [2]markAt

	wasCurrent bool // spares Vouched the look at all chunkservers

	ahead    map[chunk.Server]uint64 // chunkservers that have seen more, with their epochs
	diverged map[chunk.Server]string // those that are refused, with their addresses
	foreign  chunk.ID                // a copy with a number that was never given; 0: none is known
	waiting  []func()                // registrations, until enough chunkservers have asked
	askers   map[chunk.Server]bool
}

// markAt is a mark and when it was the latest.
type markAt struct {
	chunk.Mark
	at time.Time
}

const (
	// musterWait is how long a new leader waits for more than half of the chunkservers before it admits any: the first
	// one may have been away during all that the leader lacks. Those that run ask again within this time.
	musterWait = 3 * time.Second
	// markLag is how old a mark must be if entries are committed before they are on disk.
	markLag = 5 * time.Second
)

func newRollback(t *term, servers *Servers) *Rollback {
	return &Rollback{
		term: t, servers: servers, ahead: map[chunk.Server]uint64{}, diverged: map[chunk.Server]string{},
		askers: map[chunk.Server]bool{},
	}
}

func (r *Rollback) terms() state.Terms { return state.TermsOf(r.host.State()) }

// Behind reports whether there is evidence that the changelog lacks entries.
func (r *Rollback) Behind() bool { return len(r.ahead) > 0 || r.foreign != 0 }

// Current reports whether chunkservers have agreed with the changelog, or there is none to ask, and none has disagreed.
func (r *Rollback) Current() bool {
	return !r.Behind() && (r.vouched && r.mustered() || len(r.servers.expected()) == 0)
}

// errBehind refuses an order.
var errBehind = status.Errorf(status.ReadOnly, "the master's changelog is older than what chunkservers have seen")

// Recover tells a standby that its term will begin with the Leap of a directory that the operator has recovered. Until
// that is applied, every chunkserver would prove the changelog behind.
func (r *Rollback) Recover() { r.recovered = true }

// Tick logs the term as soon as all masters can read that, and ends the wait for chunkservers. The master calls it when
// it begins to serve, and the Manager from then on.
func (r *Rollback) Tick() {
	r.leaping = false
	if _, logged := r.terms().Current(r.host.Epoch()); !logged && !r.logging && r.host.MastersHave(wire.Marks) {
		r.logging = true
		op := &state.BeginTerm{Epoch: r.host.Epoch(), After: r.end(), Recovered: r.recovered}
		r.host.Log(op, func(state.Result, error) { r.logging, r.after = false, 0 })
	}
	if now := r.host.Now(); now.Sub(r.lagging[1].at) >= markLag {
		r.lagging = [2]markAt{r.lagging[1], {r.latest(), now}}
	}
	r.release()
}

// end is the index of the last entry of the last term that the changelog knows.
func (r *Rollback) end() uint64 {
	if r.after != 0 {
		return r.after
	}
	return r.host.Index()
}

// latest is the mark of the last entry; zero while the term is not logged.
func (r *Rollback) latest() chunk.Mark {
	id, logged := r.terms().Current(r.host.Epoch())
	if !logged {
		return chunk.Mark{}
	}
	return chunk.Mark{Term: id, Index: r.host.Index()}
}

// Vouched returns the mark of the last entry, or zero while the chunkservers may have other bytes than the changelog says.
func (r *Rollback) Vouched() chunk.Mark {
	if r.wasCurrent = r.wasCurrent || r.Current(); !r.wasCurrent || r.Behind() {
		return chunk.Mark{}
	}
	return r.latest()
}

// Forked reports whether the changelog does not continue the one of which a mount has seen a mark.
func (r *Rollback) Forked(seen chunk.Mark) bool {
	return seen != chunk.Mark{} && !r.terms().Continues(seen, r.end())
}

// markFor returns what a chunkserver is to keep, or zero. One that is still reporting may yet prove the master behind.
func (r *Rollback) markFor(s *server) chunk.Mark {
	switch {
	case !r.leads || r.Behind() || !s.reported:
		return chunk.Mark{}
	case r.cfg.LazySync:
		return r.lagging[0].Mark
	}
	return r.latest()
}

// judge takes in what a chunkserver has seen, and returns an error if it must not be admitted.
func (r *Rollback) judge(m *wire.Register) error {
	epoch, standing := r.host.Epoch(), r.terms().Judge(m.Mark, r.end())
	switch {
	case r.leaping:
		return status.Errorf(status.Again, "the master has been recovered, and is about to serve")
	case standing == state.Covers && m.Epoch <= epoch:
		r.vouched = true
		delete(r.diverged, m.Server)
		return nil
	case !r.host.Leased(): // that is one way for a master to learn that it was deposed
		r.log.Warn("chunkserver has obeyed a later master", "addr", m.Addr, "its epoch", m.Epoch, "epoch", epoch)
		return status.Errorf(status.OldEpoch, "epoch %d here, %d there", epoch, m.Epoch)
	case standing == state.Diverged:
		if _, known := r.diverged[m.Server]; !known {
			r.log.Error("chunkserver refused: it has obeyed a changelog that this master lacks, and the master has "+
				"written since; see 'varve status'", "addr", m.Addr, "its mark", m.Mark)
		}
		r.diverged[m.Server] = m.Addr
		return status.Errorf(status.OldEpoch, "this chunkserver has obeyed a changelog that the master lacks, and the "+
			"master has given the same chunk numbers since; see 'varve status'")
	}
	r.announce("addr", m.Addr, "its mark", m.Mark, "its epoch", m.Epoch, "epoch", epoch)
	r.ahead[m.Server] = m.Epoch
	return nil
}

func (r *Rollback) announce(evidence ...any) {
	if !r.Behind() {
		r.log.Error("this master's directory is older than what chunkservers have seen; it serves reads only. "+
			"See 'varve status'", evidence...)
	}
}

// kept reports whether a lost history may have given a number, and the operator has not given up what that has left.
func (r *Rollback) kept(id chunk.ID) bool {
	return r.terms().KeepsUnknown() && r.terms().BeforeLeap(id)
}

// LostReservations lists some of the numbers that were reserved when the lost history began. It may have made them the
// parts of a stripe.
func (r *Rollback) LostReservations() []chunk.ID {
	list := slices.DeleteFunc(r.stripes().Reserved(), func(id chunk.ID) bool { return !r.kept(id) })
	return list[:min(len(list), ScanStep)]
}

// disposable is asked about each copy that belongs to no file, and reports whether the master may delete it by itself.
func (r *Rollback) disposable(id chunk.ID) bool {
	r.checkGiven(id)
	return !r.kept(id) && (r.terms().BeforeLeap(id) || r.host.State().Allocated(id))
}

// checkGiven takes a number that was never given as evidence.
func (r *Rollback) checkGiven(id chunk.ID) {
	if r.foreign != 0 || !r.terms().NeverGiven(id) {
		return
	}
	if !r.cfg.LazySync || r.Behind() {
		r.announce("chunk with a number that was never given", id)
		r.foreign = id
		return
	}
	// A power cut has taken the last entries, as the operator has allowed it to. Nothing is to be decided.
	r.log.Warn("the end of the changelog was lost; the numbers that it has given are not given again", "chunk", id)
	r.foreign = id
	r.host.Log(&state.Leap{Epoch: max(r.host.Epoch(), r.host.State().Leapt()+1)}, func(_ state.Result, err error) {
		if err == nil {
			r.foreign = 0
			r.dropAll() // they were told nothing meanwhile
		}
	})
}

// dropAll makes all chunkservers register again.
func (r *Rollback) dropAll() {
	for _, s := range r.servers.sorted() {
		if s.connected() {
			s.conn.Close()
		}
	}
}

// muster calls admit when enough chunkservers have asked to be admitted; at once for one that has no mark.
func (r *Rollback) muster(m *wire.Register, admit func()) {
	if r.askers[m.Server] = true; m.Mark == (chunk.Mark{}) {
		admit()
	} else {
		r.waiting = append(r.waiting, admit)
	}
	r.release()
}

// mustered reports whether more than half of the chunkservers have asked, or have had the time to.
func (r *Rollback) mustered() bool {
	if r.host.Now().Sub(r.begun) >= musterWait {
		return true
	}
	all := r.servers.expected()
	silent := slices.DeleteFunc(slices.Clone(all), func(s state.ServerInfo) bool {
		return r.askers[s.ID] || r.servers.byID[s.ID].connected()
	})
	return len(silent) == 0 || 2*len(silent) < len(all)
}

func (r *Rollback) release() {
	if len(r.waiting) == 0 || !r.mustered() && !r.Behind() {
		return
	}
	waiting := r.waiting
	r.waiting = nil
	for _, admit := range waiting {
		admit()
	}
}

// forget drops what a chunkserver has told, which the operator has given up.
func (r *Rollback) forget(id chunk.Server) { delete(r.diverged, id) }

// Evidence is what the chunkservers have against the changelog.
type Evidence struct {
	Behind   bool
	Servers  int      // that have seen more of it
	Remedy   string   // the command that makes the master go on with what it has
	Diverged []string // the addresses of those that are refused
}

// Evidence is for the status.
func (r *Rollback) Evidence() Evidence {
	e := Evidence{Behind: r.Behind(), Servers: len(r.ahead), Diverged: slices.Sorted(maps.Values(r.diverged))}
	e.Remedy = "varve master recover --dir " + r.cfg.Dir
	if len(r.ahead) > 0 {
		if seen := slices.Max(slices.Collect(maps.Values(r.ahead))); seen > r.host.Epoch() {
			e.Remedy += fmt.Sprintf(" --epoch %d", seen)
		}
	}
	return e
}

package master

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/digest"
	"github.com/varvefs/varve/master/helm"
	"github.com/varvefs/varve/master/internal/activity"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/internal/clone"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/events"
	"github.com/varvefs/varve/master/internal/glimpse"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/master/internal/namelog"
	"github.com/varvefs/varve/master/internal/quota"
	"github.com/varvefs/varve/master/internal/relay"
	"github.com/varvefs/varve/master/internal/snapkeeper"
	"github.com/varvefs/varve/master/internal/throttle"
	"github.com/varvefs/varve/master/internal/trashkeeper"
	"github.com/varvefs/varve/master/internal/turns"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/wire"
)

// tickTime is how often the loop looks at what depends on time alone.
const tickTime = 100 * time.Millisecond

// loop is the one goroutine that owns the tree, the pipeline of changes and the sessions, and runs the parts of the
// master. Only it touches its fields, but for published and exit.
type loop struct {
	cfg  Config
	st   *state.State
	met  *meters
	slog *slog.Logger

	// Turns.
	clock
	in       *inbox
	idle     idleWork
	waits    *wait.Table
	soon     []func() // what this turn still has to do
	hurry    bool     // more work waits in this turn: leave the sending of replies to others
	unsent   unsent
	features *wire.Features // masterFeatures; nil: this turn has not asked yet

	// The changelog.
	log     *journal.Log
	net     *voters.Net // nil: the only voter
	helm    *helm.Helm
	epoch   uint64 // term that this master leads
	index   uint64 // of the last entry applied
	term    uint64 // of that entry
	batches batcher
	images  *images
	memory  memoryLimit
	catchUp *catchUp // nil: the start is over

	// Mounts.
	sessions   map[uint64]*session
	ordered    []*session // the same, by number
	unreserved uint64     // the sum of session.unreserved
	caps       *grants.Manager
	glimpses   *glimpse.Table
	conflicts  *conflict.Table
	nameLog    *namelog.Table
	grace      grace
	narrowAt   time.Time // see narrowPace
	locks      *locks.Table
	turns      *turns.Table
	hangUp     func() // closes all connections of mounts, tools and chunkservers

	snapSweeper *snapSweeper
	mirrorGate  *mirrorGate

	// Parts that see the loop through a host.
	quota    *quota.Manager
	classes  *classes.Manager
	barriers *barrier.Set
	snaps    *snapkeeper.Keeper
	mirrors  *snapkeeper.Mirrors
	clones   *clone.Manager
	trash    *trashkeeper.Keeper
	events   *events.Recorder
	chunks   *chunks.Manager // replaced whenever this master begins or ceases to lead

	credentials *credentials.Manager
	confine     *confine.Manager
	throttle    *throttle.Manager

	relay   *relay.Relay      // has the status of the last leader
	history *history.Recorder // nil where the loop is driven by hand
	load    activity.Meter

	published published
	exit      exit
}

// published is what other goroutines know of the loop.
type published struct {
	ready     atomic.Bool
	started   atomic.Bool   // it has applied the changelog that there was at its start
	loading   atomic.Bool   // it reads the image of another voter
	applied   atomic.Uint64 // the loop's index
	tlsOnly   atomic.Bool   // state.TLSRequired
	self      atomic.Pointer[wire.VoterBeat]
	cluster   atomic.Pointer[string]     // what this master is called by those who connect
	elections atomic.Pointer[Elections]  // nil: the changelog decides alone
	memory    atomic.Uint64              // bytes that the process has
	pressed   atomic.Bool                // that is nearly all it can get
	metadata  atomic.Pointer[checks.Use] // of the memory limit
	checks    checks.Set
	digests   digest.History
}

// publish shows other goroutines the state at an index.
func (p *published) publish(index uint64, st *state.State) {
	p.applied.Store(index)
	p.tlsOnly.Store(state.TLSRequired(st))
}

// exit is how the loop ends.
type exit struct {
	stopped    chan struct{}  // closed when it has
	err        error          // why, if not by Close; other goroutines read it after stopped
	background sync.WaitGroup // goroutines that work beside the loop
	killed     bool           // stop without leaving anything behind; set by tests before stop
}

// catchUp is the start of a master: it has read its image, and applies the changelog behind that.
type catchUp struct {
	since  time.Time
	target uint64 // entry up to which a standby has to apply it; 0: not known
}

// run is the loop.
func (l *loop) run(stop <-chan struct{}) {
	defer close(l.exit.stopped)
	tick := time.NewTicker(tickTime)
	defer tick.Stop()
	l.now = time.Now()
	l.ticked = l.now
	l.load.Start(l.now)
	for l.exit.err == nil {
		l.load.Sleep(time.Now())
		select {
		case <-stop:
			l.shutdown()
			return
		case <-l.in.wake:
			l.wakeUp()
			l.serve()
		case list, open := <-l.log.Committed():
			l.wakeUp()
			if !open {
				l.die(l.log.Err())
				break
			}
			l.committed(list)
		case lead := <-l.log.Leading():
			l.wakeUp()
			l.leadership(lead)
		case <-tick.C:
			l.wakeUp()
			l.tick()
		case <-l.idle.due():
			l.wakeUp()
			l.stepIdle()
		}
		l.finish()
	}
	l.shutdown()
}

// wakeUp begins a turn.
func (l *loop) wakeUp() {
	l.now = l.time()
	l.hurry, l.features = false, nil
	l.load.Wake(l.now)
	if l.guarded {
		l.followClock()
	}
}

// serve runs what others have posted.
func (l *loop) serve() {
	list := l.in.take()
	l.hurry = len(list) > 1
	for i, f := range list {
		f(l)
		list[i] = nil
		l.runSoon()
	}
}

// later runs f in this turn, after what is being done now.
func (l *loop) later(f func()) { l.soon = append(l.soon, f) }

func (l *loop) runSoon() {
	for i := 0; i < len(l.soon); i++ {
		f := l.soon[i]
		l.soon[i] = nil
		f()
	}
	l.soon = l.soon[:0]
}

// finish ends a turn: what has gathered leaves.
func (l *loop) finish() {
	l.runSoon()
	if l.batches.due() {
		l.propose()
	}
	if l.helm.LetGo() {
		l.sendGlimpses() // first: a mount that cannot be asked gets a revocation
		l.sendRevocations()
	}
	l.unsent.start(l.met, &l.exit.background)
}

// tick does what depends on time alone.
func (l *loop) tick() {
	if pause := l.overdue(); pause > 4*tickTime {
		l.wasDeaf(pause)
	}
	l.waits.Expire(l.nanos())
	l.tickMemory()
	if l.helm.Ready() {
		l.beginDigest()
		l.logVoters()
		l.tickClock()
		l.credentials.Tick()
		l.throttle.Tick()
		l.checkSessions()
		l.presumeMissing()
		l.catchUpWithMounts()
		l.narrowSummaries()
		l.quota.Tick()
		if !l.chunks.Rollback.Behind() {
			l.classes.Tick()
		}
		l.runSoon()
		l.chunks.Tick()
		l.trash.Tick()
		l.trash.CountPinned()
		l.snaps.Tick()
		l.events.Tick()
	}
	l.chooseKeys()
	l.imageTick()
	l.followed()
	if l.load.Elapsed(l.now) >= time.Second {
		l.measure()
	}
}

// leadership notes who leads.
func (l *loop) leadership(change journal.Leadership) {
	if l.helm.Leadership(change) {
		l.depose()
	}
	l.epoch = l.helm.Epoch()
	l.lead()
}

// lead begins to serve when this master leads and has applied all entries of
// former leaders. The changelog says which mounts and chunkservers there are;
// what they hold they will say themselves.
func (l *loop) lead() {
	if !l.helm.MayServe() {
		return
	}
	l.met.takeovers.Inc()
	l.slog.Info("leading", "epoch", l.epoch, "index", l.index, "inodes", l.st.Totals().Inodes)
	for _, info := range l.st.Sessions() {
		s := l.newSession(info)
		s.state = sessionReturning
		l.locks.Expect(s.id)
	}
	l.grace = grace{since: l.now, missing: l.sortedSessions(), lastEntry: l.st.Time()}
	l.grace.exact = l.log.Survived() <= l.st.Leapt()
	l.caughtUp()
	l.guardClock()
	l.events = events.New(host{l}, l.st)
	l.throttle.Update(state.CredentialsOf(l.st))
	if l.log.Survived() > l.st.Leapt() {
		l.chunks.Rollback.Recover()
	}
	begun := time.Now()
	l.chunks = l.chunks.Lead(func() { l.met.started("chunks", time.Since(begun)) })
	l.inheritExpired()
	l.open()
}

// open makes ready, after the changes that come before all others.
func (l *loop) open() {
	switch survived, lost := l.log.Survived(), l.chunks.Rollback.LostReservations(); {
	case l.st.Cluster() == "":
		if trash := l.cfg.TrashTime; trash > 0 && l.st.Totals().Inodes == 1 {
			l.log1(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: uint32(trash / time.Second)}, nil)
		}
		l.openAfter(&state.SetCluster{ID: newClusterID()})
	case survived > l.st.Leapt():
		l.slog.Warn("this changelog began anew; numbers that were given in what is lost are not given again", "epoch", survived)
		l.openAfter(&state.Leap{Epoch: survived})
	case len(lost) > 0: // before chunkservers report them, or they would be deleted
		l.openAfter(&state.DropParts{Parts: lost})
	default:
		l.becomeReady()
	}
}

func (l *loop) openAfter(op state.Op) {
	l.log1(op, func(_ state.Result, err error) {
		if err == nil {
			l.open()
		}
	})
}

func (l *loop) becomeReady() {
	l.helm.Serve()
	l.chunks.Rollback.Tick()
	l.published.ready.Store(true)
	l.waits.Wake(wait.For(wait.Ready))
	l.clones.Resume()
	l.waits.Wake(wait.For(wait.Leader))
	l.tookOver()
	l.events.Record(leadEvent(&l.cfg, l.epoch, l.met.failover))
	l.events.Tick()
	l.describeSelf()
}

// depose stops serving: another master leads. Everything volatile is dropped.
func (l *loop) depose() {
	l.slog.Warn("this master leads no longer", "epoch", l.epoch)
	if l.published.ready.Load() {
		l.remember()
	}
	l.published.ready.Store(false)
	l.hangUp()
	l.batches.reset()
	l.soon, l.guarded = nil, false
	for _, s := range l.sessions {
		s.conn = nil // what it has answered and is not yet served is about rights that are void
	}
	l.chunks = l.chunks.StepDown()
	l.clear()
	l.describeSelf()
}

// clear makes all volatile tables empty.
func (l *loop) clear() {
	l.sessions, l.ordered, l.unreserved = map[uint64]*session{}, nil, 0
	l.caps, l.glimpses = grants.New(grantHost{host{l}}), glimpse.New()
	l.caps.SetBudget(l.cfg.Capabilities)
	l.waits = wait.New(l.later)
	l.conflicts = conflict.New(l.waits, func(session uint64, dir inode.Ino) bool { return l.caps.Held(dir, session)&inode.W != 0 })
	l.grace, l.snapSweeper, l.mirrorGate = grace{}, newSnapSweeper(l), &mirrorGate{l: l}
	l.locks = locks.New()
	l.turns = turns.New(l.locks, l.wakeLocks)
	l.caps.Disabled, l.turns.Disabled = l.cfg.Disabled, l.cfg.Disabled
	l.confine.Reset(l.caps, l.locks)
	l.resetParts()
	l.tickMemory()
}

// die ends the loop because of an error that nothing can be done about.
func (l *loop) die(err error) {
	if l.exit.err == nil {
		l.exit.err = err
		l.slog.Error("the master stops", "err", err)
	}
}

// stopWait bounds how long a clean stop waits for the log.
const stopWait = 5 * time.Second

// shutdown ends the loop: what is on its way to the log is applied and answered,
// then an image is written.
func (l *loop) shutdown() {
	l.published.ready.Store(false)
	close(l.images.hurry)
	l.in.close()
	defer l.trash.Close()
	if l.exit.killed || l.exit.err != nil {
		return
	}
	if l.batches.open != nil {
		l.propose()
	}
	limit := time.NewTimer(stopWait)
	defer limit.Stop()
	for l.batches.inFlight > 0 && l.exit.err == nil {
		select {
		case list, open := <-l.log.Committed():
			if !open {
				return
			}
			l.wakeUp()
			l.committed(list)
			l.unsent.start(l.met, &l.exit.background)
		case <-limit.C:
			l.slog.Warn("the changelog does not end", "in flight", l.batches.inFlight)
			return
		}
	}
	l.exit.background.Wait() // an image that is being written now
	l.finalImage()
}

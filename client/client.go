package client

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/internal/net/routes"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
)

// Client is one session with a cluster. All its methods, and those of the Files
// and Dirs it opens, may be called from any goroutine.
type Client struct {
	cfg     Config
	log     *slog.Logger
	met     *counters
	start   time.Time
	ctx     context.Context // over when the client is closed or locked out
	cancel  context.CancelCauseFunc
	closing atomic.Bool
	// readOnly is Config.ReadOnly, until ReadWrite.
	readOnly atomic.Bool
	rule     atomic.Pointer[auth.Rule]
	notify   atomic.Pointer[notifierBox]

	identity  *identity // nil: it has the cluster key
	keys      *auth.Keyring
	policy    policy
	throttle  throttle
	ses       *session.Session
	proto     nameproto.Mount
	table     *table
	shedding  sync.Mutex // held while R and D go back unasked; taken after pager.mu, and before all other locks
	pager     cachePager
	activity  *Activity
	servers   *servers.Set
	routes    *routes.Table
	reporter  *health.Reporter
	ownLink   atomic.Bool // health.Monitor.OwnLink, when last asked
	watchdog  *health.Watchdog
	reader    *reader.Reader
	budget    *budget
	newFiles  newFiles
	readBacks readBacks
	writeback writeback.Config
	batches   chan struct{} // Commits in work
	surveys   int64         // questions at a time about the holes of one file
	locks     atomic.Uint64 // last token of a waiting lock
	async     *asyncOps
	small     smallFiles
	losses    mountLosses
	prefetch  prefetcher
	space     space
	accounts  *accounts
	unwritten atomic.Int64 // files that were made since the last write
	spares    int64        // sparesMost, but in tests

	releaseNow chan chan<- struct{} // the releaser makes a round at once, and then closes what it has received

	lostW atomic.Uint64 // counts the files on which the master has not confirmed W

	asyncWindow atomic.Int64 // operations that may be open under a limit; 0: there is none
	shareNot    atomic.Int64 // until then the cluster is not asked to share chunks
	atimes      atimes
	atimeTrust  time.Duration // the constant, but in tests

	state         *saved.State                // nil: there is no Config.State
	marks         atomic.Pointer[saved.Marks] // nil: there are none
	inherited     map[uint64]*File
	succession    atomic.Pointer[succession] // nil: none is under way
	kernelInDoubt atomic.Bool                // it has yet to forget what a crashed process has told it
	suspending    atomic.Bool

	closeErr   atomic.Pointer[error] // the first failure of a write during Close
	lostFiles  atomic.Int64
	lossReport lossReport
	endsSoon   atomic.Bool // see StopDeferring

	runMu sync.Mutex
	wg    sync.WaitGroup // all goroutines
	over  bool           // no more of them; guarded by runMu

	taskMu sync.Mutex
	tasks  map[*node]int64 // with something to do in the background, and from when on

	connected atomic.Uint64 // see dircache.Host

	// pagesLost: the kernel has asked for the bytes of the last file whose pages it was allowed to keep.
	pagesLost atomic.Bool
}

// Connect opens a session and returns when a master has granted it. Masters
// that cannot be reached are tried until ctx is over; a wrong key, protocol
// version or path fails at once.
func Connect(ctx context.Context, cfg Config) (*Client, error) {
	if cfg.State == nil {
		return connect(ctx, cfg, nil)
	}
	state, err := saved.Open(cfg.State)
	if err != nil {
		return nil, err
	}
	c, err := connect(ctx, cfg, state)
	if err != nil {
		_ = state.Close()
	}
	return c, err
}

func connect(ctx context.Context, cfg Config, state *saved.State) (*Client, error) {
	cfg = cfg.withDefaults()
	if err := cfg.disabled.AddEnv(); err != nil {
		return nil, err
	}
	id, err := openIdentity(ctx, &cfg, state)
	if err != nil {
		return nil, err
	}
	if len(cfg.Masters) == 0 {
		return nil, status.Errorf(status.Invalid, "no master is configured")
	}
	keys, err := openKeys(&cfg, id)
	if err != nil {
		return nil, err
	}
	most := limits.For(cfg.Machine, cfg.limits())
	c := &Client{
		cfg: cfg, log: cfg.Log, met: newCounters(cfg.Metrics), start: time.Now(),
		budget: newBudget(most.WriteBuffer), batches: make(chan struct{}, most.Commits), surveys: most.Surveys, tasks: make(map[*node]int64),
		atimes: atimes{m: make(map[inode.Ino]int64)}, atimeTrust: atimeTrust, spares: sparesMost,
	}
	c.keys, c.state, c.releaseNow = keys, state, make(chan chan<- struct{})
	if c.identity = id; id != nil {
		id.c = c
	}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.proto.Host = host{c}
	c.proto.Mount = fileproto.Mount{Host: host{c}, Life: c.ctx, Log: c.log, Patience: c.patience(), Disabled: cfg.disabled}
	c.readOnly.Store(cfg.ReadOnly)
	c.policy.init(c)
	c.budget.over, c.newFiles.changed = c.ctx.Done(), make(chan struct{}, 1)
	c.writeback = writeback.Config{
		Runs: c.budget, Patience: c.patience(), MaxDirty: int64(cfg.MaxDirty), Flying: int(most.Flying), FlyingBytes: most.FlyingBytes,
		Shares: c.budget, Retention: c.budget,
	}
	c.activity = newActivity()
	c.table, c.accounts = newTable(c, most.Inodes), newAccounts(c)
	c.routes = c.newRoutes()
	c.servers = servers.New(c.linkConfig(wire.RoleChunkd), servers.Conns{Reads: int(most.ReadConns), Writes: int(most.WriteConns)})
	c.servers.Patient = cfg.Background || patientDials
	c.writeback.Routes = c.servers.Health()
	c.reporter = &health.Reporter{Monitor: c.servers.Health()}
	c.watchdog = health.NewWatchdog(c.reporter, c.servers.Abort)
	c.reader = reader.New(c.ctx, reader.Config{
		Servers: c.servers, Log: c.log, Metrics: cfg.Metrics, Timeout: cfg.Timeout, Go: c.spawn, Watchdog: c.watchdog,
		Mismatch: func(f reader.File, index uint32) { f.(readFile).reportMismatch(index) },
		Refused:  func(token []byte, err error) { c.identity.refused(token, err) },
		Void:     func(f reader.File, index uint32, token []byte) { f.(readFile).renew(index, token) },
		Session:  func() uint64 { return c.ses.ID() },
		NoShort:  cfg.NoShort || id != nil, // chunkservers lend their files to key holders only
		NoAhead:  cfg.disabled.Has(optim.ReadAhead),
	})
	c.reader.Limit(readerLimits(&most))
	c.prefetch = prefetcher{c: c, now: c.now, spawn: c.spawn, policy: prefetch.New()}
	c.prefetch.limit(&most, false)
	c.throttle.machine = most
	if cfg.Notify != nil {
		c.SetNotifier(cfg.Notify)
	}
	c.ses = session.New(c.sessionConfig(), sessionOwner{c})
	c.reporter.Call = c.ses.Try
	inherited := state.Inherited()
	if inherited {
		err = c.succeed(ctx)
	} else if err = c.openEarly(ctx); err == nil {
		err = c.ses.Open(ctx)
	}
	if err != nil {
		c.stop()
		c.async.close(!state.Inherited())
		return nil, err
	}
	c.openMarks(!inherited)
	c.gauges(cfg.Metrics)
	c.startWorkers()
	return c, nil
}

// startWorkers starts the goroutines that run until the client is closed.
func (c *Client) startWorkers() {
	c.spawn(c.background)
	c.spawn(c.reportLostNames)
	c.spawn(func() { watchKeys(c.ctx, c) })
	c.watchServers()
	c.spawn(c.releaser)
	c.spawn(c.tellAtimes)
	c.spawn(c.tellSizes)
	c.spawn(c.async.send)
	c.spawn(c.async.syncDeferred)
	c.spawn(c.async.giveBackIdle)
	c.spawn(c.giveBackCached)
}

func (cfg Config) withDefaults() Config {
	if cfg.Path == "" {
		cfg.Path = "/"
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Metrics == nil {
		cfg.Metrics = metrics.NewSet()
	}
	if cfg.MaxDirty <= 0 {
		cfg.MaxDirty = time.Second
	}
	return cfg
}

func (c *Client) linkConfig(want wire.Role) link.Config {
	cfg := link.Config{
		Keys: c.keys, Role: wire.RoleMount, Want: want, Client: "varve " + c.cfg.Version, Log: c.log,
		Metrics: c.cfg.Metrics, TLSOnly: func() bool { return c.ses.TLSOnly() }, // there is no session yet
	}
	if c.cfg.EncryptData {
		cfg.Encrypt = link.EncryptAll
	}
	cfg.Router, cfg.ZeroCopy = c.routes, c.cfg.ZeroCopy
	if c.identity != nil {
		f := c.identity.accepted.Load()
		cfg.Credential, cfg.Pin = &f.Key, f.Pin
	}
	return cfg
}

// ChunkserverLink says how to make connections to chunkservers beside those of the client.
func ChunkserverLink(c *Client) link.Config {
	cfg := c.linkConfig(wire.RoleChunkd)
	if rule := c.Rule(); rule != nil && rule.EncryptData {
		cfg.Encrypt = link.EncryptAll
	}
	return cfg
}

// Root is the inode of Config.Path.
func (c *Client) Root() inode.Ino { return c.ses.Root() }

// Rule is what the credential allows, as the master has last said; nil: the client has the cluster key. The caller must
// not change it.
func (c *Client) Rule() *auth.Rule { return c.rule.Load() }

// patientDials is for tests, in which a loaded machine must not look like a chunkserver that is away.
var patientDials bool

// ReadOnly says whether every change is refused, because of Config.ReadOnly or of the credential's rule.
func (c *Client) ReadOnly() bool {
	rule, _ := c.policy.rule()
	return c.readOnly.Load() || rule != nil && rule.ReadOnly
}

// ReadWrite ends Config.ReadOnly: from now on changes are made. The master learns of it with the session's next
// connection, which is made at once; a master of an earlier version goes on refusing.
func (c *Client) ReadWrite() {
	if c.state != nil {
		c.state.Session.Writable.Store(true)
	}
	if c.readOnly.Swap(false) {
		c.ses.Reopen()
	}
}

// Close writes and commits what is unwritten, ends the session and waits for
// every goroutine. Its error is the first that lost data, or that ctx was over
// before all was written. Files that are still open are of no use afterwards. Under a limit of its credential it
// outlasts the deadline of ctx for as long as the servers take what is left.
func (c *Client) Close(ctx context.Context) error {
	if c.closing.Swap(true) {
		return nil
	}
	ctx, done := c.OutlastLimits(ctx)
	defer done()
	err := c.quiesce(ctx)
	if c.nameLosses(); c.LostFiles() > 0 {
		c.keepMarks()
	}
	if c.LockedOut() != nil {
		return c.identity.close()
	}
	times, stop := context.WithTimeout(ctx, deliverPatience)
	c.sendLossReport(times)
	c.sendAtimes(times)
	stop()
	c.releaseAll()
	e := c.ses.End(ctx)
	if err == nil && e != nil {
		c.log.Warn("the session was not closed at the master: nothing is lost, but other mounts may wait for it to expire",
			"err", e)
	}
	c.stop()
	c.async.close(e == nil)
	return err
}

// stop ends all goroutines and waits for them.
func (c *Client) stop() {
	c.runMu.Lock()
	c.over = true
	c.runMu.Unlock()
	c.cancel(nil)
	c.ses.Close()
	halt(c, nil)
	c.wg.Wait()
	if marks := c.marks.Swap(nil); marks != nil {
		marks.Close()
	}
}

// halt ends all work and wakes all who wait. why is their error; nil: that the client is closed.
func halt(c *Client, why error) {
	c.cancel(why)
	c.servers.Close()
	for _, n := range c.table.all() {
		n.mu.Lock()
		n.cond.Broadcast()
		n.mu.Unlock()
		n.unpin()
	}
}

// spawn runs f in a goroutine that Close waits for; false: the client is closed.
func (c *Client) spawn(f func()) bool {
	c.runMu.Lock()
	defer c.runMu.Unlock()
	if c.over {
		return false
	}
	c.wg.Go(f)
	return true
}

// now is monotonic time in nanoseconds.
func (c *Client) now() int64 { return int64(time.Since(c.start)) }

// wallTime is what files are stamped with.
func (c *Client) wallTime() int64 { return c.ses.WallTime() }

// Now is the time by the clock of the cluster's master, to a second.
func (c *Client) Now() time.Time { return time.Unix(0, c.wallTime()) }

// sleep returns false when ctx or the client was over first.
func (c *Client) sleep(ctx context.Context, d time.Duration) bool {
	return caller.Sleep(ctx, c.ctx, d)
}

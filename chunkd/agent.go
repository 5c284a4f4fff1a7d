package chunkd

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/net/backoff"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	retryFirst   = 50 * time.Millisecond
	retryLongest = 2 * time.Second
	callTimeout  = 10 * time.Second // of a call to a master
	connectTime  = 5 * time.Second
	defaultBeat  = time.Second
	timeEvery    = 10 * time.Second // the master is asked what time it is: somebody may set its clock
)

// agent represents this server at one master, for as long as the server runs.
type agent struct {
	s    *Server
	addr string
	link link.Config
	wake chan struct{}             // urgent news has come
	time clock.Remote              // the master's
	conn atomic.Pointer[link.Conn] // the last one

	handshakes backoff.Handshakes // owned by run

	passing sync.Mutex // held by pass, over its calls; taken before mu

	mu     sync.Mutex
	listen bool // news is collected: a registration is under way or done
	live   bool // the master has the whole report
	news   news
}

// news is what the master does not know yet.
type news struct {
	changes  replica.Changes
	lost     []chunk.ID // copies that went with their disk
	replaced []chunk.ID // copies that were removed for a better one on another disk
	moved    []chunk.ID // copies that go, or have gone, to another disk
	arrived  []*disk    // disks whose copies are to be listed
	damaged  []chunk.ID
}

// tell adds news if the master listens; a later registration reports all anyway.
func (a *agent) tell(add func(*news), urgent bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.listen {
		return
	}
	add(&a.news)
	if urgent {
		select {
		case a.wake <- struct{}{}:
		default:
		}
	}
}

func (a *agent) take() news {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := a.news
	a.news = news{}
	return n
}

// takeMoved takes only the copies that have moved out of the news.
func (a *agent) takeMoved() (ids []chunk.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ids, a.news.moved = a.news.moved, nil
	return ids
}

func (a *agent) set(listen, live bool) {
	a.mu.Lock()
	a.listen, a.live, a.news = listen, live, news{}
	a.mu.Unlock()
}

func (a *agent) registered() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.live
}

// run keeps the server registered until it stops.
func (a *agent) run() {
	defer a.s.wg.Done()
	wait := retryFirst
	said := ""
	for a.s.ctx.Err() == nil {
		begin := time.Now()
		err := a.session(a.s.ctx)
		a.set(false, false)
		if a.s.ctx.Err() != nil {
			return
		}
		if time.Since(begin) > retryLongest {
			wait, said = retryFirst, ""
		}
		if err.Error() != said {
			said = err.Error()
			a.s.log.Warn("not connected to a master, trying again", "master", a.addr, "err", err)
		}
		select {
		case <-a.s.ctx.Done():
		case <-time.After(wait/2 + rand.N(wait)):
		}
		wait = min(2*wait, retryLongest)
	}
}

// session is one connection: register, report, then beat until it ends.
func (a *agent) session(ctx context.Context) error {
	orderCtx, cancel := context.WithCancel(ctx)
	book := &orderBook{ctx: orderCtx}
	cfg := a.link
	cfg.SmallPackets = a.s.health.SmallPackets(health.Master(a.addr))
	serve := link.HandlerFunc(func(c *link.Conn, r *link.Request) { a.s.serveOrder(a, book, c, r) })
	c, err := a.handshakes.Dial(ctx, a.addr, connectTime, cfg, serve)
	if err != nil {
		cancel()
		return err
	}
	a.conn.Store(c)
	defer func() {
		if c.Err() != nil {
			a.s.health.Doubt(health.Master(a.addr))
		}
		c.Close()
		cancel()
		book.close()
	}()
	beat, err := a.register(ctx, c)
	if err != nil {
		return err
	}
	tells, err := a.askTime(ctx, c)
	if err != nil {
		return err
	}
	asked, swept := time.Now(), time.Now()
	a.listAll()
	if err := a.pass(ctx, c); err != nil {
		return err
	}
	t := time.NewTicker(beat)
	defer t.Stop()
	rates, load := a.s.rates(), a.s.load()
	faults := &health.Reporter{Monitor: a.s.health, Call: func(ctx context.Context, req, reply wire.Message) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return c.Call(ctx, req, nil, reply)
	}}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.Done():
			return c.Err()
		case <-a.wake:
			err = a.pass(ctx, c)
		case <-t.C:
			if err = a.pass(ctx, c); err == nil {
				err = a.beat(ctx, c, a.s.site.Load().addTo(rates.beat()))
			}
			if err == nil {
				err = load.tell(ctx, a, c)
			}
			if err == nil {
				err = faults.Report(ctx)
			}
			if err == nil && tells && time.Since(asked) > timeEvery {
				asked = time.Now()
				_, err = a.askTime(ctx, c)
			}
			if err == nil && time.Since(swept) > noteRest/3*beat {
				swept = time.Now()
				err = a.sweepNotes(ctx, c, noteRest*beat)
			}
		}
		if err != nil {
			return err
		}
	}
}

func (a *agent) call(ctx context.Context, c *link.Conn, m wire.Message) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.Call(ctx, m, nil, nil)
}

func (a *agent) register(ctx context.Context, c *link.Conn) (beat time.Duration, err error) {
	s := a.s
	s.mu.Lock()
	cluster := s.shelf.cluster
	s.mu.Unlock()
	at := s.site.Load()
	m := wire.Register{
		Server: s.shelf.server, Addr: s.primaryAddr(c), HTTP: s.cfg.HTTP, Pid: uint32(os.Getpid()), Version: s.cfg.Version,
		Labels: at.labels, Cluster: cluster, Epoch: s.fence.Epoch(), Disks: s.diskStates(), Host: s.cfg.Host,
		Name: s.cfg.Name, Rack: at.rack, EncryptData: s.cfg.Encrypt != link.EncryptNone, Mark: s.mark.get(),
		Addrs: s.addresses(), Logs: s.cfg.SSD != "",
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var reply wire.RegisterReply
	if err := c.Call(ctx, &m, nil, &reply); err != nil {
		return 0, err
	}
	if err := s.join(reply.Cluster); err != nil {
		return 0, err
	}
	c.ExchangeFeatures()
	if err := replica.AdmitRegistration(s.fence, reply.Epoch); err != nil {
		return 0, err
	}
	if reply.Epoch != 0 && reply.Epoch == s.fence.Epoch() {
		s.leader.Store(c)
	}
	if s.cfg.Beat > 0 {
		return s.cfg.Beat, nil
	}
	if reply.BeatMillis == 0 {
		return defaultBeat, nil
	}
	return time.Duration(reply.BeatMillis) * time.Millisecond, nil
}

// askTime learns what time it is at the master; ok false: it is of a version that does not tell.
func (a *agent) askTime(ctx context.Context, c *link.Conn) (ok bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var there wire.Clock
	err = c.Call(ctx, &wire.Clock{Time: time.Now().UnixNano()}, nil, &there)
	if status.CodeOf(err) == status.Unsupported {
		return false, nil
	}
	if err == nil {
		a.time.Heard(time.Unix(0, there.Time), clock.Boot())
	}
	return err == nil, err
}

// masterTime is what time it is where tokens are signed, whatever the clock of this host
// says. The masters' own clocks may differ, and any of them may have signed: the one that is
// most behind counts. This host's stands for that of a master which has not told.
func (s *Server) masterTime() (earliest time.Time) {
	here := time.Now()
	for i, a := range s.agents {
		now, ok := a.time.Now()
		if !ok {
			now = here
		}
		if i == 0 || now.Before(earliest) {
			earliest = now
		}
	}
	if len(s.agents) == 0 {
		return here
	}
	return earliest
}

// join takes on the cluster's identity at the first registration and refuses
// another one later.
func (s *Server) join(cluster string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.shelf.cluster {
	case cluster:
		return nil
	case "":
		s.log.Info("disks join a cluster", "cluster", cluster)
		return s.shelf.setCluster(cluster)
	}
	return status.Errorf(status.Invalid, "the master is of cluster %s, the disks belong to %s", cluster, s.shelf.cluster)
}

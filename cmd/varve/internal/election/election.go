// Package election runs a voter's part in leader elections, for a master or a metalogger: it derives the quorum from
// the settings and connects the election runner to the changelog, gossip and the supervisor. One goroutine (watch)
// keeps them informed of each other.
package election

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/elect/runner"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/guard"
	"github.com/varvefs/varve/internal/net/resolve"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/journal"
)

// Config is what a voter's part in elections is made of.
type Config struct {
	Settings *conf.File
	Quorum   Quorum
	Keys     *auth.Keyring
	Dir      string      // the role's, for the node's identity
	Bind     string      // of gossip
	Meta     gossip.Meta // Voter and Raft are filled in
	Journal  *journal.Log
	Line     *guard.Line  // nil without a supervisor
	Ready    func() error // nil: it never serves
	Stalled  func(voter uint64) bool
	Log      *slog.Logger
	Metrics  *metrics.Set
}

// Voter is a voter's gossip and the machine that decides for it. A nil one is
// that of a single master without virtual addresses.
type Voter struct {
	cfg    Config
	Runner *runner.Runner
	node   *gossip.Node // nil without gossip
	stop   chan struct{}
	ended  chan struct{}

	mu   sync.Mutex
	told []uint64 // the masters, as Runner knows them
}

// leavePatience bounds the hand-over before a stop.
const leavePatience = 3 * time.Second

// voterLog keeps a metalogger's own way of handing over.
type voterLog struct{ *journal.Log }

func (voterLog) Handover(uint64, string) {}

// Start joins the elections. It returns nil for a single master without virtual addresses.
func Start(cfg Config) (*Voter, error) {
	if len(cfg.Quorum.Voters) <= 1 && len(cfg.Settings.Master.VIP) == 0 {
		return nil, nil
	}
	e := &Voter{cfg: cfg, stop: make(chan struct{}), ended: make(chan struct{})}
	rc := runner.Config{
		Self: cfg.Quorum.ID, Masters: e.masters(nil), Timeout: cfg.Journal.ElectionTimeout(), Log: cfg.Journal,
		Addresses: cfg.Line, Virtual: len(cfg.Settings.Master.VIP) > 0, Logger: cfg.Log, Metrics: cfg.Metrics,
		Stalled: cfg.Stalled,
	}
	if cfg.Ready != nil {
		rc.Ready = func() bool { return cfg.Ready() == nil }
	} else {
		rc.Log = voterLog{cfg.Journal}
	}
	e.Runner = runner.Start(rc)
	if err := e.startGossip(); err != nil {
		e.Runner.Close()
		return nil, err
	}
	go e.watch()
	return e, nil
}

// startGossip joins the others, if there are any.
func (e *Voter) startGossip() error {
	if len(e.cfg.Quorum.Voters) <= 1 || e.cfg.Bind == "" {
		return nil
	}
	id, err := gossip.Identity(e.cfg.Dir, e.cfg.Meta.Role)
	if err != nil {
		return err
	}
	e.cfg.Meta.Voter, e.cfg.Meta.Raft = e.cfg.Quorum.ID, gossip.PortOf(e.cfg.Quorum.Voters[e.cfg.Quorum.ID])
	e.node, err = gossip.Start(gossip.Config{
		ID: id, Cluster: e.cfg.Settings.Cluster.Name, Keys: e.cfg.Keys, Bind: e.cfg.Bind, Addr: ownHost(e.cfg.Quorum),
		Seeds: Seeds(e.cfg.Settings, e.cfg.Quorum),
		Voter: true, Meta: e.cfg.Meta, Obituary: e.Runner.Died, Log: e.cfg.Log, Metrics: e.cfg.Metrics,
	})
	return err
}

// ownHost is the address by which other voters reach this one, "" if it is a
// name that cannot be resolved now.
func ownHost(q Quorum) string {
	host, _, err := net.SplitHostPort(q.Voters[q.ID])
	if err != nil {
		return ""
	}
	if net.ParseIP(host) != nil {
		return host
	}
	ips, err := resolve.Host(context.Background(), host)
	if err != nil || len(ips) == 0 {
		return ""
	}
	return outward(ips)
}

// outward is the first address that other hosts can reach: Debian's /etc/hosts has a
// host's own name at 127.0.1.1, too.
func outward(ips []string) string {
	for _, ip := range ips {
		if a := net.ParseIP(ip); a != nil && !a.IsLoopback() {
			return ip
		}
	}
	return ips[0]
}

// gossipPort is the usual one.
const gossipPort = 9426

// Seeds are where the others gossip: as configured, else the voters' hosts.
func Seeds(f *conf.File, q Quorum) []string {
	if len(f.Cluster.Seeds) > 0 {
		return f.Cluster.Seeds
	}
	var seeds []string
	for _, addr := range q.Voters {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			seeds = append(seeds, net.JoinHostPort(host, strconv.Itoa(gossipPort)))
		}
	}
	slices.Sort(seeds)
	return seeds
}

// voters are those that the changelog counts as such, this one in any case. A
// changelog that has not begun has those of the settings.
func (e *Voter) voters() (ids []uint64) {
	members := e.cfg.Journal.Members().List
	for _, m := range members {
		if !m.Learner {
			ids = append(ids, m.ID)
		}
	}
	if len(members) == 0 {
		ids = slices.Collect(maps.Keys(e.cfg.Quorum.Voters))
	}
	if !slices.Contains(ids, e.cfg.Quorum.ID) {
		ids = append(ids, e.cfg.Quorum.ID)
	}
	slices.Sort(ids)
	return ids
}

// masters are the voters not known to be metaloggers.
func (e *Voter) masters(known []gossip.Member) (ids []uint64) {
	for _, id := range e.voters() {
		meta := e.cfg.Meta.Role == gossip.Metalogger && id == e.cfg.Quorum.ID
		for _, m := range known {
			meta = meta || id != e.cfg.Quorum.ID && m.Meta.Voter == id && m.Meta.Role == gossip.Metalogger
		}
		if !meta {
			ids = append(ids, id)
		}
	}
	return ids
}

// known are the voters that gossip has heard of.
func (e *Voter) known() []gossip.Member {
	if e.node == nil {
		return nil
	}
	return e.node.Voters()
}

// watch keeps the machine's list of masters and this node's description up to date.
func (e *Voter) watch() {
	defer close(e.ended)
	t := time.NewTicker(time.Second)
	defer t.Stop()
	var events <-chan gossip.Event
	if e.node != nil {
		events = e.node.Events()
	}
	var others []string
	for {
		e.tellMasters()
		if e.node != nil && !slices.Equal(e.node.OtherVoters(), others) {
			others = e.node.OtherVoters()
			if err := e.cfg.Line.Others(others); err != nil {
				e.cfg.Log.Error("cannot tell the supervisor where the other voters are", "err", err)
			}
		}
		select {
		case <-e.stop:
			return
		case ev := <-events:
			level := slog.LevelInfo
			if ev.Kind == gossip.Changed {
				level = slog.LevelDebug
			}
			e.cfg.Log.Log(context.Background(), level, "gossip: "+ev.Kind.String(), "node", ev.Member.ID, "role", ev.Member.Meta.Role, "host", ev.Member.Meta.Host, "addr", ev.Member.Addr, "voters", ev.Voters)
		case <-t.C:
			if e.node == nil {
				continue
			}
			s := e.cfg.Journal.Status()
			m := e.cfg.Meta
			m.Epoch, m.Leads, m.Index = s.Term, s.Leader == s.ID && e.cfg.Ready != nil && e.cfg.Ready() == nil, s.Applied
			e.node.SetMeta(m)
		}
	}
}

func (e *Voter) tellMasters() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now := e.masters(e.known()); !slices.Equal(now, e.told) {
		e.told = now
		e.Runner.SetMasters(now)
	}
}

// Handover is the runner's, but also to a master that has only just become a voter. It does not wait.
func (e *Voter) Handover(to uint64) {
	go func() {
		e.tellMasters()
		e.Runner.Handover(to)
	}()
}

// Holds tells whether this host has the virtual addresses.
func (e *Voter) Holds() bool { return e.Runner.Holds() }

// Leave hands leadership over before a stop.
func (e *Voter) Leave() {
	if e == nil || len(e.voters()) <= 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leavePatience)
	defer cancel()
	e.Runner.Leave(ctx)
}

// Close leaves the elections and gossip.
func (e *Voter) Close() {
	if e == nil {
		return
	}
	close(e.stop)
	<-e.ended
	e.Runner.Close()
	if e.node != nil {
		_ = e.node.Close()
	}
}

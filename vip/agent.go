package vip

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Config says which addresses to manage where. Addresses is required.
type Config struct {
	// Addresses with the length of their prefix; /32 and /128 are the usual ones.
	Addresses []netip.Prefix
	// Interface that gets them; empty: the one that has an address in the first
	// one's network.
	Interface string
	// Lifetime that the kernel enforces, in whole seconds; default and minimum 2 s.
	Lifetime time.Duration
	Log      *slog.Logger // nil: slog.Default()
	Metrics  *metrics.Set // nil: a set of its own
}

// Event is news that the agent's owner should hear.
type Event struct {
	// Foreign: another host answers for Addr although this one holds it.
	Foreign bool
	// Expired: the time of Hold ran out and the addresses were dropped.
	Expired bool
	Addr    netip.Addr
	MAC     net.HardwareAddr // of the other host
}

// Agent manages the addresses of one host.
type Agent struct {
	cfg     Config
	cmds    chan command
	claims  chan claim
	events  chan Event
	stop    chan struct{}
	done    chan struct{}
	endLink chan struct{}
	once    sync.Once

	foreign *metrics.Counter

	// Owned by run.
	dev     *device
	changes chan netlink.LinkUpdate // of all interfaces; nil: to be subscribed again
	links   map[int]linkState       // by number
	own     *Owner
	settled time.Duration            // until then the host before may have the addresses still
	doubted bool                     // somebody answered for one before
	alarmed map[claim2]time.Duration // when a foreign claim was last reported
}

// linkState is what matters of any of this host's interfaces.
type linkState struct {
	mac net.HardwareAddr
	up  bool
}

// claim2 is a claim that can be a map's key.
type claim2 struct{ addr, mac string }

type command struct {
	until time.Duration // 0: drop
	done  chan error
}

const (
	probeEvery  = time.Second
	alarmEvery  = 10 * time.Second // a foreign claim that stays is reported this often
	longestNap  = 100 * time.Millisecond
	leastLife   = 2 * time.Second
	renewFactor = 4 // renewals within a lifetime
	maxAlarmed  = 256
)

// Open finds the interface, removes the addresses if a former life left them
// there, and starts the agent, which holds nothing yet. It must be called in the
// network namespace that the agent is for.
func Open(cfg Config) (*Agent, error) {
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("no virtual address is configured")
	}
	for i, p := range cfg.Addresses {
		if !p.IsValid() || p.Addr().Is4In6() {
			return nil, fmt.Errorf("virtual address %v is not ADDRESS/BITS", p)
		}
		cfg.Addresses[i] = p
	}
	cfg.Lifetime = max(cfg.Lifetime.Round(time.Second), leastLife)
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Metrics == nil {
		cfg.Metrics = metrics.NewSet()
	}
	claims := make(chan claim, 16)
	dev, err := openDevice(cfg.Interface, cfg.Addresses, claims)
	if err != nil {
		return nil, fmt.Errorf("virtual address: %w", err)
	}
	found, err := dev.sweep(cfg.Addresses)
	if err != nil {
		dev.close()
		return nil, fmt.Errorf("virtual address: %w", err)
	}
	if len(found) > 0 {
		cfg.Log.Warn("removed virtual addresses left from a former life", "addresses", found)
	}
	a := &Agent{
		cfg: cfg, dev: dev, cmds: make(chan command), claims: claims, links: map[int]linkState{}, events: make(chan Event, 16),
		stop: make(chan struct{}), done: make(chan struct{}), endLink: make(chan struct{}),
		alarmed: map[claim2]time.Duration{},
		foreign: cfg.Metrics.GetOrCreateCounter("varve_vip_foreign_claims_total"),
		own:     NewOwner(cfg.Addresses, cfg.Lifetime, dev, cfg.Log, cfg.Metrics),
	}
	if err := a.subscribe(); err != nil {
		dev.close()
		return nil, fmt.Errorf("virtual address: %w", err)
	}
	go a.run()
	return a, nil
}

// subscribe asks for the state of all interfaces, and for all changes of it.
func (a *Agent) subscribe() error {
	changes := make(chan netlink.LinkUpdate, 16)
	if err := netlink.LinkSubscribeWithOptions(changes, a.endLink, netlink.LinkSubscribeOptions{ListExisting: true}); err != nil {
		return fmt.Errorf("subscribe to link changes: %w", err)
	}
	a.changes = changes
	return nil
}

// Interface is the name of the network interface that gets the addresses.
//
// Deprecated: the name may be out of date at once, since the agent follows the addresses' network to other interfaces.
func (a *Agent) Interface() string { return *a.dev.linkName.Load() }

// Events delivers news; the oldest are lost when nobody reads.
func (a *Agent) Events() <-chan Event { return a.events }

// Hold takes the addresses, or keeps them, until the given BootTime, at which
// they are dropped unless Hold was called again. It fails while they cannot be put on
// their interface; if they were there before, that is tried again without another call.
func (a *Agent) Hold(until time.Duration) error {
	if until <= 0 {
		panic("BUG: an address is held until a time of the boot clock")
	}
	return a.command(until)
}

// Drop takes the addresses away; they are gone when it returns without error.
func (a *Agent) Drop() error { return a.command(0) }

func (a *Agent) command(until time.Duration) error {
	c := command{until: until, done: make(chan error, 1)}
	select {
	case a.cmds <- c:
		return <-c.done
	case <-a.done:
		return net.ErrClosed
	}
}

// Close drops the addresses and ends the agent.
func (a *Agent) Close() error {
	err := a.Drop()
	a.once.Do(func() {
		close(a.stop)
		<-a.done
		close(a.endLink)
		if a.changes != nil {
			for range a.changes { // until its writer has ended
			}
		}
		a.dev.close()
	})
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// run is the owner of the agent's state. It never sleeps longer than
// longestNap: Go's timers stand still while the host is suspended, the boot clock does not.
func (a *Agent) run() {
	defer close(a.done)
	nap := time.NewTimer(longestNap)
	defer nap.Stop()
	for {
		select {
		case <-a.stop:
			return
		case c := <-a.cmds:
			if c.until == 0 {
				c.done <- a.own.Drop()
			} else {
				c.done <- a.hold(BootTime(), c.until)
			}
		case c := <-a.claims:
			a.claimed(BootTime(), c)
		case u, ok := <-a.changes:
			if ok {
				a.changed(BootTime(), &u)
			} else {
				a.changes = nil
			}
		case <-nap.C:
		}
		nap.Reset(a.work(BootTime()))
	}
}

// work does what is due and says how long to sleep.
func (a *Agent) work(now time.Duration) time.Duration {
	if a.changes == nil { // the kernel had more to tell than fitted
		if err := a.subscribe(); err != nil {
			a.cfg.Log.Debug("no news of network interfaces", "err", err)
		}
	}
	if a.doubted && now >= a.settled {
		a.doubted = false
		a.own.Shout(now) // neighbours may have believed the host before
	}
	next, over := a.own.Work(now)
	if a.dev.moved {
		a.dev.moved = false
		a.own.say.restart(now)
	}
	if over {
		a.tell(Event{Expired: true})
	}
	return max(next-BootTime(), time.Microsecond)
}

func (a *Agent) hold(now, until time.Duration) error {
	had := a.own.Held()
	if err := a.own.Hold(now, until); err != nil || had {
		return err
	}
	clear(a.alarmed)
	a.settled, a.doubted = now+a.cfg.Lifetime+probeEvery, false
	a.cfg.Log.Info("took the virtual addresses", "addresses", a.cfg.Addresses, "interface", a.dev.link.Attrs().Name)
	return nil
}

// changed takes news of one of the host's interfaces. When that of the addresses comes up, the
// neighbours behind it may have changed; when the addresses are missing, it may be made anew.
func (a *Agent) changed(now time.Duration, u *netlink.LinkUpdate) {
	at := u.Attrs()
	if u.Family == unix.AF_BRIDGE {
		return // about a port's place in its bridge
	}
	if u.Header.Type == unix.RTM_DELLINK {
		delete(a.links, at.Index)
		return
	}
	was, known := a.links[at.Index]
	is := linkState{at.HardwareAddr, at.RawFlags&unix.IFF_RUNNING != 0}
	a.links[at.Index] = is
	ours := at.Index == a.dev.link.Attrs().Index
	moved := ours && known && (is.up && !was.up || !bytes.Equal(is.mac, was.mac))
	if ours {
		a.dev.setLink(u.Link) // its name or hardware address may be another one
	}
	if !a.own.Held() {
		return
	}
	if moved {
		a.cfg.Log.Info("the network interface came up or changed, announcing the virtual addresses again", "interface", at.Name)
	}
	if moved || a.own.missing != nil {
		a.own.Shout(now)
	}
}

// claimed handles what a neighbour said about one of our addresses. This host may be its own
// neighbour: Linux answers for all of its addresses on every card. A host that died with them
// answers until its kernel has let them expire: that is no reason to call anybody. Whoever
// answers later than that, to a question asked later, is.
func (a *Agent) claimed(now time.Duration, c claim) {
	if !contains(a.cfg.Addresses, c.addr) || !a.own.Held() {
		return // if it is not held, somebody else should have it
	}
	for _, l := range a.links {
		if bytes.Equal(l.mac, c.mac) {
			return
		}
	}
	if now < a.settled {
		a.doubted = true
		return
	}
	key := claim2{c.addr.String(), c.mac.String()}
	if last, ok := a.alarmed[key]; ok && now < last+alarmEvery {
		return
	}
	if len(a.alarmed) >= maxAlarmed {
		clear(a.alarmed)
	}
	a.alarmed[key] = now
	a.foreign.Inc()
	a.cfg.Log.Error("another host answers for the virtual address; take it away there, or mounts may reach the wrong host",
		"addr", c.addr, "its hardware address", c.mac.String())
	a.own.say.restart(now)
	a.tell(Event{Foreign: true, Addr: c.addr, MAC: c.mac})
}

func (a *Agent) tell(e Event) {
	for {
		select {
		case a.events <- e:
			return
		default:
		}
		select {
		case <-a.events:
		default:
		}
	}
}

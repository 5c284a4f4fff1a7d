package data

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// site is a world in which disasters strike, one after the other. Its fiber plays the user, the operator and fate, so it
// knows at any time what each file must contain.
type site struct {
	*world
	tool    *operator
	mount   *mount
	ledger  ledger
	frozen  ledger   // the files of read-only snapshots
	classes []safety // that the run uses
	named   int      // files

	recoveries int // of masters, in all histories
}

// disaster is something that strikes a cluster at rest, with what the operator does about it.
type disaster struct {
	name   string
	strike func(*site)
	small  bool // it needs small disks, and a run of its own
	quorum bool // a run that begins with it has three masters
}

const kindsOfDisaster = 16

var disasters = [kindsOfDisaster]disaster{
	{name: "blackouts", strike: (*site).loseAllPower},
	{name: "masters set back", strike: (*site).setBackMasters},
	{name: "backups restored", strike: (*site).restoreBackup},
	{name: "chunkservers set back", strike: (*site).setBackServer},
	{name: "all copies damaged", strike: (*site).damageAllCopies},
	{name: "blocks lost", strike: (*site).loseBlock},
	{name: "old parts back", strike: (*site).returnOldPart},
	{name: "racks lost", strike: (*site).loseRack},
	{name: "hosts lost", strike: (*site).loseHosts},
	{name: "shared chunks lost", strike: (*site).loseSharedChunk},
	{name: "truncations", strike: (*site).truncateFiles},
	{name: "snapshots moved", strike: (*site).moveSnapshots},
	{name: "starts without some hosts", strike: (*site).startWithoutSome, quorum: true},
	{name: "full of overlays", strike: (*site).fillWithOverlays, small: true},
	{name: "full and truncated", strike: (*site).fillAndTruncate, small: true},
	{name: "coded for space", strike: (*site).codeForSpace, small: true},
}

// DisasterStats counts the disasters of a run.
type DisasterStats [kindsOfDisaster]int

func (s DisasterStats) String() (text string) {
	for i, n := range s {
		if n > 0 {
			text += fmt.Sprintf("%s: %d; ", disasters[i].name, n)
		}
	}
	return text
}

// RunWithDisasters is Run for a cluster that one or two disasters strike. Successive seeds begin with each in turn.
func RunWithDisasters(n uint64, trace io.Writer) (Stats, error) {
	return playSite(n, trace, func(s *site) func() {
		list := s.drawDisasters(int(n % uint64(len(disasters))))
		return func() { s.run(list) }
	})
}

// story makes the plan of a site, and returns what its fiber does when the cluster is set up.
type story func(*site) func()

func playSite(n uint64, trace io.Writer, draw story) (Stats, error) {
	w := &world{}
	r, err := seed.Play(n, trace, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		s, over := &site{world: w}, false
		w.kinAsked = s.noteSplit
		run := draw(s)
		w.startServers()
		s.tool = &operator{process: w.newHost("operator").newProcess(wire.RoleAdmin)}
		s.mount = w.newHost("mount").startMount(0)
		s.tool.Go(func() {
			s.setUp()
			run()
			over = true
		})
		for !over {
			w.After(100*seed.Ms, func() {}) // time passes also while no machine has power
			if w.Pass(100*seed.Ms, nil); w.Now > longestRun {
				w.Failf("the operator gets no answer")
			}
		}
	})
	return w.outcome(r), err
}

const (
	longestRun = 1000_000 * seed.Ms
	patience   = 40_000 * seed.Ms  // for a call of a program
	restLimit  = 150_000 * seed.Ms // for the cluster: orders are repeated after a minute, and some copies kept as long
	strayTime  = 70_000 * seed.Ms  // by then a master has deleted a copy that it takes for that of a freed chunk
	noticed    = 1000 * seed.Ms    // by then the master knows of a chunkserver that has gone or come
)

// drawDisasters makes the plan of a run that begins with one of the disasters, and returns all that it has.
func (s *site) drawDisasters(first int) []int {
	const never = math.MaxInt
	list := []int{first}
	if second := s.Rng.IntN(len(disasters)); s.One(3) && !disasters[first].small && !disasters[second].small {
		list = append(list, second)
	}
	s.plan = plan{
		masters: pick(s.world, []int{1, 1, 1, 1, 1, 3}), servers: pick(s.world, []int{4, 4, 5, 5, 6}), notes: !s.One(4),
		age: s.Between(50*seed.Ms, 300*seed.Ms), hiccup: pick(s.world, []int{300, never}),
		moment: never, crisis: never, wrong: never, ruinous: true,
	}
	s.plan.delay, s.plan.shortest = pick(s.world, []seed.Nanos{20 * seed.Ms, 300 * seed.Ms}), pageSize
	if disasters[first].quorum {
		s.plan.masters = 3
	}
	if disasters[first].small {
		s.plan.room, s.plan.servers, s.plan.delay = smallDisk, 3+s.Rng.IntN(2), 2000*seed.Ms
	}
	s.classes = slices.DeleteFunc(slices.Clone(safeties), func(c safety) bool { return c.code.Parts() > s.plan.servers })
	return list
}

func (s *site) setUp() {
	for i, h := range s.servers {
		s.install(h, fmt.Sprint("r", 1+i%3))
	}
	for _, c := range s.classes {
		s.tool.defineClass(wire.ClassCreate, c.name(), wire.ClassUpdate{Keep: new(c.String())})
	}
}

func (s *site) run(list []int) {
	for _, i := range list {
		if !disasters[i].small {
			s.populate()
		}
		s.Notef("DISASTER: %s", disasters[i].name)
		s.stats.Disasters[i]++
		disasters[i].strike(s)
		s.checkAftermath()
	}
}

// checkAftermath reads all files after a disaster, and again when the cluster has come to rest.
func (s *site) checkAftermath() {
	s.checkFiles()
	s.removeSpoilt()
	s.awaitRest()
	s.checkFiles()
}

// safety is what a class asks for.
type safety struct {
	copies int
	code   stripe.Geometry
	racks  bool // any rack may be lost
}

// safeties are the classes of the runs. Each survives the loss of a host.
var safeties = []safety{
	{copies: 2}, {copies: 3}, {copies: 2, racks: true},
	{code: stripe.Geometry{K: 2, M: 1}}, {code: stripe.Geometry{K: 2, M: 1}, racks: true},
	{code: stripe.Geometry{K: 2, M: 2}}, {code: stripe.Geometry{K: 2, M: 2}, racks: true},
	{code: stripe.Geometry{K: 3, M: 2}}, {code: stripe.Geometry{K: 4, M: 2}, racks: true},
}

// losses is how many hosts may be lost.
func (c safety) losses() int { return max(c.copies-1, int(c.code.M)) }

func (c safety) name() string { return fmt.Sprint("class", slices.Index(safeties, c)) }

func (c safety) String() string {
	text := fmt.Sprint(c.copies)
	if c.code.Coded() {
		text = c.code.String()
	}
	if c.racks {
		text += " apart=rack"
	}
	return text
}

// anyClass draws one of the run's classes that ok allows.
func (s *site) anyClass(ok func(safety) bool) safety {
	return pick(s.world, slices.DeleteFunc(slices.Clone(s.classes), func(c safety) bool { return !ok(c) }))
}

func anyForm(safety) bool   { return true }
func isCoded(c safety) bool { return c.code.Coded() }
func isPlain(c safety) bool { return !c.code.Coded() }

var errStuck = errors.New("the call does not return")

// try has a program on the mount do something, and waits for that at most so long.
func (s *site) try(limit seed.Nanos, do func(*mount) error) error { return s.tryOn(s.mount, limit, do) }

func (s *site) tryOn(m *mount, limit seed.Nanos, do func(*mount) error) error {
	err, over := errStuck, false
	var ended seed.Cond
	end := func() {
		over = true
		ended.Broadcast()
	}
	m.Go(func() {
		err = do(m)
		end()
	})
	for s.After(limit, end); !over; {
		ended.Wait(s.Run)
	}
	return err
}

// must ends the run if a call of a program has failed.
func (w *world) must(what string, err error) {
	if err != nil {
		w.Failf("%s: %v", what, err)
	}
}

// remount replaces the process of the mount, and with it all that it has cached and has open.
func (s *site) remount() {
	s.mount.kill()
	s.mount.host.power = true
	s.mounts = []*mount{s.mount} // for its session
	s.mount = s.mount.host.startMount(0)
	for _, r := range s.ledger {
		r.kept = nil
	}
}

// install puts a chunkserver into a rack.
func (s *site) install(h *serverHost, rack string) {
	for h.rack = rack; ; s.Sleep(50 * seed.Ms) {
		_, err := order[struct{}](s.tool, wire.AskSetRack, &wire.PlaceArgs{Server: h.id.String(), Value: rack})
		if s.tool.expect(err, status.NotKnown, status.Again) {
			return
		}
	}
}

// replace adds an empty chunkserver to the rack of another one.
func (s *site) replace(old *serverHost) {
	h := s.newServer(len(s.servers) + 1)
	s.servers = append(s.servers, h)
	h.start()
	s.install(h, old.rack)
}

// destroy takes chunkservers away with their disks.
func (s *site) destroy(list []*serverHost) {
	for _, h := range list {
		s.Notef("%s is destroyed", h)
		h.removed = true
		h.cutPower()
	}
}

// forget has the master forget chunkservers that were destroyed.
func (s *site) forget(list []*serverHost) {
	for _, h := range list {
		for ; ; s.Sleep(beat) {
			_, err := order[wire.ForgetReply](s.tool, wire.AskForget, &wire.ForgetArgs{Server: h.id.String(), Force: true})
			if s.tool.expect(err, status.Busy, status.Again, status.NotKnown) || status.CodeOf(err) == status.NotKnown {
				break
			}
		}
	}
}

// leader waits until a master serves, and returns its place.
func (s *site) leader() int {
	for ; ; s.Sleep(20 * seed.Ms) {
		if i := slices.IndexFunc(s.masters, func(h *masterHost) bool { return h.run != nil && h.run.m.Ready() }); i >= 0 {
			return i
		}
	}
}

// status is 'varve status'.
func (s *site) status() *wire.Status { return s.masters[s.leader()].run.m.Status() }

// pause lets the cluster go on with its work, but seldom finish it.
func (s *site) pause() {
	s.Sleep(s.Between(0, pick(s.world, []seed.Nanos{10 * seed.Ms, 500 * seed.Ms, 2000 * seed.Ms})))
}

// await waits until there is nothing to complain about. It looks less often as time goes by.
func (s *site) await(complaint func() string) {
	for began := s.Now; ; s.Sleep(beat + (s.Now-began)/4) {
		text := complaint()
		if text == "" {
			return
		}
		if s.Notef("not at rest: %s", text); s.Now-began > restLimit {
			s.Failf("after %v s of peace %s; status: %q", s.Now-began, text, s.status().Problems)
		}
	}
}

package master

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A master that does not lead has the tree, and knows little of chunkservers, copies and mounts.
// Asked for the cluster's status it asks the leader, in the way of a tool; when there is none, it
// tells what was last known, and how old that is.

const (
	leaderPatience = time.Second      // for the leader's answer
	remindEvery    = 10 * time.Second // without anybody's question, for the time when there is no leader
	remindShare    = 500              // of the time between two such questions, the answer to one takes at most this part
)

// report is what the last leader said of the cluster, or this master when it led.
type report struct {
	status *wire.Status         // nil: nothing since this master started
	at     time.Time            // when it came
	asked  time.Time            // when the leader was asked last
	wait   []func(*wire.Status) // who waits for the answer to that
	took   time.Duration        // what that of a large cluster costs
}

// reportTo gives the status of the whole cluster to then, in this turn or when the leader has answered.
func (l *loop) reportTo(then func(*wire.Status)) {
	r := &l.heard
	addr := l.leaderAddr()
	if l.helm.Ready() || addr == "" {
		then(l.status())
		return
	}
	r.wait = append(r.wait, then)
	if len(r.wait) > 1 {
		return // it is being asked
	}
	r.asked = l.now
	l.background.Go(func() {
		begun := time.Now()
		s, err := askLeader(addr, l.cfg)
		took := time.Since(begun)
		l.in.post(func(l *loop) {
			l.heard.took = took
			l.reported(s, err)
		})
	})
}

// leaderAddr is where another master that leads serves tools; "" if none is known.
func (l *loop) leaderAddr() string {
	if l.net == nil {
		return ""
	}
	leader := l.log.Status().Leader
	for _, b := range l.net.Beats() {
		if b.ID == leader && b.What == wire.VoterMaster {
			return b.Clients
		}
	}
	return ""
}

func askLeader(addr string, cfg Config) (*wire.Status, error) {
	args, err := json.Marshal(wire.StatusArgs{Own: true, Packed: true})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	text, err := toLeader(addr, cfg, leaderPatience, wire.AskStatus, args)
	if err != nil {
		return nil, err
	}
	if text, err = wire.UnpackJSON(text); err != nil {
		return nil, err
	}
	s := new(wire.Status)
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("the status that %s tells: %w", addr, err)
	}
	if len(s.Masters) == 0 || s.Masters[0].Role != "leader" { // the first is the one that was asked
		return nil, status.Errorf(status.NotLeader, "%s", addr)
	}
	return s, nil
}

// reported takes the leader's answer.
func (l *loop) reported(s *wire.Status, err error) {
	r := &l.heard
	if err == nil {
		r.status, r.at = s, l.now
	} else {
		l.slog.Debug("the leader does not tell the cluster's status", "err", err)
	}
	wait := r.wait
	r.wait = nil
	for _, then := range wait {
		if err != nil || l.helm.Ready() {
			then(l.status())
			continue
		}
		told := *s
		told.Source = r.source(l.now)
		then(&told)
	}
}

// remember keeps what this master knows as the leader that it no longer is.
func (l *loop) remember() {
	s := l.ownStatus()
	l.clusterStatus(s)
	l.heard.status, l.heard.at = s, l.now
}

// source says whose the figures are; its Time is 0 when there are none.
func (r *report) source(now time.Time) *wire.SourceStatus {
	if r.status == nil {
		return &wire.SourceStatus{}
	}
	return &wire.SourceStatus{Master: r.status.Masters[0].Name, Time: r.status.Time, Age: now.Sub(r.at).Seconds()}
}

// lastKnown completes the status of a master that does not lead and cannot ask the leader.
func (l *loop) lastKnown(s *wire.Status) {
	r := &l.heard
	s.Source = r.source(l.now)
	if r.status == nil {
		return
	}
	s.Servers, s.Mounts, s.Space, s.Chunks, s.Failover = r.status.Servers, r.status.Mounts, r.status.Space, r.status.Chunks, r.status.Failover
	s.Classes = r.status.Classes
}

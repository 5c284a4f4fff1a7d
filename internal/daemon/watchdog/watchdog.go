// Package watchdog finds out when a part of a daemon stands still: in a blocked call, a deadlock or an endless loop.
//
// It sends each part a probe several times a second, and counts the intervals for which one stays unanswered. It counts
// intervals and not time, so a process that is paused as a whole, or gets no processor, raises no alarm.
//
// Master, metalogger and chunkserver each start one. Its goroutine owns all state but the verdict.
package watchdog

import (
	"fmt"
	"log/slog"
	"regexp"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"time"
)

const (
	interval = 250 * time.Millisecond
	// StallAfter is how long a probe may stay unanswered. The longest turn of a master's loop that has been measured,
	// a failover with three million locks, takes less than half of it.
	StallAfter = 4 * time.Second
	// StuckAfter is how long a stall may last before Config.Stuck is called. A large master needs about as long to
	// start again.
	StuckAfter = 5 * time.Minute
	// stacksEvery is the least time between two stalls for which stacks are logged.
	stacksEvery = 10 * time.Minute
)

// Part is a part of a daemon that must keep running.
type Part struct {
	Name  string // as the subject of a sentence: "its loop"
	Probe func() // returns when the part has had a turn, or has ended
}

// Stall is the error for a part that stands still.
type Stall struct{ Part string }

func (s Stall) Error() string {
	return fmt.Sprintf("%s has not answered for over %v", s.Part, StallAfter)
}

// Config says what to watch. All functions but the probes may be nil, and must not block.
type Config struct {
	Parts []Part
	Log   *slog.Logger

	// Excused reports whether the daemon does work that is known to take long.
	Excused func() bool
	// Futile reports whether a restart would only repeat the present work or wait. The daemon is then not given up.
	Futile func() bool
	// Changed is called when a stall begins, and with nil when it ends.
	Changed func(stall error)
	// Lasts is called at each interval of a stall.
	Lasts func()
	// Stuck is called when a stall has lasted for StuckAfter. It should end the process.
	Stuck func(error)
}

// Watchdog watches the parts of one daemon.
type Watchdog struct {
	cfg     Config
	verdict atomic.Pointer[error] // nil: all parts answer

	probes []probe
	stacks time.Time // when the goroutines' stacks were last logged
}

type probe struct {
	answered chan struct{} // nil: no probe is under way
	waited   time.Duration // in whole intervals
}

// New makes a watchdog that has found nothing.
func New(cfg Config) *Watchdog { return &Watchdog{cfg: cfg, probes: make([]probe, len(cfg.Parts))} }

// Err names the part that stands still; nil if none does. Any goroutine may call it.
func (w *Watchdog) Err() error {
	if err := w.verdict.Load(); err != nil {
		return *err
	}
	return nil
}

// Run watches until stop is closed.
func (w *Watchdog) Run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(interval):
			w.step()
		}
	}
}

// step probes the parts, and acts on a stall. It is called once per interval.
func (w *Watchdog) step() {
	part, waited := w.longest()
	if waited < StallAfter {
		if w.verdict.Swap(nil) != nil {
			w.cfg.Log.Warn("the daemon answers again")
			w.changed(nil)
		}
		return
	}
	stall := error(Stall{part})
	if w.verdict.Swap(&stall) == nil {
		w.cfg.Log.Error("the daemon stands still", "err", stall)
		w.changed(stall)
		if w.stacks.IsZero() || time.Since(w.stacks) > stacksEvery {
			w.stacks = time.Now()
			go logStacks(w.cfg.Log)
		}
	}
	if w.cfg.Lasts != nil {
		w.cfg.Lasts()
	}
	if waited >= StuckAfter && w.cfg.Stuck != nil && (w.cfg.Futile == nil || !w.cfg.Futile()) {
		logStacks(w.cfg.Log)
		w.cfg.Stuck(fmt.Errorf("%s has not answered for %v; the process ends, so that it is started again. "+
			"If no disk of this host hangs, report the stacks in the log as a bug", part, waited))
	}
}

func (w *Watchdog) changed(stall error) {
	if w.cfg.Changed != nil {
		w.cfg.Changed(stall)
	}
}

// longest sends the next probes, and returns the part that has kept one waiting for the longest time.
func (w *Watchdog) longest() (part string, waited time.Duration) {
	excused := w.cfg.Excused != nil && w.cfg.Excused()
	for i := range w.probes {
		p := &w.probes[i]
		select {
		case <-p.answered:
			p.answered = nil
		default:
		}
		switch {
		case p.answered == nil:
			answered := make(chan struct{})
			*p = probe{answered: answered}
			go func() {
				defer close(answered)
				w.cfg.Parts[i].Probe()
			}()
		case excused:
			p.waited = 0
		default:
			p.waited += interval
		}
		if p.waited > waited {
			part, waited = w.cfg.Parts[i].Name, p.waited
		}
	}
	return part, waited
}

// frame matches a line of a goroutine profile: address, function with offset, and place.
var frame = regexp.MustCompile(`(?m)^#\s+0x\w+\s+(\S+?)\+0x\w+\s+.*?([^/\s]+)$`)

// logStacks logs a line for each distinct stack.
func logStacks(log *slog.Logger) {
	var b strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&b, 1) // into memory
	_, stacks, _ := strings.Cut(b.String(), "\n")
	for stack := range strings.SplitSeq(strings.TrimSpace(stacks), "\n\n") {
		count, _, _ := strings.Cut(stack, " ")
		var calls []string
		for _, f := range frame.FindAllStringSubmatch(stack, -1) {
			calls = append(calls, f[1][strings.LastIndex(f[1], "/")+1:]+" "+f[2])
		}
		log.Warn("stack", "goroutines", count, "calls", strings.Join(calls, " < "))
	}
}

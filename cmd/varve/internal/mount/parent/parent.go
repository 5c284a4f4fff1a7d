package parent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

const (
	// A mount is ended when so many workers in a row have died before they had served for settleTime.
	maxCrashes = 5
	settleTime = 3 * time.Second

	// For so long after a reload all crashes count, and it goes back to the earlier program instead.
	rollbackTime = 10 * time.Minute

	// patience is for an answer. Workers give up sooner by themselves.
	patience = 2 * time.Minute
)

var errDied = errors.New("the mount's process has died")

// over says that a worker has ended the mount.
type over struct{ err error }

func (over) Error() string { return "the mount has ended" }

// Config says what a parent does.
type Config struct {
	Settings string   // for each worker
	Env      []string // likewise
	Options  string   // for tools
	Log      *slog.Logger
	Mounted  func(monitor string)
	// Shutdown has the stages of the host's shutdown. Synced is called after Quiet, when all writes are durable.
	Shutdown <-chan Stage
	Synced   func()
	// Abort breaks a connection to the kernel, for which a dead worker may be waiting.
	Abort func(connection uint32) error
	// GaveUp sees the descriptors that were kept for the next worker, when there will be none.
	GaveUp func(kept []int)
}

type parent struct {
	Config
	program  *os.File // of the worker: its name may be another file's by now
	earlier  *os.File // the program before the last reload; nil: there is none
	reloaded time.Time
	worker   *child
	kept     []int
	signals  chan os.Signal
	stopping bool
	stage    Stage // the last of Config.Shutdown
	crashes  int
	serving  time.Time // since when, after the last crash
}

// Run has a worker mount, and returns at the end of the mount.
func Run(ctx context.Context, cfg Config) (err error) {
	runtime.LockOSThread() // see start
	defer runtime.UnlockOSThread()
	p := &parent{Config: cfg, signals: make(chan os.Signal, 4)}
	signal.Notify(p.signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(p.signals)
	if ctx.Err() != nil { // by an earlier signal
		return ctx.Err()
	}
	if p.program, err = os.Open("/proc/self/exe"); err == nil {
		p.worker, err = start(p.program, p.Env)
	}
	if err != nil {
		return err
	}
	mounted, err := p.order(p.worker, Mount)
	if p.kept = mounted.Files; err == nil {
		err = p.supervise(&mounted)
	}
	_ = p.worker.kill() // err says more
	closeAll(p.kept)
	if end, ok := errors.AsType[over](err); ok {
		return end.err
	}
	return err
}

func (p *parent) supervise(mounted *Message) error {
	requests, stopListening, err := listen(mounted.Connection, mounted.Files, p.Options)
	if err != nil {
		p.Log.Warn("the mount cannot be reloaded", "err", err)
	} else {
		defer stopListening()
	}
	p.Mounted(mounted.Monitor)
	for {
		var err error
		select {
		case sig := <-p.signals:
			p.forward(sig)
		case p.stage = <-p.Shutdown:
			p.tellShutdown()
		case m, alive := <-p.worker.messages:
			if !p.tookSynced(m) {
				err = outcome(p.worker, m, alive)
			}
		case r := <-requests:
			err, p.crashes = p.reload(r), 0 // no series of bad successors ends the mount
		}
		for err != nil {
			if errors.As(err, &over{}) {
				return err
			}
			if p.keepsCrashing(err) && !p.rollBack() {
				p.Log.Error("the mount keeps crashing, and is ended: programs get errors until it is mounted again", "err", err)
				if !unmounted(p.kept) { // else the number may be another mount's
					err = errors.Join(err, p.Abort(mounted.Connection))
				}
				p.GaveUp(p.kept)
				return fmt.Errorf("the mount keeps crashing: %w", err)
			}
			p.Log.Error("the mount is started again", "why", err)
			if err = p.restart(); err == nil {
				p.serving = time.Now()
			}
		}
	}
}

func (p *parent) forward(sig os.Signal) {
	if sig == syscall.SIGHUP {
		_ = send(p.worker.conn, Message{Verb: hangup}) // its death is noticed elsewhere
		return
	}
	p.stopping = true
	_ = send(p.worker.conn, Message{Verb: stop})
}

func (p *parent) tellShutdown() {
	if p.stage != "" {
		_ = send(p.worker.conn, Message{Verb: hangup, Shutdown: p.stage}) // its death is noticed elsewhere
	}
}

func (p *parent) tookSynced(m Message) bool {
	if m.Verb == synced {
		p.Synced()
	}
	return m.Verb == synced
}

// outcome is the error in what has come from a worker.
func outcome(c *child, m Message, alive bool) error {
	switch {
	case !alive:
		return c.kill()
	case m.Verb == ended:
		return over{m.err()}
	}
	return m.err()
}

func (p *parent) order(c *child, verb Verb) (Message, error) {
	m, late := Message{Verb: verb}, time.After(patience)
	if verb != Suspend {
		m.Settings, m.Files = p.Settings, p.kept
	}
	if verb == Mount { // which may wait for masters for ever
		late = nil
	}
	if err := send(c.conn, m); err != nil && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, net.ErrClosed) {
		return Message{}, errors.Join(err, c.kill())
	}
	for {
		select {
		case sig := <-p.signals:
			p.forward(sig)
		case m, alive := <-c.messages:
			if !p.tookSynced(m) {
				return m, outcome(c, m, alive)
			}
		case <-late:
			return Message{}, fmt.Errorf("no answer to %s in %v: %w", verb, patience, c.kill())
		}
	}
}

// keepsCrashing counts the end of a worker. One that has given up by itself has never served.
func (p *parent) keepsCrashing(why error) bool {
	if errors.Is(why, errDied) && !p.mayRollBack() && !p.serving.IsZero() && time.Since(p.serving) > settleTime {
		p.crashes = 0
	}
	p.crashes, p.serving = p.crashes+1, time.Time{}
	return p.crashes > maxCrashes
}

func (p *parent) mayRollBack() bool { return p.earlier != nil && time.Since(p.reloaded) < rollbackTime }

// rollBack undoes a recent reload.
func (p *parent) rollBack() bool {
	if !p.mayRollBack() {
		return false
	}
	p.Log.Error("the program of the last reload keeps failing, and the one before it takes over again")
	_ = p.program.Close()
	p.program, p.earlier, p.crashes = p.earlier, nil, 0
	return true
}

func (p *parent) restart() error {
	next, err := start(p.program, p.Env)
	if err != nil {
		time.Sleep(time.Second) // memory may be short
		return err
	}
	return p.replace(next)
}

// replace never lets two workers serve at once.
func (p *parent) replace(next *child) error {
	p.worker.halt() // it is dead or suspended
	if p.worker = next; p.stopping {
		p.forward(syscall.SIGTERM)
	}
	p.tellShutdown()
	_, err := p.order(next, Resume)
	return err
}

// reload answers a request. It returns an error only if no worker serves any more.
func (p *parent) reload(r request) (fatal error) {
	next, err := start(r.program, p.Env)
	if err == nil {
		if _, err = p.order(next, Check); err == nil {
			if _, err = p.order(p.worker, Suspend); errors.Is(err, errDied) || errors.As(err, &over{}) {
				fatal = err
			}
		}
		if err == nil {
			fatal = p.replace(next)
		} else {
			_ = next.kill() // err says more
		}
	}
	if err = cmp.Or(err, fatal); err == nil {
		p.program, p.earlier, r.program, p.reloaded = r.program, p.program, p.earlier, time.Now()
	} else {
		p.Log.Warn("the mount was not reloaded", "err", err)
	}
	_ = r.program.Close() // it may be nil
	r.done <- err
	return fatal
}

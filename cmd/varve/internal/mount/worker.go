package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/fuse"
)

const (
	checkPatience   = 10 * time.Second
	suspendPatience = time.Minute
	endedPatience   = 5 * time.Second
)

// The places of the descriptors that the parent keeps.
const (
	keptClient = iota
	keptKernel
	keptDevices // and all behind it
)

// worker is the process that serves a mount, under a parent.
type worker struct {
	*mounting
	parent *parent.Worker
	server *fuse.Server
	kernel *os.File // fuse.Config.State
}

// Work is all that a process does for which parent.IsWorker holds.
func Work(version string) error {
	daemon.OutliveTerminal()
	p, err := parent.NewWorker()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		<-p.Stops
		stop()
	}()
	order := <-p.Orders
	j, err := parseJob(order.Settings)
	if err != nil {
		p.Answer(parent.Message{}, fmt.Errorf("this version does not understand the settings of the mount: %w", err))
		return nil
	}
	daemon.SetOOMScore(j.OOMScore)
	log, flush, _ := j.openLog(ctx) // else it is the parent's
	w := &worker{mounting: newMounting(ctx, j, version, log), parent: p}
	if order.Verb != parent.Mount {
		daemon.Detach()
	}
	var patience time.Duration
	if order.Verb == parent.Check {
		p.Answer(parent.Message{}, w.check(ctx, order.Files))
		order, patience = <-p.Orders, checkPatience
	}
	if order.Verb == parent.Mount {
		err = w.serveNew(ctx)
	} else if err = w.takeOver(ctx, order.Files, patience); err == nil {
		err = w.finish()
	} else if !errors.Is(err, errUnknownLosses) {
		p.Answer(parent.Message{}, err) // the parent tries another worker
		return nil
	}
	flush()
	p.End(err)
	return nil
}

// serveNew mounts, and returns at the end of the mount.
func (w *worker) serveNew(ctx context.Context) error {
	answer, err := w.mount(ctx)
	if err != nil {
		return err
	}
	w.parent.Answer(answer, nil)
	if w.obey(ctx); w.client.Load() == nil {
		err = w.connectLater(ctx, w.server)
	}
	return errors.Join(err, w.finish())
}

var errUnknownLosses = errors.New("it was unmounted before its new process had reached a master; " +
	"after a crash, writes that were not synced may be lost")

// takeOver resumes and connects. It answers the parent then, or after patience: until the answer, a failure brings the
// earlier program back. It connects even if the mount has ended, to name what was lost and to close the session.
func (w *worker) takeOver(ctx context.Context, kept []int, patience time.Duration) error {
	if err := w.resume(ctx, kept); err != nil {
		return err
	}
	answer := sync.OnceFunc(func() { w.parent.Answer(parent.Message{}, nil) })
	defer time.AfterFunc(patience, answer).Stop()
	w.obey(ctx)
	connecting, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	var ended atomic.Bool
	go func() {
		w.server.Serve()
		ended.Store(true)
		time.AfterFunc(endedPatience, giveUp)
	}()
	w.useSpare(w.log)
	switch err := w.connectTo(connecting, w.server); {
	case err != nil && ended.Load():
		w.log.Error("the mount ends", "dir", w.Dir, "err", errUnknownLosses)
		logLosses(kept[keptClient], w.log.With("dir", w.Dir))
		return parent.Lost{Err: errUnknownLosses}
	case err != nil:
		return err
	case !ended.Load():
		w.log.Info("connected", "dir", w.Dir)
		w.server.Connect(w.client.Load())
	}
	answer()
	return nil
}

func (w *worker) fuseConfig() fuse.Config {
	return fuse.Config{
		Client: w.client.Load(), Mountpoint: w.Dir, Options: w.Options, Source: strings.Join(w.Cluster.Masters, ","),
		Notifier: w.notify, Log: w.log, Metrics: w.set, Memory: func() int64 { return w.may() / requestShare }, State: w.kernel,
	}
}

func (w *worker) mount(ctx context.Context) (answer parent.Message, err error) {
	for range keptDevices {
		fd, err := unix.MemfdCreate("varve-mount", unix.MFD_CLOEXEC)
		if err != nil {
			return answer, fmt.Errorf("memfd_create: %w", err)
		}
		answer.Files = append(answer.Files, fd)
	}
	w.adopt(answer.Files)
	answer.Monitor = w.serveMetrics(ctx)
	if err = w.connectFirst(ctx); err == nil {
		cfg := w.fuseConfig()
		if cfg.Client == nil {
			cfg.MapAll = w.lastMapAll()
		}
		w.server, err = fuse.Mount(cfg)
	}
	if err != nil {
		return answer, errors.Join(err, w.close())
	}
	w.log.Info("mounted", "dir", w.Dir, "masters", w.Cluster.Masters, "path", w.Path)
	daemon.Detach()
	answer.Files = append(answer.Files, w.server.Devices()...)
	answer.Connection, _, _ = fuse.ConnectionAt(w.Dir) // it may be gone already
	return answer, nil
}

func (w *worker) adopt(kept []int) {
	w.state, w.kernel = os.NewFile(uintptr(kept[keptClient]), "client state"), os.NewFile(uintptr(kept[keptKernel]), "kernel state")
}

func (w *worker) check(ctx context.Context, kept []int) error {
	w.adopt(kept)
	for _, fd := range kept[keptDevices:] {
		_ = syscall.Close(fd) // they come again
	}
	ctx, cancel := context.WithTimeout(ctx, checkPatience)
	defer cancel()
	if err := fuse.CanResume(w.fuseConfig()); err != nil {
		return err
	}
	cfg, err := w.clientConfig(ctx)
	if err != nil {
		return err
	}
	w.checked = cfg.Masters
	return w.explain(cfg.Masters, client.CanResume(ctx, cfg))
}

// resume answers the kernel before there is a client, so that programs can be killed while the masters are away.
func (w *worker) resume(ctx context.Context, kept []int) (err error) {
	w.adopt(kept)
	if w.server, err = fuse.Resume(w.fuseConfig(), kept[keptDevices:]); err != nil {
		return err
	}
	w.Options.Later, w.Options.Retry = true, -1
	w.log.Info("resumed", "dir", w.Dir, "version", w.version)
	go w.serveMetrics(ctx)
	return nil
}

// obey begins to carry out signals, and the order to suspend.
func (w *worker) obey(ctx context.Context) {
	go func() {
		<-ctx.Done()
		w.stop(w.server, w.parent.Stops)
	}()
	go func() {
		for stage := range w.parent.Shutdown {
			w.log.Info("the host shuts down: each close and each change of a name waits for the disks", "dir", w.Dir, "stage", stage)
			if w.stopDeferring(); stage == parent.Quiet && w.syncAll() {
				w.parent.Synced()
			}
		}
	}()
	go func() {
		for range w.parent.Orders {
			limited, cancel := context.WithTimeout(ctx, suspendPatience)
			w.parent.Answer(parent.Message{}, w.server.Suspend(limited))
			cancel()
		}
	}()
}

// syncAll returns when all that was written is durable, or is lost for another cause; false: the mount has ended.
func (w *worker) syncAll() bool {
	cl := w.client.Load()
	if cl == nil { // so it has accepted no write
		return true
	}
	err := cl.SyncAll(context.Background(), &client.SyncCursor{})
	cl.Deliver(context.Background()) // the master learns the sizes while there is a network
	return err == nil || errors.Is(err, client.ErrWritesLost) || cl.LockedOut() != nil
}

// finish returns when it is unmounted and all is written.
func (w *worker) finish() error {
	w.server.Serve()
	w.log.Info("unmounted", "dir", w.Dir)
	if cl := w.client.Load(); cl != nil {
		for _, ino := range w.server.Unwritten() {
			cl.NoteLoss(ino)
		}
	}
	return w.close()
}

package mount

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/discovery"
	"github.com/varvefs/varve/cmd/varve/internal/monitor"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/internal/auth"
)

// mounting is the process of one mount.
type mounting struct {
	f       *conf.File
	a       arguments
	opts    fuse.Options
	keys    *auth.Keyring // nil: the mount has a credential, or comes in under the exports
	dir     string        // absolute
	intents string        // file for the intent log; empty: none
	log     *slog.Logger
	set     *metrics.Set
	notify  *fuse.Notifier
	client  atomic.Pointer[client.Client] // nil until a master was reached
	may     func() int64                  // bytes of memory
}

// serveMount mounts, and returns when it is unmounted and all is written.
func serveMount(ctx context.Context, f *conf.File, a arguments, opts fuse.Options, keys *auth.Keyring) error {
	if a.logFile != "" { // Detach leaves the working directory
		a.logFile, _ = filepath.Abs(a.logFile)
	}
	if err := logTo(a.logFile); err != nil {
		return err
	}
	dir, err := filepath.Abs(a.dir)
	if err != nil {
		return err
	}
	log, flush := daemon.WithSystemLog(output.Logger(f.Cluster.Log), slog.String("mount", dir))
	defer flush()
	daemon.OnHangup(ctx, func() {
		if err := logTo(a.logFile); err != nil {
			log.Error("the log stays where it was", "err", err)
		}
		log.Info("reload: changed settings take effect at the next mount")
	})
	m := &mounting{
		f: f, a: a, opts: opts, keys: keys, dir: dir, log: log, set: metrics.NewSet(),
		notify: fuse.NewNotifier(),
	}
	m.intents = intentLog(f.Mount.State, dir, opts, m.log)
	m.may = daemon.KeepMemory(ctx, func(bytes int64) {
		if cl := m.client.Load(); cl != nil {
			cl.SetMemory(bytes)
		}
	})
	daemon.LowerOOMScore()
	go buffer.Settle(ctx)
	mon, err := monitor.Start(string(f.Mount.HTTP), m.set, m.ready)
	if err != nil {
		return err
	}
	defer mon.Close()
	if opts.Meta {
		return m.serveMeta(ctx)
	}
	if err := m.connectFirst(ctx); err != nil {
		return err
	}
	server, err := fuse.Mount(fuse.Config{
		Client: m.client.Load(), Mountpoint: dir, Options: opts, Source: strings.Join(f.Cluster.Masters, ","), Notifier: m.notify, Log: m.log, Metrics: m.set,
		Memory: func() int64 { return m.may() / requestShare },
	})
	if err != nil {
		return errors.Join(err, m.close())
	}
	m.log.Info("mounted", "dir", dir, "masters", f.Cluster.Masters, "path", a.path)
	daemon.Detach()
	daemon.NotifyParent(mon.Addr, nil)
	if err := daemon.NotifySystemd(); err != nil {
		m.log.Warn("a service that waits for this mount does not start", "err", err)
	}
	go func() {
		<-ctx.Done()
		unmount(server, m.log)
	}()
	if m.client.Load() == nil {
		err = m.connectLater(ctx, server)
	}
	server.Serve()
	m.log.Info("unmounted", "dir", dir)
	return errors.Join(err, m.close())
}

// ready is what the monitor reports.
func (m *mounting) ready() error {
	if m.client.Load() == nil {
		return errors.New("no master has been reached yet")
	}
	return nil
}

// connectPatience is how long a mount tries to reach the masters before it asks the seeds again, and gives up
// if no option says otherwise.
const connectPatience = 30 * time.Second

// rulePatience is how long a mount with the option bg waits for its rule.
const rulePatience = 2 * time.Second

// connectFirst opens the session before the mount is made, unless that may come later. A mount without the cluster key
// tries all the same: whether the kernel is to check permissions depends on its rule, and cannot be changed afterwards.
func (m *mounting) connectFirst(ctx context.Context) error {
	if !m.opts.Later {
		return m.connect(ctx)
	}
	if m.keys != nil {
		return nil
	}
	briefly, cancel := context.WithTimeout(ctx, rulePatience)
	defer cancel()
	if err := m.connect(briefly); briefly.Err() == nil {
		return err
	}
	return ctx.Err()
}

// connect opens the session.
func (m *mounting) connect(ctx context.Context) error {
	patience := m.opts.Retry
	switch {
	case patience < 0 && m.opts.Later:
		patience = 1 << 62
	case patience < 0:
		patience = connectPatience
	}
	host, _ := os.Hostname()
	key, keyFile := settings.ClientKey(m.keys)
	for begin := time.Now(); ; {
		masters := m.f.Cluster.Masters
		if m.keys != nil {
			port := func(m gossip.Meta) uint16 { return m.Clients }
			masters = discovery.Masters(ctx, m.f, m.keys, masters, port, m.log)
		}
		try, cancel := context.WithTimeout(ctx, max(min(patience-time.Since(begin), connectPatience), time.Second))
		cl, err := client.Connect(try, client.Config{
			Masters: masters, Key: key, KeyFile: keyFile, Path: m.a.path, Host: host, Mount: m.dir,
			Version: m.a.version, ReadOnly: m.opts.ReadOnly, NoShort: m.opts.NoShort,
			Atime: m.opts.Atime, NoDirAtime: m.opts.NoDirAtime,
			Notify: m.notify, Log: m.log, Metrics: m.set,
			Machine:     client.Machine{Cores: runtime.GOMAXPROCS(0), Memory: m.may(), Files: daemon.FileLimit()},
			WriteBuffer: int64(m.f.Mount.WriteBuffer), ReadAhead: int64(m.f.Mount.ReadAhead), CacheBytes: int64(m.f.Mount.Cache),
			MaxDirty: time.Duration(m.f.Mount.MaxDirty), Timeout: time.Duration(m.f.Mount.Timeout),
			Intents: m.intents, EncryptData: m.f.Mount.EncryptData == "all", Credential: m.f.Mount.Credential,
			PasswordMD5: m.a.passwordMD5, Meta: m.opts.Meta,
		})
		silent := try.Err() != nil
		cancel()
		if err == nil {
			m.f.Cluster.Masters = masters
			m.client.Store(cl)
			cl.SetMemory(m.may())
			return nil
		}
		if !silent || ctx.Err() != nil || time.Since(begin) >= patience {
			return fmt.Errorf("connect to %s%s: %w", strings.Join(masters, ", "), m.without(), settings.Unreachable(err))
		}
	}
}

// without says in an error what the mount lacks, if it has not chosen the exports itself.
func (m *mounting) without() string {
	if !m.a.keyless || m.a.passwordMD5 != "" {
		return ""
	}
	return " without the cluster key " + m.f.Cluster.KeyFile
}

// connectLater gives a mount its client when a master was reached. If none will have it, the mount ends, and
// the system's log says why: the parent process has ended.
func (m *mounting) connectLater(ctx context.Context, server *fuse.Server) error {
	ctx, unmounted := context.WithCancel(ctx)
	go func() {
		server.Serve()
		unmounted()
	}()
	err := m.connect(ctx)
	switch {
	case err == nil:
		m.log.Info("connected", "dir", m.dir)
		server.Connect(m.client.Load())
		return nil
	case ctx.Err() != nil:
		return nil
	}
	m.log.Error("the mount ends", "dir", m.dir, "err", err)
	return errors.Join(err, server.Abort())
}

// close writes what is left and ends the session.
func (m *mounting) close() error {
	cl := m.client.Load()
	if cl == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closePatience)
	defer cancel()
	err := cl.Close(ctx)
	if err != nil {
		m.log.Error("the mount ends without having written all that it had accepted", "err", err)
	}
	return err
}

// requestShare is the part of the memory, as its divisor, that the kernel's requests in work have.
const requestShare = 8

const (
	// busyPatience is how long a mount that should end waits for the programs that use it.
	busyPatience = 10 * time.Second
	// closePatience is how long it then tries to write what programs have left.
	closePatience = 30 * time.Second
)

// LongestStop bounds the time from a signal to the end of a mount's process.
const LongestStop = 2*busyPatience + closePatience

// mounted is a file system that this process serves.
type mounted interface {
	Dir() string
	Unmount() error
	Abort() error
}

// unmount ends a mount on a signal. Programs that still use it after a while, or
// at a second signal, get an error: they may be waiting for masters that are away.
func unmount(server mounted, log *slog.Logger) {
	again := make(chan os.Signal, 1)
	signal.Notify(again, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(again)
	done := make(chan error, 1)
	go func() {
		err := server.Unmount()
		for begin := time.Now(); errors.Is(err, syscall.EBUSY) && time.Since(begin) < busyPatience; {
			err = server.Unmount() // which waits a little itself
		}
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-again:
		err = errors.New("asked twice to end")
	case <-time.After(2 * busyPatience): // umount(2) itself waits: for data of mapped files
		err = errors.New("the kernel does not unmount")
	}
	if err == nil {
		return
	}
	log.Warn("ending the mount under the programs that use it", "dir", server.Dir(), "err", err)
	if err := server.Abort(); err != nil {
		log.Error("unmount", "dir", server.Dir(), "err", err)
	}
}

// intentLog names the intent log of a mount point, each has its own; empty: there
// is to be none.
func intentLog(state, dir string, opts fuse.Options, log *slog.Logger) string {
	if state == "" || opts.Sync || opts.DirSync || opts.ReadOnly {
		return ""
	}
	state, err := filepath.Abs(state)
	if err == nil {
		err = os.MkdirAll(state, 0o700)
	}
	if err != nil {
		log.Warn("changes of names will wait for the master; set mount.state to a directory of your own", "err", err)
		return ""
	}
	return filepath.Join(state, url.PathEscape(dir)+".intents")
}

// logTo makes a file the place for messages. Called again, it follows a rotation of the file.
func logTo(name string) error {
	if name == "" {
		return nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("open the log: %w", err)
	}
	if os.Stderr.Name() != name {
		os.Stderr = f
		return nil
	}
	defer f.Close()
	return syscall.Dup3(int(f.Fd()), int(os.Stderr.Fd()), syscall.O_CLOEXEC)
}

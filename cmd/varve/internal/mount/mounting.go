package mount

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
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
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/internal/daemon/bounded"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/memory"
)

// mounting is the client of one mount.
type mounting struct {
	*job
	version string
	state   *os.File // client.Config.State
	checked []string // masters that have just answered
	log     *slog.Logger
	set     *metrics.Set
	notify  *fuse.Notifier
	client  atomic.Pointer[client.Client] // nil until a master was reached
	may     func() int64                  // bytes of memory

	endsSoon   atomic.Bool   // see stopDeferring
	askedTwice chan struct{} // closed at the second signal to end
}

func newMounting(ctx context.Context, j *job, version string, log *slog.Logger) *mounting {
	m := &mounting{job: j, version: version, log: log, set: metrics.NewSet(), notify: fuse.NewNotifier()}
	m.askedTwice = make(chan struct{})
	memory.Frugal(ctx)
	m.may = daemon.KeepMemory(ctx, func(bytes int64) {
		if cl := m.client.Load(); cl != nil {
			cl.SetMemory(bytes)
		}
	})
	go buffer.Settle(ctx)
	return m
}

// ready is what the monitor reports.
func (m *mounting) ready() error {
	if m.client.Load() == nil {
		return errors.New("no master has been reached yet")
	}
	return nil
}

// serveMetrics returns the address of the monitor. If that cannot be had yet, it returns "" and goes on trying: the last
// worker or another mount may have the port.
func (m *mounting) serveMetrics(ctx context.Context) string {
	start := func() (*monitor.Server, error) { return monitor.Start(string(m.Mount.HTTP), m.set, m.ready) }
	if mon, err := start(); err == nil {
		return mon.Addr
	}
	go func() {
		warn := true
		for pause := 50 * time.Millisecond; ctx.Err() == nil; pause = min(2*pause, time.Minute) {
			time.Sleep(pause)
			if _, err := start(); err == nil {
				return
			} else if warn && pause > time.Second {
				warn = false
				m.log.Warn("the mount has no metrics; give each mount of a host its own port by the option http=HOST:PORT",
					"dir", m.Dir, "err", err)
			}
		}
	}()
	return ""
}

// connectPatience is how long a mount tries to reach the masters before it asks the seeds again, and gives up
// if no option says otherwise.
const connectPatience = 30 * time.Second

// rulePatience is how long a mount with the option bg waits for its rule.
const rulePatience = 2 * time.Second

// connectFirst opens the session before the mount is made, unless that may come later. A mount without the cluster key
// tries all the same: whether the kernel is to check permissions depends on its rule, and cannot be changed afterwards.
func (m *mounting) connectFirst(ctx context.Context) error {
	if !m.Options.Later {
		return m.connect(ctx)
	}
	if m.Key != nil || m.KeyFile != "" {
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
	patience := m.Options.Retry
	switch {
	case patience < 0 && m.Options.Later:
		patience = 1 << 62
	case patience < 0:
		patience = connectPatience
	}
	for begin := time.Now(); ; {
		cfg, err := m.clientConfig(ctx)
		if err != nil {
			return err
		}
		try, cancel := context.WithTimeout(ctx, max(min(patience-time.Since(begin), connectPatience), time.Second))
		cl, err := client.Connect(try, cfg)
		silent := try.Err() != nil
		cancel()
		if err == nil {
			m.Cluster.Masters = cfg.Masters
			m.client.Store(cl)
			cl.SetMemory(m.may())
			if m.endsSoon.Load() {
				cl.StopDeferring()
			}
			go m.noteMapAll(cl)
			return nil
		}
		if !silent || ctx.Err() != nil || time.Since(begin) >= patience {
			return m.explain(cfg.Masters, err)
		}
	}
}

// masters asks the seeds for them, if the mount has the cluster key.
func (m *mounting) masters(ctx context.Context) (list []string, err error) {
	var keys *auth.Keyring
	switch list, m.checked = m.checked, nil; {
	case list != nil:
		return list, nil
	case m.Key != nil:
		keys = auth.NewKeyring(m.Key)
	case m.KeyFile == "":
		return m.Cluster.Masters, nil
	default:
		if keys, err = keyfile.Open(m.KeyFile); err != nil {
			return nil, err
		}
	}
	port := func(m gossip.Meta) uint16 { return m.Clients }
	return discovery.Masters(ctx, &conf.File{Cluster: m.Cluster}, keys, m.Cluster.Masters, port, m.log), nil
}

func (m *mounting) clientConfig(ctx context.Context) (client.Config, error) {
	host, _ := os.Hostname()
	masters, err := m.masters(ctx)
	state := mountedState(m.Mount.State, datadir.MountPoints("").Unmounted, m.log)
	return client.Config{
		Masters: masters, Key: m.Key, KeyFile: m.KeyFile, Path: m.Path, Host: host, Mount: m.Dir,
		Version: m.version, Mode: fuse.Mode(), ReadOnly: m.Options.ReadOnly, NoShort: m.Options.NoShort,
		Atime: m.Options.Atime, NoDirAtime: m.Options.NoDirAtime,
		Notify: m.notify, Log: m.log, Metrics: m.set,
		Machine:     client.Machine{Cores: runtime.GOMAXPROCS(0), Memory: m.may(), Files: daemon.FileLimit()},
		WriteBuffer: int64(m.Mount.WriteBuffer), ReadAhead: int64(m.Mount.ReadAhead), CacheBytes: int64(m.Mount.Cache),
		MaxDirty: time.Duration(m.Mount.MaxDirty), Timeout: time.Duration(m.Mount.Timeout),
		Intents: intentLog(state, m.Dir, m.Options), State: m.state, StateDir: state,
		EncryptData: m.Mount.EncryptData == "all", Credential: m.Mount.Credential, CredentialText: m.credentialText,
		PasswordMD5: m.PasswordMD5, Meta: m.Options.Meta, ZeroCopy: m.Mount.ZeroCopy,
	}, err
}

// explain says what a mount lacks that cannot connect, if it has not chosen the exports itself.
func (m *mounting) explain(masters []string, err error) error {
	var without string
	if err == nil {
		return nil
	} else if m.Keyless && m.PasswordMD5 == "" {
		without = " without the cluster key " + m.Cluster.KeyFile
	}
	return fmt.Errorf("connect to %s%s: %w", strings.Join(masters, ", "), without, settings.Unreachable(err))
}

// connectTo is connect for a mount that is made already.
func (m *mounting) connectTo(ctx context.Context, server *fuse.Server) error {
	if err := m.connect(ctx); err != nil {
		return err
	}
	err := server.Accepts(m.client.Load())
	if err != nil {
		m.noteMapAll(m.client.Load()) // before the next mount reads it
	}
	return err
}

// connectLater gives a mount its client when a master was reached. If none will have it, the mount ends, and
// the system's log says why: the parent process has ended.
func (m *mounting) connectLater(ctx context.Context, server *fuse.Server) error {
	ctx, unmounted := context.WithCancel(ctx)
	go func() {
		server.Serve()
		unmounted()
	}()
	err := m.connectTo(ctx, server)
	switch {
	case err == nil:
		m.log.Info("connected", "dir", m.Dir)
		server.Connect(m.client.Load())
		return nil
	case ctx.Err() != nil:
		return nil
	}
	m.log.Error("the mount ends", "dir", m.Dir, "err", err)
	return errors.Join(err, server.Abort())
}

// requestShare is the part of the memory, as its divisor, that the kernel's requests in work have.
const requestShare = 8

// mountedState is dir, or empty if its file system is not mounted yet. That would later hide the intent log from a
// successor.
func mountedState(dir string, unmounted func(string) string, log *slog.Logger) string {
	at, _ := bounded.Call(func() (string, error) { return unmounted(dir), nil }) // a disk that hangs is mounted
	if dir != "" && at != "" {
		log.Warn("mount.state is not mounted: changes of names will wait for the master, and what an earlier mount has "+
			"left there stays for the next", "mount point", at)
		return ""
	}
	return dir
}

// intentLog names the intent log of a mount point, each has its own; empty: there
// is to be none.
func intentLog(state, dir string, opts fuse.Options) string {
	if state == "" || opts.Sync || opts.DirSync || opts.ReadOnly {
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
	if os.Stderr.Name() != name && !parent.IsWorker() {
		os.Stderr = f
		return nil
	}
	defer f.Close()
	return syscall.Dup3(int(f.Fd()), int(os.Stderr.Fd()), syscall.O_CLOEXEC)
}

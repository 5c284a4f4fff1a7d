package fuse

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/VictoriaMetrics/metrics"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// Config says what to mount where. Mountpoint must be set.
type Config struct {
	Client     *client.Client // its Root becomes the mount's root; not closed by this package; nil: see Server.Connect
	Mountpoint string
	Options    Options // see DefaultOptions
	Source     string  // address shown by df; may be empty
	Notifier   *Notifier
	Log        *slog.Logger
	Metrics    *metrics.Set

	// MapAll is, for a mount without a Client, the user to whom its rule is expected to map all users; nil: to none.
	MapAll *auth.User

	// Memory says how many bytes the requests in work should have at most; nil: any number.
	// The kernel's read-ahead follows what it says at first. It is asked often.
	Memory func() int64

	// State is a memfd in which the mount keeps what the kernel believes, for Resume in another process. It must be empty
	// for Mount, and stays mapped until the process ends. nil: the mount ends with its process.
	State *os.File
}

// Server is one mount. It serves from Mount until it is unmounted, by Unmount,
// Abort or umount(8).
type Server struct {
	dir     string
	log     *slog.Logger
	fs      *fileSystem
	conn    *transport.Conn
	channel *notify.Channel
	cancel  context.CancelFunc
	ended   chan struct{} // closed when everything is over

	notifier  *Notifier
	connected chan struct{} // closed when Connect returns
	resumable bool
	resumed   *resumed // nil: this process has mounted

	unwritten []inode.Ino // set before ended is closed
}

// Mount mounts and begins to serve. Errors about the mount point name a remedy.
// The Notifier must be the one that was given to the client; nil makes one and
// gives it to the client.
func Mount(cfg Config) (*Server, error) {
	dir, err := checkMountPoint(cfg.Mountpoint, cfg.Options.NonEmpty)
	if err != nil {
		return nil, err
	}
	o := cfg.complete()
	store, err := state.Open(cfg.State)
	if err != nil {
		return nil, err
	}
	store.SetMountpoint(dir)
	if c := cfg.Client; c != nil && c.Rule() != nil {
		cfg.MapAll = c.Rule().MapAll
	}
	if all, m := cfg.MapAll, store.Mount; all != nil {
		m.MapsAll, m.MapUid, m.MapGid = true, all.Uid, all.Gid
	}
	fd, err := transport.Mount(dir, o, !store.Mount.MapsAll)
	if err != nil {
		return nil, err
	}
	s, err := newServer(cfg, store, dir, fd)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd), detach(dir))
	}
	if s.conn, err = transport.NewConn(fd, s.connConfig(cfg, protocol(o, !store.Mount.MapsAll, cfg.Log))); err != nil {
		s.finish()
		return nil, errors.Join(fmt.Errorf("mount %s: %w", dir, err), detach(dir))
	}
	s.findDevice(o)
	s.start()
	if cfg.Client != nil {
		s.Connect(cfg.Client)
	}
	return s, nil
}

// complete fills in the defaults, and returns the options with theirs.
func (cfg *Config) complete() *options.Options {
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Notifier == nil {
		cfg.Notifier = NewNotifier()
		if cfg.Client != nil {
			cfg.Client.SetNotifier(cfg.Notifier)
		}
	}
	o := options.Options(cfg.Options)
	if o.FSName == "" {
		o.FSName = "varve"
		if cfg.Source != "" {
			o.FSName += "#" + cfg.Source
		}
	}
	if o.MaxBackground == 0 {
		o.MaxBackground = options.DefaultMaxBackground
	}
	if cfg.Memory != nil {
		o.Within(cfg.Memory())
	}
	return &o
}

// Accepts refuses the first client of a mount that Config.MapAll has wrongly made without the kernel's checks.
// Otherwise the mount takes the mapped user from that client.
func (s *Server) Accepts(c *client.Client) error {
	m, rule := s.fs.store.Mount, c.Rule()
	if m.Root.Load() != 0 || !m.MapsAll {
		return nil
	}
	if rule == nil || rule.MapAll == nil {
		return errors.New("it was made for a rule that maps all users, as the last mount here had, and has got another; " +
			"mount it again")
	}
	m.MapUid, m.MapGid, *s.fs.mapping.all = rule.MapAll.Uid, rule.MapAll.Gid, *rule.MapAll
	return nil
}

// Connect gives a mount its client, if Config had none, and lets the programs go on that wait for it. The Notifier
// must be the client's.
func (s *Server) Connect(c *client.Client) {
	defer close(s.connected)
	s.fs.store.Mount.Root.Store(uint64(c.Root()))
	s.fs.client, s.fs.nodes.Root = c, c.Root
	if s.resumed != nil {
		s.conn.Activate(s.resumed.connect)
		go s.fs.notify.CacheOwnDir() // the root may be locked
	} else {
		s.fs.notify.Attach(s.channel.Tell, c.Root, s.log)
		s.fs.gate.open(c.ReadOnly(), c.Rule() != nil)
		s.refusePoll()
		s.probeAbsent()
		s.fs.notify.CacheOwnDir()
	}
	go s.fs.followSizes()
	if c.Rule() != nil {
		s.followRule(c)
		s.boundDirtyPages(c)
	}
}

// newServer makes a server that has no transport yet.
func newServer(cfg Config, store *state.Store, dir string, fd int) (*Server, error) {
	ch, err := notify.NewChannel(fd)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	kernel := cfg.Notifier.kernel
	kernel.Inodes.Store = store
	fs := &fileSystem{
		RawFileSystem: gofuse.NewDefaultRawFileSystem(), gate: gate{connected: make(chan struct{})},
		dir: dir, log: cfg.Log, ctx: ctx, notify: kernel, dirs: kernel.Dirs, inodes: kernel.Inodes,
		store: store, open: handles{saved: store.Handles}, aliases: store.LoadAliases(), nodes: state.Nodes{Views: store.LoadViews()},
	}
	fs.syncing.onClose, fs.syncing.minOpen = cfg.Options.FsyncOnClose, cfg.Options.FsyncMinOpen
	fs.numbering.Narrow = cfg.Options.Inode32
	fs.replaceable = cfg.State != nil
	fs.direct = cfg.Options.DirectIO
	if m := store.Mount; m.MapsAll {
		fs.mapping.all = &auth.User{Uid: m.MapUid, Gid: m.MapGid}
	}
	fs.barriers.tell = ch.Tell
	fs.meters = newMeters(cfg.Metrics, fs.open.len)
	return &Server{
		dir: dir, log: cfg.Log, fs: fs, channel: ch, cancel: cancel, notifier: cfg.Notifier, resumable: cfg.State != nil,
		connected: make(chan struct{}), ended: make(chan struct{}),
	}, nil
}

func (s *Server) connConfig(cfg Config, agreed *gofuse.MountOptions) transport.Config {
	agreed.PanicHandler = s.fs.panicked
	return transport.Config{
		Server: gofuse.NewProtocolServer(s.fs, agreed), Handler: s.fs, Calls: &s.fs.calls, Store: s.fs.store,
		Hot: !cfg.Options.Debug, Spin: time.Duration(cfg.Options.SpinUS) * time.Microsecond,
		Memory: cfg.Memory, Metrics: cfg.Metrics, Log: cfg.Log,
	}
}

// protocol is what is agreed with the kernel.
func protocol(o *options.Options, checked bool, log *slog.Logger) *gofuse.MountOptions {
	level := slog.LevelDebug
	if o.Debug {
		level = slog.LevelInfo
	}
	return &gofuse.MountOptions{
		Name:                 "varve",
		MaxWrite:             abi.MaxRequest,
		MaxBackground:        o.MaxBackground,
		Debug:                o.Debug,
		Logger:               slog.NewLogLogger(log.Handler(), level),
		EnableLocks:          true,
		DisabledCapabilities: o.LocalLocks() | gofuse.CAP_PASSTHROUGH, // unused, and it costs a level of overlayfs
		EnableAcl:            checked,                                 // it has the kernel check permissions
		EnableSymlinkCaching: true,
		// Pages stay until the Notifier drops them, whatever mtime says.
		ExplicitDataCacheControl: true,
		ExtraCapabilities: gofuse.CAP_HANDLE_KILLPRIV_V2 | // no GETXATTR before each WRITE
			gofuse.CAP_DONT_MASK | // the umask yields to default ACLs
			gofuse.CAP_SETXATTR_EXT | // setting an ACL may clear sgid
			gofuse.CAP_READDIRPLUS_AUTO |
			gofuse.CAP_EXPORT_SUPPORT | // inodes can be asked for by number: see lookupDot
			abi.CapSyncFS |
			gofuse.CAP_ASYNC_DIO | // pieces of one direct I/O in parallel
			gofuse.CAP_DIRECT_IO_ALLOW_MMAP,
		// Not WRITEBACK_CACHE: with it the kernel takes its own size and times
		// for the truth, and mounts cannot agree.
		// Not ATOMIC_O_TRUNC: that truncates without the inode's lock, so between the parts of an append, and later
		// sets the kernel's size to 0 without a request.
	}
}

// start runs the request loops.
func (s *Server) start() {
	s.fs.conn = s.conn
	logMode(s.log, s.dir)
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.conn.Serve()
	}()
	go func() {
		<-s.conn.Dead()
		s.findUnwritten()
		s.cancel() // requests that wait for somebody else need not be answered
		s.fs.calls.End()
		if timeout.Within(endPatience, served) {
			s.closeAll()
		} else {
			s.log.Warn("requests of an ended mount go on: they write what programs have left", "dir", s.dir)
		}
		s.finish()
	}()
	go s.watchExports(s.fs.ctx)
}

// refusePoll asks for one POLL of a file that go-fuse keeps for this purpose
// and answers with ENOSYS, after which the kernel sends no POLL ever. Otherwise
// a Go program in this very process that opens a file of the mount could hold
// up the scheduler in epoll_ctl while nobody is left to answer.
func (s *Server) refusePoll() {
	fd, err := unix.Open(filepath.Join(s.dir, pollFile), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		s.log.Debug("POLL not refused", "dir", s.dir, "err", err)
		return
	}
	unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	s.probeRaise(self.File(fd))
	unix.Close(fd)
}

// findDevice notes the device number of a new mount, and raises its read-ahead.
func (s *Server) findDevice(o *options.Options) {
	if m, ok := mountedOn(s.dir); ok {
		s.fs.store.Mount.Connection = m.minor
	}
	if o.ReadAheadKB == 0 {
		return
	}
	if err := setReadAhead(s.fs.store.Mount.Connection, o.ReadAheadKB); err != nil {
		s.log.Debug("read-ahead of the kernel stays small", "dir", s.dir, "err", err)
	}
}

// endPatience is how long requests may take to notice that nobody waits for them any more. What
// holds up the others ends with the client: an fsync may send what others have written.
const endPatience = time.Second

// closeAll closes what is still open after an abort.
func (s *Server) closeAll() {
	for _, h := range s.fs.open.all() {
		_ = s.fs.closeHandle(h) // the client reports what is lost
	}
}

// finish ends the notifications, and the mount.
func (s *Server) finish() {
	s.fs.notify.Detach()
	s.channel.Close()
	close(s.ended)
}

// Serve returns when the mount is unmounted and all its requests are answered, but for those that
// only the end of the client can end.
func (s *Server) Serve() { <-s.ended }

// Dir is the mount point.
func (s *Server) Dir() string { return s.dir }

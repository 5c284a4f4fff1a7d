// Package mirrors implements 'varve mirror', 'varve send' and 'varve receive'. Unlike other tools they move data, so each
// run has a session of its own. The package has no state.
package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/memory"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	connectPatience = 15 * time.Second
	defaultMemory   = 384 << 20 // of the Go runtime
	cachedInodes    = 16 << 10
)

const dirHelp = "DIR is a path on a mount, or varve:/PATH. Either way the command needs the cluster key."

// call is one run of a command.
type call struct {
	pull.Site
	cmd      *cobra.Command
	settings *settings.Flags
	ctx      context.Context
	out      io.Writer
	args     []string // behind the directory

	path   string     // of the directory, as it was given
	dir    mirror.Dir // without an Ino while it does not exist
	parent inode.Ino  // if it did not exist
	name   string
	found  *wire.Mirror // nil: it was none
}

// dirCommand makes a command whose first argument, if it has one, is a directory. run calls open or one of its kind.
func dirCommand(use, short, long string, args cobra.PositionalArgs, run func(*call) error) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Long: output.Sentence(short) + long, Args: args}
	s := settings.Add(cmd, "cluster")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c := &call{cmd: cmd, settings: s, ctx: cmd.Context(), out: cmd.OutOrStdout(), path: "varve:/"}
		if len(args) > 0 {
			c.path, c.args = args[0], args[1:]
		}
		err := c.explain(run(c))
		if c.Client != nil {
			pull.Disconnect(c.Client)
		}
		if err != nil && len(args) > 0 {
			return fmt.Errorf("%s: %w", output.Printable(c.path), err)
		}
		return err
	}
	return cmd
}

// explain makes an error end with its remedy.
func (c *call) explain(err error) error {
	if c.ctx.Err() != nil && (errors.Is(err, context.Cause(c.ctx)) || errors.Is(err, context.Canceled) || errors.Is(err, status.Interrupted)) {
		return errors.New("interrupted")
	}
	return target.EndWithRemedy(target.Reason(err, c.path))
}

func (c *call) say(format string, args ...any) { fmt.Fprintf(c.out, format+"\n", args...) }

func (c *call) warn(format string, args ...any) {
	fmt.Fprintln(c.cmd.ErrOrStderr(), "varve:", output.Escape(fmt.Sprintf(format, args...)))
}

// await shows that something is waited for.
func await(what string, do func() error) error {
	defer output.Progress(what, nil)()
	return do()
}

// clientConfig bounds the memory of the process, and returns what all its clients have in common.
func (c *call) clientConfig() client.Config {
	if debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(min(defaultMemory, memory.Available()/2))
	}
	bytes := daemon.KeepMemory(c.ctx, nil)()
	host, _ := os.Hostname()
	return client.Config{
		Host: host, Mount: c.cmd.CommandPath(), Version: c.cmd.Root().Version, NoShort: true, Atime: client.Noatime,
		Machine:    client.Machine{Cores: runtime.GOMAXPROCS(0), Memory: bytes, Files: daemon.FileLimit()},
		CacheBytes: bytes / 12, Inodes: cachedInodes, Background: true,
	}
}

func (c *call) connect(cfg client.Config) (err error) {
	defer output.Progress("waiting for the master", nil)()
	ctx, cancel := context.WithTimeout(c.ctx, connectPatience)
	defer cancel()
	if c.Client, err = client.Connect(ctx, cfg); err != nil {
		return settings.Unreachable(err)
	}
	c.dir = mirror.Dir{Client: c.Client, Ino: c.Client.Root()}
	return nil
}

// withKey returns the configuration of a client with the cluster key.
func (c *call) withKey(f *conf.File) (client.Config, error) {
	keys, err := settings.ToolKeys(f.Cluster.KeyFile)
	if err != nil {
		return client.Config{}, err
	}
	c.Remote = c.clientConfig()
	cfg := c.Remote
	cfg.Masters, cfg.EncryptData = f.Cluster.Masters, f.Mount.EncryptData == "all"
	cfg.Key, cfg.KeyFile = settings.ClientKey(keys)
	c.Tool = func(ctx context.Context) (_ *admin.Client, err error) {
		now := keys
		if cfg.KeyFile != "" { // the key may have been changed since
			if now, err = settings.ToolKeys(cfg.KeyFile); err != nil {
				return nil, err
			}
		}
		return admin.DialWith(ctx, cfg.Masters, now)
	}
	return cfg, nil
}

// place is where a path begins, and the names from there.
type place struct {
	cluster string // of a mount
	masters []string
	ino     inode.Ino
	rest    string
}

func (c *call) locate() (p place, err error) {
	if inner, ok := strings.CutPrefix(c.path, "varve:"); ok {
		return place{rest: filepath.Clean("/" + inner)}, nil
	}
	path := c.path
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) && path != "" {
		path, p.rest = filepath.Split(strings.TrimRight(path, "/"))
		path = cmp.Or(path, ".")
	}
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return p, err
	}
	defer dir.Close()
	if is, err := fuse.IsVarve(path); err != nil || !is {
		return p, cmp.Or(err, errors.New("it is not on a Varve mount; give a path below a mount, or varve:/PATH"))
	}
	_ = dir.Sync() // the master may not know it yet
	t, err := admin.OpenPath(c.ctx, path)
	if err == nil {
		defer t.Close()
		p.cluster, err = t.Cluster(c.ctx)
	}
	if err != nil {
		return p, fmt.Errorf("the mount does not name its cluster (%w); give varve:/PATH", err)
	}
	if path, err = os.Readlink(fmt.Sprint("/proc/self/fd/", dir.Fd())); err != nil {
		return p, err
	}
	if p.ino, err = admin.InodeOf(c.ctx, path); err != nil {
		return p, err
	}
	masters, err := fuse.MastersOf(path)
	p.masters = strings.Split(masters, ",")
	return p, err
}

// walk finds the directory, of which only the parent has to exist.
func (c *call) walk(p place) error {
	if p.cluster != "" && p.cluster != c.Client.Cluster() {
		return fmt.Errorf("it is of cluster %s, but the key is that of cluster %s; name the settings or the credential of "+
			"the mount's cluster", p.cluster, c.Client.Cluster())
	}
	c.dir.Ino = cmp.Or(p.ino, c.dir.Ino)
	for name := range strings.FieldsFuncSeq(p.rest, func(r rune) bool { return r == '/' }) {
		if c.dir.Ino == 0 {
			return fmt.Errorf("there is no directory %q on the way", c.name)
		}
		switch n, err := c.Client.Lookup(c.ctx, c.dir.Ino, name); {
		case errors.Is(err, status.NotFound):
			c.parent, c.name, c.dir.Ino = c.dir.Ino, name, 0
		case err != nil:
			return err
		case n.Attr.Kind != inode.Dir:
			return fmt.Errorf("%q is no directory", name)
		default:
			c.dir.Ino = n.Attr.Ino
		}
	}
	if cmp.Or(c.dir.Ino, c.parent).ReadOnly() {
		return errors.New("it lies within a snapshot or a mirror; name the top directory of that, or one outside")
	}
	return nil
}

// open connects with the cluster key, and finds a directory that need not exist.
func (c *call) open() error {
	p, err := c.locate()
	if err != nil {
		return err
	}
	f, err := c.settings.LoadTool(c.cmd, cmp.Or(p.masters...))
	if err != nil {
		return err
	}
	if flags := c.cmd.Flags(); p.masters != nil && !flags.Changed("config") && !flags.Changed("masters") {
		f.Cluster.Masters = p.masters
	}
	cfg, err := c.withKey(f)
	if err == nil {
		err = c.connect(cfg)
	}
	if err == nil {
		err = c.walk(p)
	}
	if err == nil && c.dir.Ino != 0 {
		c.found, err = receive.GetWithCredential(c.ctx, c.dir)
	}
	return err
}

// openDir is open for a directory that exists.
func (c *call) openDir() error {
	if err := c.open(); err != nil || c.dir.Ino != 0 {
		return err
	}
	return syscall.ENOENT
}

// openMirror is open for a mirror.
func (c *call) openMirror() error {
	if err := c.openDir(); err != nil || c.found != nil {
		return err
	}
	return errors.New("the directory is no mirror; 'varve mirror status' lists those")
}

// contents returns the snapshots of the directory, and whether it has those or names.
func (c *call) contents() (snaps []wire.SnapInfo, used bool, err error) {
	if c.dir.Ino == 0 {
		return nil, false, nil
	}
	if snaps, err = c.dir.Snaps(c.ctx); err != nil || len(snaps) > 0 {
		return snaps, true, err
	}
	d, err := c.Client.OpenDir(c.ctx, c.dir.Ino)
	if err != nil {
		return nil, false, err
	}
	defer d.Close()
	err = d.Read(c.ctx, 0, func(client.DirEntry) bool { used = true; return false })
	return nil, used, err
}

func (c *call) makeDir() error {
	n, err := c.Client.Make(c.ctx, wire.Make{Parent: c.parent, Name: c.name, What: inode.Dir, Mode: 0o755})
	c.dir.Ino = n.Attr.Ino
	return err
}

// makeMirror makes the directory if need be, and gives it settings.
func (c *call) makeMirror(s wire.MirrorSettings) error {
	if c.dir.Ino == 0 {
		if err := c.makeDir(); err != nil {
			return err
		}
	}
	if err := receive.Set(c.ctx, c.dir, s); err != nil {
		return errors.Join(err, c.unmake())
	}
	return nil
}

// unmake removes the directory if this call has made it.
func (c *call) unmake() error {
	if c.parent == 0 {
		return nil
	}
	ctx, cancel := pull.Cleanup(c.ctx)
	defer cancel()
	return c.Client.Remove(ctx, c.parent, c.name, true)
}

// Package up implements 'varve up': a whole cluster on one host, whose daemons are child processes that it restarts.
package up

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/status"
)

// arguments are the flags of 'varve up'.
type arguments struct {
	dir     string
	mount   string
	servers int
	goal    int
	options string
	backend string
	sync    string
	limit   string
	ha      bool
	environ []string // of its children
}

// Command is 'varve up'.
func Command() *cobra.Command {
	var a arguments
	c := &cobra.Command{
		Use:     "up --dir DIR [--mount MNT]",
		Short:   "run a whole cluster on this host: master, chunkservers and a mount",
		Long:    "Run a master, chunkservers and a mount on this host, on loopback, each as a process of its own.\nState is kept in DIR and taken up again at the next start. A process that dies is started again.\nCtrl-C stops all of it cleanly.",
		Example: "  varve up --dir /var/tmp/varve --mount /mnt/varve",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			a.environ = childEnviron(os.Environ(), c.Flags().Changed)
			ctx, stop := context.WithCancel(c.Context())
			defer stop()
			if !signal.Ignored(syscall.SIGHUP) { // as under nohup
				daemon.OnHangup(ctx, stop)
			}
			daemon.OutliveTerminal()
			return run(ctx, a)
		},
	}
	c.Flags().StringVar(&a.dir, "dir", "", "directory for all state (required)")
	c.Flags().StringVar(&a.mount, "mount", "", "directory to mount on; made when it does not exist (empty: no mount)")
	c.Flags().IntVar(&a.servers, "servers", 3, "number of chunkservers")
	c.Flags().IntVar(&a.goal, "goal", 2, "copies of each chunk, set when the cluster is new")
	settings.AddMountOptions(c, "option", &a.options)
	c.Flags().StringVar(&a.backend, "backend", "auto", "how disks are driven: auto, uring or posix")
	c.Flags().StringVar(&a.sync, "sync", "fsync", "when a metadata change is acknowledged: fsync or quorum")
	c.Flags().BoolVar(&a.ha, "ha", false, "run two masters and a metalogger instead of one master")
	c.Flags().StringVar(&a.limit, "limit", "0", "bytes that each chunkserver may use; 0: what the file system has, less a reserve")
	_ = c.MarkFlagRequired("dir")
	return c
}

// check looks at the arguments alone; opts are those of the mount.
func (a *arguments) check() (opts fuse.Options, err error) {
	if a.servers < 1 || a.servers > 64 {
		return opts, fmt.Errorf("--servers %d: want 1 to 64", a.servers)
	}
	if a.goal < inode.GoalMin || a.goal > inode.GoalMax {
		return opts, fmt.Errorf("--goal %d: want %d to %d", a.goal, inode.GoalMin, inode.GoalMax)
	}
	if a.goal > a.servers {
		return opts, fmt.Errorf("--goal %d needs at least as many --servers, there are %d", a.goal, a.servers)
	}
	if a.dir, err = filepath.Abs(a.dir); err != nil {
		return opts, err
	}
	if strings.Contains(a.dir, ",") {
		return opts, fmt.Errorf("--dir %q: chunkservers take a comma for the end of a path; choose a directory without one", a.dir)
	}
	if a.mount != "" {
		if a.mount, err = filepath.Abs(a.mount); err != nil {
			return opts, err
		}
	}
	return fuse.ParseOptions(a.options)
}

// checkMountpoint makes the mount point ready. The mount of a process that was
// just killed looks alive until the kernel has closed its files: that is waited for.
func (a *arguments) checkMountpoint(opts fuse.Options) error {
	const patience = 2 * time.Second
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		if err := fuse.CleanStale(a.mount); err != nil {
			return err
		}
		ours, err := fuse.IsVarve(a.mount)
		if err == nil && !ours { // else touching it may hang
			err = os.MkdirAll(a.mount, 0o755)
		}
		if err != nil {
			return fmt.Errorf("mount point: %w", err)
		}
		if err = fuse.CheckMountpoint(a.mount, opts); err == nil || !ours || time.Now().After(deadline) {
			return err
		}
	}
}

func run(ctx context.Context, a arguments) error {
	opts, err := a.check()
	if err != nil {
		return err
	}
	unlock, err := lockDir(a.dir) // before the mount point is found busy, since who starts it twice is to hear of that
	if err != nil {
		return err
	}
	defer unlock()
	if a.mount != "" {
		if err := a.checkMountpoint(opts); err != nil {
			return err
		}
	}
	fresh, err := prepareKey(a.dir)
	if err != nil {
		return err
	}
	var claims portClaims
	defer claims.release()
	ports, err := choosePorts(a.dir, a.servers, a.ha, &claims)
	if err != nil {
		return err
	}
	if err := writeConfigs(a, ports); err != nil {
		return err
	}
	note := settings.RunningUp{Pid: os.Getpid(), Dir: a.dir, Config: filepath.Join(a.dir, "client.toml"), Mount: a.mount}
	removeNote, err := note.LeaveNote()
	if err != nil {
		return err
	}
	defer removeNote()

	s := newSupervisor(a.dir)
	s.environ = a.environ
	defer s.stop()
	for _, c := range masterChildren(a, ports) {
		if err := s.start(c); err != nil {
			return err
		}
	}
	for i := range a.servers {
		if err := s.start(chunkdChild(a, ports, i)); err != nil {
			return err
		}
	}
	if err := waitCluster(ctx, a, ports, fresh); err != nil {
		if ctx.Err() != nil {
			return errors.New("interrupted before the cluster was up; start it again to go on")
		}
		return err
	}
	if a.mount != "" {
		if err := s.start(mountChild(a)); err != nil {
			return err
		}
	}
	printUp(a, ports, s)
	<-ctx.Done()
	fmt.Println("stopping ...")
	return nil
}

// freshMark is a file in DIR for as long as the cluster has not got its goal: the first start may be interrupted.
const freshMark = "fresh"

// prepareKey makes the cluster key in DIR; fresh reports whether the cluster still has to get its goal.
func prepareKey(dir string) (fresh bool, err error) {
	key, mark := filepath.Join(dir, "cluster.key"), filepath.Join(dir, freshMark)
	if _, err := os.Stat(key); !errors.Is(err, fs.ErrNotExist) {
		_, none := os.Stat(mark)
		return none == nil, err
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return false, err
	}
	return true, settings.MakeKey(key)
}

// lockDir makes DIR and keeps a second 'varve up' out of it.
func lockDir(dir string) (func(), error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "up.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("another 'varve up' runs in %s; stop it first, or choose another --dir", dir)
	}
	return func() { _ = f.Close() }, nil
}

// waitCluster waits until all chunkservers are registered and sets the goal of a new cluster.
func waitCluster(ctx context.Context, a arguments, p addresses, fresh bool) error {
	ctx, cancel := context.WithTimeout(ctx, 60*time.Second)
	defer cancel()
	keys, err := keyfile.Open(filepath.Join(a.dir, "cluster.key"))
	if err != nil {
		return err
	}
	cl, err := admin.DialWith(ctx, p.masters(a.ha), keys)
	if err != nil {
		return err
	}
	defer func() { cl.Close() }()
	for {
		st, err := cl.Status(ctx)
		other := err == nil && st.Source != nil // it passes on what the leader says, and takes no orders
		if (other || status.CodeOf(err) == status.Closed) && ctx.Err() == nil {
			if next, err := admin.DialWith(ctx, p.masters(a.ha), keys); err == nil {
				cl.Close()
				cl = next
			} else {
				time.Sleep(100 * time.Millisecond) // the masters may be too busy for a handshake
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("wait for the chunkservers (see %s): %w", filepath.Join(a.dir, "*.log"), err)
		}
		up := 0
		for _, s := range st.Servers {
			if s.State == "up" {
				up++
			}
		}
		if up >= a.servers {
			break
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("only %d of %d chunkservers came up; see %s", up, a.servers, filepath.Join(a.dir, "chunkd*.log"))
		case <-time.After(20 * time.Millisecond):
		}
	}
	if !fresh {
		return nil
	}
	if _, err := cl.SetGoal(ctx, inode.Root, uint8(a.goal), false); err != nil {
		return err
	}
	return os.Remove(filepath.Join(a.dir, freshMark))
}

func printUp(a arguments, p addresses, s *supervisor) {
	fmt.Println("Varve is up.")
	if a.mount != "" {
		fmt.Printf("  mount     %s\n", output.Printable(a.mount))
	}
	fmt.Printf("  web page  http://%s/\n", p.HTTP)
	fmt.Printf("  logs      %s\n", filepath.Join(a.dir, "*.log"))
	fmt.Printf("  processes %s\n", s.pids())
	program, config := os.Args[0], filepath.Join(a.dir, "client.toml") // as it was called: it may not be in PATH
	fmt.Printf("  ask it    %s status --config %s\n", program, config)
	fmt.Printf("  more      %s mount --config %s OTHERDIR\n", program, config)
	if a.ha {
		fmt.Printf("  try it    %s master handover --config %s\n", program, config)
		fmt.Printf("  or worse  kill -9 $(%s status --config %s --leader)   # the process that leads; the other takes over\n", program, config)
	}
	fmt.Println("Ctrl-C stops it.")
}

package servers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/test/rig/process"
)

// LogVariable, when set in the environment, makes daemons log everything.
const LogVariable = "VARVE_TEST_LOG"

const (
	roleVariable = "VARVE_RIG_ROLE" // its value is the Go type of the Role that the test binary is to run
	readyLine    = "the rig's daemon is ready\n"
	beat         = 100 * time.Millisecond
)

// Role is a daemon's configuration and code. Launch passes it to the child process as JSON.
type Role interface {
	// Run runs the daemon until ctx is done. It calls ready once the daemon serves.
	Run(ctx context.Context, log *slog.Logger, ready func()) error
}

// RunRole must be called first in TestMain. In a process that Launch has started, it runs the daemon and exits;
// elsewhere it returns. others are zero values of the roles that the caller defines.
func RunRole(others ...Role) {
	for _, r := range append(others, new(masterRole), new(serverRole)) {
		if os.Getenv(roleVariable) != fmt.Sprintf("%T", r) {
			continue
		}
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		err := json.Unmarshal([]byte(os.Args[1]), r)
		if err == nil {
			err = r.Run(ctx, logger(os.Stderr), func() { fmt.Print(readyLine) })
		}
		if stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// Launch starts the test binary as a daemon, and waits until it is ready.
func (c *Cluster) Launch(name string, r Role) *process.Process {
	c.t.Helper()
	text, err := json.Marshal(r)
	c.must(err)
	self, err := os.Executable()
	c.must(err)
	cmd := exec.Command(self, string(text))
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%T", roleVariable, r))
	if own, ok := r.(interface{ Namespaces() uintptr }); ok {
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: own.Namespaces()}
	}
	p, err := process.Start(nil, filepath.Join(c.dir, name+".log"), cmd)
	c.must(err)
	if err := p.AwaitLog(readyLine); err != nil {
		p.Kill()
		c.t.Fatal(err)
	}
	return p
}

func logger(to io.Writer) *slog.Logger {
	level := slog.LevelInfo
	if os.Getenv(LogVariable) != "" {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{Level: level}))
}

type masterRole struct {
	Options
	Dir, ClientAddr, ServerAddr string
}

func (r *masterRole) start(log *slog.Logger) (*master.Master, error) {
	return master.Start(master.Config{
		Dir: r.Dir, Key: []byte(Key), ClientAddr: r.ClientAddr, ServerAddr: r.ServerAddr, Name: "m1", Log: log,
		SessionLease: r.SessionLease, SessionKeep: r.SessionKeep, Capabilities: r.Capabilities, MemoryLimit: r.MemoryLimit,
		RepairDelay: r.RepairDelay, TrashTime: r.Trash,
		Beat: beat, StripeDelay: r.StripeDelay, Light: r.Light,
	})
}

func (r *masterRole) Run(ctx context.Context, log *slog.Logger, ready func()) error {
	m, err := r.start(log)
	if err != nil {
		return err
	}
	ready()
	select {
	case <-ctx.Done():
	case <-m.Done():
	}
	return m.Close()
}

type serverRole struct {
	Options
	Dirs                 []string
	Addr, Master, SSDDir string
}

func (r *serverRole) start(log *slog.Logger) (*chunkd.Server, error) {
	cfg := chunkd.Config{
		Dirs: r.Dirs, Key: []byte(Key), DataAddr: r.Addr, Masters: []string{r.Master}, Log: log, Limit: r.Limit,
		Backend: r.Backend, SegmentSize: 4 << 20, ContainerSegments: 4, Beat: beat,
	}
	if r.Light {
		cfg.SegmentSize = 1 << 20
	}
	if r.SSD {
		cfg.DiskKind = "hdd"
	}
	if r.SSDDir != "" {
		cfg.SSD, cfg.SSDSize = r.SSDDir, 64<<20
	}
	if r.Tune != nil {
		r.Tune(&cfg)
	}
	return chunkd.Start(cfg)
}

func (r *serverRole) Run(ctx context.Context, log *slog.Logger, ready func()) error {
	s, err := r.start(log)
	if err != nil {
		return err
	}
	ready()
	<-ctx.Done()
	return s.Close()
}

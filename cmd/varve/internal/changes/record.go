package changes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/feed/recorder"
	"github.com/varvefs/varve/master/state"
)

const (
	connectPatience = 15 * time.Second
	closePatience   = 10 * time.Second
	voterPatience   = 15 * time.Second
	clientMemory    = 64 << 20 // for writing, and again for reading: the tree needs the rest
)

func recordCommand() *cobra.Command {
	const short = "write a feed of changes"
	c := &cobra.Command{Use: "record", Short: short, Args: cobra.NoArgs, Long: output.Sentence(short) +
		`This is the service varve-changes. Run it on the host of a metalogger or master, whose changelog it reads. It needs
the cluster key, no mount, and memory for a copy of the tree. --of and --to are paths from the root of the file system.
A second recorder of the same feed stands by. See docs/operating/changes.md.`}
	s := settings.Add(c, "cluster", "changes")
	c.RunE = daemon.Serving(func(c *cobra.Command, _ []string) error {
		f, err := s.LoadTool(c, "")
		if err != nil {
			return daemon.Refuse(err)
		}
		cfg, err := recorderConfig(f)
		if err != nil {
			return daemon.Refuse(err)
		}
		cfg.Log = daemon.Logger(f.Cluster.Log)
		cl, err := connect(c, f, cfg.Log)
		if err != nil {
			return err
		}
		err = recorder.Run(c.Context(), cl, cfg)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context()), closePatience)
		defer cancel()
		_ = cl.Close(ctx) // the next recorder writes again what is not durable
		if errors.Is(err, recorder.ErrRefused) {
			return daemon.Refusal{Err: err}
		}
		return err
	})
	return c
}

// Check takes the steps of a recorder's start that read its settings.
func Check(f *conf.File) error {
	_, err := recorderConfig(f)
	if err == nil {
		_, err = settings.ToolKeys(f.Cluster.KeyFile)
	}
	return err
}

func recorderConfig(f *conf.File) (recorder.Config, error) {
	s := f.Changes
	cfg := recorder.Config{
		Dir: s.Dir, Of: path.Clean(s.Of), To: path.Clean(s.To), Keep: time.Duration(s.Keep),
		Patience: voterPatience, Show: daemon.ShowWaiting,
	}
	switch {
	case s.To == "":
		return cfg, errors.New("name the feed's directory with --to or changes.to, such as /audit")
	case !path.IsAbs(cfg.Of) || !path.IsAbs(cfg.To):
		return cfg, errors.New("changes.of and changes.to must be paths from the root of the file system, such as /audit")
	case len(cfg.Of) > state.MaxObservedPath:
		return cfg, fmt.Errorf("changes.of is longer than %d bytes", state.MaxObservedPath)
	case cfg.To == "/" || strings.HasPrefix(cfg.Of+"/", cfg.To+"/"):
		return cfg, fmt.Errorf("a feed in %s cannot have the changes of %s; give it a directory of its own", cfg.To, cfg.Of)
	}
	if cfg.Dir == "" {
		if cfg.Dir = f.Metalog.Dir; checkVoter(cfg.Dir) != nil {
			cfg.Dir = f.Master.Dir
		}
	}
	if err := checkVoter(cfg.Dir); err != nil {
		return cfg, fmt.Errorf("no changelog to read (%w); name the directory of a metalogger or master on this host "+
			"with --dir or changes.dir, and run as its user", err)
	}
	return cfg, nil
}

func checkVoter(dir string) error {
	_, err := os.ReadDir(filepath.Join(dir, "log"))
	return err
}

func connect(c *cobra.Command, f *conf.File, log *slog.Logger) (*client.Client, error) {
	keys, err := settings.ToolKeys(f.Cluster.KeyFile)
	if err != nil {
		return nil, daemon.Refuse(err)
	}
	host, _ := os.Hostname()
	cfg := client.Config{
		Masters: f.Cluster.Masters, Host: host, Mount: recorder.Program, Version: c.Root().Version, Log: log,
		NoShort: true, Atime: client.Noatime, EncryptData: f.Mount.EncryptData == "all",
		WriteBuffer: clientMemory, CacheBytes: clientMemory,
	}
	cfg.Key, cfg.KeyFile = settings.ClientKey(keys)
	daemon.ShowStatus("waits for a master")
	ctx, cancel := context.WithTimeout(c.Context(), connectPatience)
	defer cancel()
	cl, err := client.Connect(ctx, cfg)
	return cl, settings.Unreachable(err)
}

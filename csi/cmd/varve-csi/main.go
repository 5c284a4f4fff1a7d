// Command varve-csi is Varve's driver for Kubernetes; see docs/operating/kubernetes.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/csi/internal/driver"
	"github.com/varvefs/varve/csi/internal/mounter"
	"github.com/varvefs/varve/csi/internal/node"
	"github.com/varvefs/varve/csi/internal/store"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/internal/daemon/logqueue"
	"github.com/varvefs/varve/internal/security/keyfile"
)

var version = "dev" // set by the linker

func main() {
	log := logqueue.Logger(slog.LevelInfo)
	root := &cobra.Command{
		Use: "varve-csi", Short: "Varve's volumes for Kubernetes", Version: version, SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.AddCommand(controllerCommand(log), nodeCommand(log), mounterCommand(log))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	err := root.ExecuteContext(ctx)
	if err != nil {
		logqueue.Print(slog.LevelError, "varve-csi: "+err.Error())
	}
	logqueue.Flush(logqueue.Patience)
	if err != nil {
		os.Exit(1)
	}
}

// serverFlags adds the flags that controller and node share.
func serverFlags(c *cobra.Command, masters *[]string, log *slog.Logger) *driver.Server {
	s := &driver.Server{Version: version, Log: log}
	c.Flags().StringVar(&s.Endpoint, "endpoint", "/csi/csi.sock", "`socket` to serve")
	c.Flags().StringVar(&s.HTTP, "http", "", "`address` of /metrics, /healthz and /readyz (default: none)")
	text := c.Flags().String("masters", "", "`HOST[:PORT],...` of the masters (required)")
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		if *text == "" {
			return errors.New("name the masters with --masters HOST[:PORT],...")
		}
		*masters, err = conf.ParseAddresses(*text, conf.ClientPort)
		return err
	}
	return s
}

func stateFlag(c *cobra.Command) *string {
	return c.Flags().String("state", "/var/lib/varve-csi", "`directory` of the host that node and mounter share")
}

func controllerCommand(log *slog.Logger) *cobra.Command {
	c := &cobra.Command{Use: "controller", Short: "make and delete volumes and snapshots", Args: cobra.NoArgs}
	warnings := logqueue.Logger(slog.LevelWarn)
	cfg := store.Config{Version: version, Log: warnings}
	s := serverFlags(c, &cfg.Masters, log)
	c.Flags().StringVar(&cfg.KeyFile, "key-file", "/etc/varve/cluster.key", "`file` with the cluster key")
	c.Flags().StringVar(&cfg.Dir, "dir", "/kubernetes", "`directory` of the file system that is the driver's own")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if _, err := keyfile.Open(cfg.KeyFile); err != nil {
			return err
		}
		cfg.Dir = path.Join("/", cfg.Dir)
		return s.Controller(c.Context(), cfg)
	}
	return c
}

func nodeCommand(log *slog.Logger) *cobra.Command {
	c := &cobra.Command{Use: "node", Short: "give the pods of this host their volumes", Args: cobra.NoArgs}
	var cfg driver.NodeConfig
	s, state := serverFlags(c, &cfg.Masters, log), stateFlag(c)
	hostname, _ := os.Hostname()
	c.Flags().StringVar(&cfg.Name, "name", hostname, "`name` of this node")
	c.Flags().Uint32Var(&cfg.MaxVolumes, "max-volumes", 0, "`number` of volumes that the scheduler may put here (default: any)")
	memory := c.Flags().String("memory", "512Mi", "`size` that each mount keeps to, unless its volume says otherwise")
	program := c.Flags().String("varve", "varve", "`program` that serves the mounts, also those that are running")
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if cfg.Memory, err = volume.ParseMemory(*memory); err != nil {
			return fmt.Errorf("--memory: %w", err)
		}
		host, err := node.Open(*state, *program, log)
		if err != nil {
			return err
		}
		return s.Node(c.Context(), host, cfg)
	}
	return c
}

func mounterCommand(log *slog.Logger) *cobra.Command {
	c := &cobra.Command{Use: "mounter", Short: "run the mounts of this host, which end with it", Args: cobra.NoArgs}
	state := stateFlag(c)
	ungroup := c.Flags().Bool("no-oom-group", false, "clear memory.oom.group of this container, so that one victim of the OOM killer does not end all mounts")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *ungroup {
			if err := mounter.ClearOOMGroup(); err != nil {
				log.Warn("the OOM killer may end all mounts at once; set singleProcessOOMKill in the kubelet", "err", err)
			}
		}
		return mounter.Serve(c.Context(), *state, log)
	}
	return c
}

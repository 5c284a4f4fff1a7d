package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/spf13/cobra"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/discovery"
	"github.com/varvefs/varve/cmd/varve/internal/monitor"
	"github.com/varvefs/varve/cmd/varve/internal/offline"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/internal/daemon/watchdog"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/link"
)

func chunkdCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "chunkd",
		Short: "run a chunkserver: stores chunks",
		Long:  "Run a chunkserver, which stores chunks.\nOn SIGHUP it reads chunkd.dirs again: it opens the disks that were added, closes those that were taken out, and tries those that have failed.\nIt reads chunkd.rack and chunkd.labels again, too.",
		Args:  cobra.NoArgs,
	}
	s := settings.Add(c, "chunkd")
	keyFile := c.Flags().String("key-file", "", "file with the cluster key (default: cluster.key-file of the configuration)")
	check := c.Flags().String("check", "", "check the store in this directory or on this device and exit; the chunkserver must not run, nothing is changed")
	asJSON := c.Flags().Bool("json", false, "with --check: print JSON")
	serve := daemon.Serving(func(c *cobra.Command, _ []string) error {
		load := func() (*conf.File, error) {
			f, err := s.Load(c)
			if err != nil {
				return nil, err
			}
			f.Cluster.KeyFile = cmp.Or(*keyFile, f.Cluster.KeyFile)
			return f, f.Chunkd.ReadDirsFile()
		}
		reloads := daemon.Reloads(c.Context())
		return awaitDisks(c.Context(), load, reloads, func(f *conf.File) error { return runChunkd(c, f, load, reloads) })
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if *check != "" {
			return offline.CheckStore(c.OutOrStdout(), *check, *asJSON)
		}
		return serve(c, args)
	}
	return c
}

// readShare is the part of the memory, as its divisor, for what was read and is on its way to others.
const readShare = 4

// indexShare is the same for the index cache, unless that is set.
const indexShare = 4

// ssdIndexShare is the same for the index of the read cache on an SSD.
const ssdIndexShare = 16

// startWait is how long a chunkserver of which one disk is open waits for the others before it serves.
const startWait = 500 * time.Millisecond

// setUpChunkd makes and checks the part of a chunkserver's configuration that the settings alone decide.
func setUpChunkd(f *conf.File) (chunkd.Config, error) {
	keys, err := keyfile.Open(f.Cluster.KeyFile)
	if err != nil {
		return chunkd.Config{}, err
	}
	machine, _ := os.Hostname() // without it the server is shown by its address
	s := &f.Chunkd
	cfg := chunkd.Config{
		Dirs: s.Dirs, Keys: keys, DataAddr: string(s.Listen), Advertise: string(s.Advertise), Labels: s.Labels, Version: version,
		Backend: s.Backend, Limit: uint64(s.Limit), Share: s.Share, Scrub: time.Duration(s.Scrub), NoLending: !s.Lend,
		Lanes: min(runtime.GOMAXPROCS(0)/8, 4), DiskKind: s.DiskKind, StartWait: startWait,
		SegmentSize: uint32(s.SegmentSize) &^ (1<<20 - 1), Host: s.Host, Name: machine, Rack: s.Rack, Rebalance: s.Rebalance,
		Encrypt: encryption[s.EncryptData], ZeroCopy: s.ZeroCopy, State: s.State,
		SSD: s.SSD, SSDSize: uint64(s.SSDSize), SSDWrites: uint64(s.SSDWrites),
		Addresses: s.Addresses, ClusterNetwork: prefixes(s.ClusterNetwork),
	}
	return cfg, cfg.Check()
}

// runChunkd runs a chunkserver. load reads its configuration again.
func runChunkd(c *cobra.Command, f *conf.File, load func() (*conf.File, error), reloads <-chan daemon.Reload) error {
	cfg, err := setUpChunkd(f)
	if err != nil {
		return refuseUnlessDiskless(err)
	}
	keys := cfg.Keys
	set := metrics.NewSet()
	log := daemon.Logger(f.Cluster.Log)
	go keyfile.Watch(c.Context(), keys, log)
	var server *chunkd.Server
	started := make(chan struct{})
	mon, err := monitor.Start(string(f.Chunkd.HTTP), set, func() error {
		<-started
		return server.Ready()
	})
	if err != nil {
		return err
	}
	defer mon.Close()
	cache, may, err := daemon.KeepReadCache(c.Context(), int64(f.Chunkd.ReadCache), len(f.Chunkd.Dirs), log)
	if err != nil {
		return err
	}
	port := func(m gossip.Meta) uint16 { return m.Servers }
	cfg.Masters = discovery.Masters(c.Context(), f, keys, f.Chunkd.Masters, port, log)
	cfg.HTTP, cfg.Metrics, cfg.Log, cfg.ReadCache, cfg.SSDIndex = mon.Addr, set, log, cache, may()/ssdIndexShare
	cfg.Memory = func() int64 { return may() / readShare }
	cfg.IndexCache = func() int64 { return cmp.Or(int64(f.Chunkd.IndexCache), may()/indexShare) }
	daemon.ShowStatus("opens its disks")
	server, err = chunkd.Start(cfg)
	if err != nil {
		return err
	}
	close(started)
	dog := watchdog.New(watchdog.Config{
		Parts: []watchdog.Part{{Name: "the chunkserver", Probe: server.Probe}}, Log: log, Stuck: daemon.Abort,
	})
	go dog.Run(c.Context().Done())
	mon.SetHealth(dog.Err)
	node, err := discovery.AnnounceChunkd(f, keys, server.Addr().String(), version, log, set)
	if err != nil {
		server.Close()
		return err
	}
	if node != nil {
		defer node.Close()
	}
	log.Info("chunkserver is ready", "data", server.Addr(), "http", mon.Addr, "dirs", f.Chunkd.Dirs)
	defer daemon.Announce(mon.Addr, dog.Err, func() string {
		if err := server.Ready(); err != nil {
			return err.Error()
		}
		return "serves"
	})()
	for c.Context().Err() == nil {
		select {
		case <-c.Context().Done():
		case answer := <-reloads:
			finishReload(answer, reloadChunkd(server, f, load, log), log)
		}
	}
	log.Info("chunkserver stops")
	begin := time.Now()
	err = server.Close()
	log.Info("chunkserver stopped", "took", time.Since(begin))
	return err
}

// reloadChunkd gives a chunkserver that runs with the configuration old the disks, the rack and the labels of the
// present one.
func reloadChunkd(server *chunkd.Server, old *conf.File, load func() (*conf.File, error), log *slog.Logger) error {
	f, err := load()
	if err != nil {
		return err
	}
	if err := keepsDisks(old, f); err != nil {
		return err
	}
	daemon.WarnOfChanges(log, old, f, "cluster")
	daemon.WarnOfChanges(log, old, f, "chunkd", "dirs", "rack", "labels")
	if err := server.Relabel(f.Chunkd.Rack, f.Chunkd.Labels); err != nil {
		return err
	}
	log.Info("reload", "dirs", f.Chunkd.Dirs, "rack", f.Chunkd.Rack, "labels", f.Chunkd.Labels)
	return server.Reload(f.Chunkd.Dirs)
}

// keepsDisks refuses settings that name no disks any more, as a file does that is just being rewritten. The default
// would replace them all by the system's disk.
func keepsDisks(old, f *conf.File) error {
	preset := conf.Default().Chunkd.Dirs
	if slices.Equal(f.Chunkd.Dirs, preset) && !slices.Equal(old.Chunkd.Dirs, preset) {
		return fmt.Errorf("the settings name no disk but the default, %s; set chunkd.dirs, or restart if that is meant",
			preset[0])
	}
	return nil
}

// encryption has the values of chunkd.encrypt-data.
var encryption = map[string]link.Encryption{
	"off": link.EncryptNone, "remote": link.EncryptRemote, "all": link.EncryptAll,
}

// prefixes parses a setting that package conf has checked.
func prefixes(setting []string) (list []netip.Prefix) {
	for _, text := range setting {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

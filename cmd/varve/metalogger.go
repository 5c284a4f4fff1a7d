package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/election"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/monitor"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/master/metalog"
)

func metaloggerCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "metalogger",
		Short: "run a metalogger: keeps the changelog, and votes when a master has to be elected",
		Long: "Run a metalogger: the third vote beside two masters. It keeps the changelog and the images of the tree, but no tree,\n" +
			"and never serves. From its files alone a master can be started anew; see docs/operating/recovery.md.",
		Args: cobra.NoArgs,
	}
	s := settings.Add(c, "metalogger", "cluster")
	c.RunE = daemon.Serving(func(c *cobra.Command, _ []string) error {
		f, err := s.Load(c)
		if err != nil {
			return daemon.Refuse(err)
		}
		if err := checkVoterDir(f, f.Metalog.Dir, f.Metalog.State); err != nil {
			return fmt.Errorf("metalogger.dir: %w", err)
		}
		answerReloads(c, f, s.Load)
		return datadir.Explain(runMetalogger(c, f), f.Metalog.Dir)
	})
	return c
}

func setUpMetalogger(f *conf.File) (v voterSetup, err error) {
	if v.keys, err = keyfile.Open(f.Cluster.KeyFile); err != nil {
		return v, daemon.Refuse(err)
	}
	if v.name, err = nameOr(f.Metalog.Name); err != nil {
		return v, err
	}
	if len(f.Cluster.Voters) < 2 {
		return v, daemon.Refuse(errors.New("a metalogger must be one of several voters; list it and the masters in cluster.voters"))
	}
	v.quorum, err = election.QuorumOf(f, "metalogger", f.Metalog.ID, string(f.Metalog.Raft))
	return v, err
}

func runMetalogger(c *cobra.Command, f *conf.File) error {
	v, err := setUpMetalogger(f)
	if err != nil {
		return err
	}
	keys, name, q := v.keys, v.name, v.quorum
	daemon.KeepMemory(c.Context(), nil)
	set := metrics.NewSet()
	log := daemon.Logger(f.Cluster.Log)
	moment.LogMinutes(log, "metalogger.keep", f.Metalog.Keep)
	go keyfile.Watch(c.Context(), keys, log)
	m, err := metalog.Start(metalog.Config{
		Dir: f.Metalog.Dir, Keys: keys, ID: q.ID, Peers: q.Voters, RaftAddr: q.Listen, Name: name, Version: version,
		HTTP: string(f.Metalog.HTTP), Keep: time.Duration(f.Metalog.Keep), Sync: f.Metalog.Sync, Metrics: set, Log: log,
		Stuck: daemon.Abort,
	})
	if err != nil {
		return err
	}
	mon, err := monitor.Start(string(f.Metalog.HTTP), set, m.Ready)
	if err != nil {
		m.Close()
		return err
	}
	mon.SetHealth(m.Health)
	el, err := election.Start(election.Config{
		Settings: f, Quorum: q, Keys: keys, Dir: f.Metalog.Dir, Bind: string(f.Metalog.Gossip),
		Log: log, Metrics: set,
		Meta: gossip.Meta{Role: gossip.Metalogger, Host: name, Version: version, HTTP: gossip.PortOf(mon.Addr)}, Journal: m.Log(),
	})
	if err != nil {
		mon.Close()
		m.Close()
		return err
	}
	log.Info("metalogger is ready", "voters", m.Addr(), "http", mon.Addr, "dir", f.Metalog.Dir)
	defer daemon.Announce(mon.Addr, m.Health, func() string { return voterState(m.Log(), nil) })()
	select {
	case <-c.Context().Done():
		log.Info("metalogger stops")
	case <-m.Done():
	}
	el.Close()
	mon.Close()
	return m.Close()
}

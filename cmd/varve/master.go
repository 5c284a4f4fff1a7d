package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/election"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/monitor"
	"github.com/varvefs/varve/cmd/varve/internal/offline"
	"github.com/varvefs/varve/cmd/varve/internal/operator"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/supervisor"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/guard"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/internal/security/account"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/offheap"
	"github.com/varvefs/varve/memory"
	"github.com/varvefs/varve/web"
)

func masterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "master",
		Short: "run a master: holds the tree and the changelog",
		Args:  cobra.NoArgs,
	}
	s := settings.Add(c, "master", "cluster")
	c.AddCommand(operator.HandoverCommand(), operator.AddVoterCommand(), operator.RemoveVoterCommand(), offline.RecoverCommand(), offline.VerifyCommand())
	c.RunE = daemon.Serving(func(c *cobra.Command, _ []string) error {
		f, err := s.Load(c)
		if err != nil {
			return daemon.Refuse(err)
		}
		if err := checkVoterDir(f, f.Master.Dir, f.Master.State); err != nil {
			return fmt.Errorf("master.dir: %w", err)
		}
		answerReloads(c, f, s.Load)
		return datadir.Explain(runMaster(c, f), f.Master.Dir)
	})
	return c
}

// checkVoterDir refuses the directory of a master or metalogger if it would lose the changelog, or is not mounted yet.
// The service manager starts the process again.
func checkVoterDir(f *conf.File, dir, state string) error {
	points := datadir.MountPoints(state)
	if err := cmp.Or(datadir.Check(dir), points.Require(dir)); err != nil {
		return err
	}
	if at := points.Unmounted(dir); at != "" {
		daemon.Logger(f.Cluster.Log).Error("the directory has files, but lies below a mount point of /etc/fstab that is not mounted; "+
			"stop this process and mount it, or remove that line", "dir", dir, "mount point", at)
	}
	if err := points.Note(dir); err != nil {
		daemon.Logger(f.Cluster.Log).Warn("the mount point of the directory is not noted; see the settings master.state "+
			"and metalogger.state", "dir", dir, "err", err)
	}
	return nil
}

// guarded tells whether the master runs below a supervisor: to have its death told, for
// virtual addresses, or because it is to run as another user than root.
func guarded(f *conf.File, q election.Quorum) bool {
	return len(q.Voters) > 1 || len(f.Master.VIP) > 0 || f.Master.User != "" && os.Geteuid() == 0
}

// historyBytes is how much of a machine's memory the figures of the past may take: enough for some dozens of disks
// on a small machine, and for hundreds of chunkservers on those that have the tree of such a cluster.
func historyBytes(machine int64) int64 { return min(max(machine/128, 16<<20), 1<<30) }

// masterQuorum gives the voters, and this master's number among them.
func masterQuorum(f *conf.File) (election.Quorum, error) {
	q, err := election.QuorumOf(f, "master", f.Master.ID, string(f.Master.Raft))
	if err != nil || len(q.Voters) > 0 || f.Master.ID != 0 {
		return q, err
	}
	n, err := master.Number(f.Master.Dir) // alone: one of several that has survived the others keeps its number
	q.ID = max(n, 1)
	return q, err
}

// voterSetup is what a master or metalogger derives from its settings before it starts.
type voterSetup struct {
	keys   *auth.Keyring
	token  *web.Token // nil: none
	name   string
	quorum election.Quorum
}

func setUpMaster(f *conf.File) (v voterSetup, err error) {
	if v.keys, err = keyfile.Open(f.Cluster.KeyFile); err != nil {
		return v, daemon.Refuse(err)
	}
	if v.token, err = settings.ReadToken(f.Master.HTTPTokenFile); err != nil {
		return v, daemon.Refuse(err)
	}
	if v.name, err = nameOr(f.Master.Name); err != nil {
		return v, err
	}
	v.quorum, err = masterQuorum(f)
	return v, err
}

func runMaster(c *cobra.Command, f *conf.File) error {
	v, err := setUpMaster(f)
	if err != nil {
		return err
	}
	keys, name, q := v.keys, v.name, v.quorum
	if guarded(f, q) && os.Getenv(guard.Variable) == "" {
		return supervisor.Run(c.Context(), f, q, keys)
	}
	line, err := guard.Attach()
	if err != nil {
		return err
	}
	memory.Keep(c.Context(), offheap.Used, nil)
	set := metrics.NewSet()
	set.RegisterMetricsWriter(line.WriteMetrics)
	log := masterLog(f)
	go keyfile.Watch(c.Context(), keys, log)
	daemon.ShowStatus("reads its image and its changelog")
	m, err := master.Start(master.Config{
		Dir: f.Master.Dir, Keys: keys, Name: name, Version: version,
		ClientAddr: string(f.Master.Clients), ServerAddr: string(f.Master.Chunkservers), VIP: prefixes(f.Master.VIP),
		ID: q.ID, Peers: q.Voters, RaftAddr: q.Listen, HTTPAddr: string(f.Master.HTTP),
		Sync: f.Master.Sync, ImageEvery: time.Duration(f.Master.ImageEvery), ImagesKept: f.Master.ImagesKept,
		SessionLease: time.Duration(f.Master.SessionLease), RepairDelay: time.Duration(f.Master.RepairDelay),
		SessionKeep:     time.Duration(max(f.Master.SessionKeep, 6*f.Master.SessionLease)),
		StripeDelay:     time.Duration(f.Master.StripeDelay),
		RepairPerServer: f.Master.RepairPerHost, MinCopies: f.Master.MinCopies, Capabilities: f.Master.Capabilities,
		TrashTime: time.Duration(f.Master.TrashTime), TrashTimeMax: time.Duration(f.Master.TrashTimeMax), KeepTrash: !f.Master.TrashYields,
		TopologyFile: f.Master.Topology, ReadText: conf.ReadText,
		MemoryLimit: memoryLimit(f), TrashMemory: trashMemory(f),
		HistoryBytes: historyBytes(memory.Available()),
		UserName:     account.NewCache(account.Users).Name, GroupName: account.NewCache(account.Groups).Name,
		Concerns: line.Concerns, Metrics: set, Log: log, Stuck: daemon.Abort, Probed: testStall(q.ID),
	})
	if err != nil {
		return err
	}
	mon, err := monitor.Start(string(f.Master.HTTP), set, m.Ready)
	if err != nil {
		m.Close()
		return err
	}
	mon.SetHealth(m.Health)
	el, err := election.Start(election.Config{
		Settings: f, Quorum: q, Keys: keys, Dir: f.Master.Dir, Bind: string(f.Master.Gossip),
		Line: line, Log: log, Metrics: set,
		Meta:    gossip.Meta{Role: gossip.Master, Host: name, Version: version, Clients: portOf(m.ClientAddr()), Servers: portOf(m.ServerAddr()), HTTP: gossip.PortOf(mon.Addr)},
		Journal: m.Log(), Ready: m.Ready, Stalled: m.Stalled,
	})
	if err != nil {
		mon.Close()
		m.Close()
		return err
	}
	if el != nil {
		m.SetElections(el)
	}
	servePage(mon, m, v.token, log)
	log.Info("master is ready", "clients", m.ClientAddr(), "chunkservers", m.ServerAddr(), "http", mon.Addr, "dir", f.Master.Dir)
	defer daemon.Announce(mon.Addr, m.Health, func() string { return voterState(m.Log(), m.Ready) })()
	select {
	case <-c.Context().Done():
		log.Info("master stops")
		el.Leave()
	case <-m.Done():
	}
	el.Close()
	mon.Close()
	return m.Close()
}

// testStall lets a test hold up the loop: for as long as the directory VARVE_TEST_STALL has a file that is named by the
// number of this voter.
func testStall(voter uint64) func() {
	dir := os.Getenv("VARVE_TEST_STALL")
	if dir == "" {
		return nil
	}
	return func() {
		for syscall.Access(fmt.Sprint(dir, "/", voter), 0) == nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// voterState is the line of 'systemctl status'. ready is nil for a voter that never serves.
func voterState(log *journal.Log, ready func() error) string {
	switch s := log.Status(); {
	case s.Leader == 0:
		return "waits for a majority of the voters to elect a leader"
	case s.Leader != s.ID:
		return fmt.Sprintf("follows voter %d", s.Leader)
	case ready == nil:
		return "waits for a master to take over"
	case ready() != nil:
		return "applies its changelog before it leads"
	}
	return "leads"
}

// servePage adds the web page to the master's HTTP server. Without a token it is open.
func servePage(mon *monitor.Server, m *master.Master, token *web.Token, log *slog.Logger) {
	if token != nil {
		web.RegisterWithToken(mon.Mux, m, token, log)
		return
	}
	web.Register(mon.Mux, m)
	if addr, err := netip.ParseAddrPort(mon.Addr); err == nil && !addr.Addr().IsLoopback() {
		log.Warn("the web page shows the names of files, users and hosts to every host that reaches it; "+
			"make a token with 'varve init --http-token' and set master.http-token-file", "http", mon.Addr)
	}
}

func portOf(a net.Addr) uint16 { return gossip.PortOf(a.String()) }

// nameOr is the configured name of this host, or the one that it has.
func nameOr(configured string) (string, error) {
	if configured != "" {
		return configured, nil
	}
	return os.Hostname()
}

// masterLog begins a master's log, with the settings that may not mean what they seem to.
func masterLog(f *conf.File) *slog.Logger {
	log := daemon.Logger(f.Cluster.Log)
	moment.LogMinutes(log, "master.trash-time", f.Master.TrashTime)
	moment.LogMinutes(log, "master.trash-time-max", f.Master.TrashTimeMax)
	return log
}

// memoryLimit leaves a part of the memory to capabilities, buffers, and what no limit refuses, such as the trash.
func memoryLimit(f *conf.File) uint64 {
	all := uint64(memory.Available())
	return cmp.Or(uint64(f.Master.MemoryLimit), all-min(all/4, 2<<30+all/64))
}

func trashMemory(f *conf.File) uint64 {
	return cmp.Or(uint64(f.Master.TrashMemory), min(memoryLimit(f)/3, uint64(memory.Available()/4)))
}

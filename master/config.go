package master

import (
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/namelog"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/memory"
)

// Config says how a master runs. Dir, Key, ClientAddr and ServerAddr must be
// set; everything else has a default.
type Config struct {
	Dir        string // changelog and images; made if missing
	Key        []byte // of the cluster
	Name       string // in status
	Version    string // of the program, in status and handshakes
	ClientAddr string // host:port for mounts and tools
	ServerAddr string // host:port for chunkservers

	// ID is this master's number in the quorum of the changelog, default 1. With
	// Peers, the host:port of all voters on their port for each other by number
	// (this one's too), it is one of several: RaftAddr is where it listens for them.
	ID       uint64
	Peers    map[uint64]string
	RaftAddr string
	HTTPAddr string // of the web page, for status; "" for none

	VIP []netip.Prefix // the virtual addresses, which this master does not announce as its own

	Sync         string        // durability of the changelog: fsync (default) or quorum
	ImageEvery   time.Duration // between two images of the tree; default 1 h
	ImageEntries uint64        // log entries after which an image is due at the latest; default 1 M
	ImageBytes   uint64        // bytes of changelog files after which one is due, more when the image itself is larger; default 256 MiB
	ImagesKept   int           // default 3

	SessionLease time.Duration // how long a silent mount keeps its rights; default 10 s
	SessionKeep  time.Duration // after which a silent mount's session is closed; default 1 h, or 6 leases if longer
	RecallLimit  time.Duration // after which a mount that answers no recall is logged, or evicted if confined; default 2 min
	RightsLimit  int           // rights of one session above which the oldest are recalled; default 500,000
	Capabilities int           // of all sessions together, within which the master keeps; default 4,000,000

	RepairDelay     time.Duration // how long a lost chunkserver may come back; default 10 s
	RepairPerServer int           // repair orders in flight to a chunkserver, and from it, for each disk; default 4
	MinCopies       int           // fewest copies with which writing goes on; default 1
	ServerWait      time.Duration // how long a request waits for lost chunkservers; default 30 s
	Beat            time.Duration // between two beats of a chunkserver; default 1 s
	OrderLimit      time.Duration // a chunkserver that has not carried out an order by then has failed it; default 2 min
	RepairChunkSize uint32        // for simulations: bytes that repair assumes of each chunk; default: by its file
	NameLogBytes    int           // for simulations: of the changed names that are kept for a directory; default 1 MiB
	BalanceSettle   time.Duration // for simulations: how long rebalancing waits for reports of space; default 10 s
	StripeDelay     time.Duration // how long a chunk rests before it is coded, or its overlay folded; default 5 min
	StripeMin       uint32        // for tests and simulations: bytes from which a chunk is coded; default 1 MiB
	Disabled        optim.Set     // for simulations: optimisations that are off

	// Light is for tests that start many masters in one process. Changelog files have 1 MiB, which also limits an
	// entry, and a start forces no garbage collection.
	Light bool

	// TopologyFile names an mfstopology.cfg, or is empty. The leader loads it into a cluster that has never had a
	// map of racks, and later reports a difference. ReadText reads it, and must be set with it.
	TopologyFile string
	ReadText     func(name string) (string, error)

	TrashTime    time.Duration // how long removed files are kept in a cluster that is made now; default: not at all
	TrashTimeMax time.Duration // the longest that users other than root may set; default: no limit
	TrashMemory  uint64        // bytes of memory beyond which the trash is given up early; default: no limit
	KeepTrash    bool          // also when disks run full: else the oldest are given up early

	// MemoryLimit bounds the memory that the metadata needs, in bytes; default: only the host and the cgroup bound it.
	MemoryLimit uint64
	maxRecords  uint32       // default state.MaxRecords. For tests
	available   func() int64 // default memory.Available. For tests

	HistoryBytes int64         // most that the figures of the past take, in memory; default 16 MiB, which is enough for some dozens of disks
	historyEvery time.Duration // between two times that they are saved and fetched; default: as they need it. For tests
	clockSkew    time.Duration // of the wall clock at the start. For tests
	keepAttached bool          // a connected session never expires. For tests with short leases on a busy machine
	keepWriters  bool          // no repair revokes W. For tests whose mounts would return it without committing

	// UserName and GroupName name owners in the status, and must not block; "", or nil: the number stands for itself.
	UserName, GroupName func(id uint32) string

	Concerns func() []string // sentences of others on this host for status, while this master leads; nil: none
	Metrics  *metrics.Set
	Log      *slog.Logger

	// Stuck is called when the master has stood still for minutes, and should end the process; nil: it goes on waiting.
	Stuck func(error)
	// Probed is for tests that stall the loop, which calls it several times a second.
	Probed func()

	// Keys takes the place of Key, and follows a change of the cluster key.
	Keys *auth.Keyring
}

// withDefaults fills in what is not set and checks the rest.
func (c Config) withDefaults() (Config, error) {
	if c.Dir == "" || len(c.Key) == 0 && c.Keys == nil || c.ClientAddr == "" || c.ServerAddr == "" {
		return c, fmt.Errorf("master: directory, key and both addresses must be set")
	}
	c.Keys = auth.KeyringOf(c.Keys, c.Key)
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewSet()
	}
	def(&c.Name, "master")
	def(&c.Sync, "fsync")
	def(&c.ImageEvery, time.Hour)
	def(&c.ImageEntries, 1_000_000)
	def(&c.ImageBytes, 256<<20)
	def(&c.ID, 1)
	def(&c.ImagesKept, 3)
	def(&c.SessionLease, 10*time.Second)
	def(&c.SessionKeep, max(time.Hour, absentAfter*c.SessionLease))
	def(&c.RecallLimit, 2*time.Minute)
	def(&c.RightsLimit, 500_000)
	def(&c.NameLogBytes, namelog.DirBytes)
	def(&c.Capabilities, 4_000_000)
	def(&c.RepairDelay, 10*time.Second)
	def(&c.RepairPerServer, 4)
	def(&c.MinCopies, 1)
	def(&c.ServerWait, 30*time.Second)
	def(&c.Beat, time.Second)
	def(&c.OrderLimit, 2*time.Minute)
	def(&c.StripeDelay, 5*time.Minute)
	def(&c.StripeMin, stripe.MinLength)
	def(&c.HistoryBytes, 16<<20)
	def(&c.maxRecords, state.MaxRecords)
	if c.available == nil {
		c.available = memory.Available
	}
	if len(c.Peers) > 0 && (c.Peers[c.ID] == "" || c.RaftAddr == "") {
		return c, fmt.Errorf("master: voter %d must be among its peers %v and have an address for them", c.ID, c.Peers)
	}
	if c.TopologyFile != "" && c.ReadText == nil {
		return c, fmt.Errorf("master: ReadText must be set with TopologyFile")
	}
	if c.Sync != "fsync" && c.Sync != "quorum" {
		return c, fmt.Errorf("master: sync is %q, not fsync or quorum", c.Sync)
	}
	err := c.Disabled.AddEnv()
	return c, err
}

// def sets *v to d when it is its type's zero.
func def[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

package chunkd

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"
	"unicode"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/security/auth"

	"github.com/varvefs/varve/link"
)

// Config is what a chunkserver is told at start.
type Config struct {
	Dirs      []string // directories, made if missing, or block devices: one for each disk; with marks and labels
	Key       []byte   // of the cluster
	DataAddr  string   // listen here for data, host:port
	Advertise string   // where clients reach it; empty: as the master's connection and DataAddr say
	Masters   []string // host:port of the masters' chunkserver port
	HTTP      string   // its metrics address, for the master's status
	Host      string   // the name of its machine; empty: the advertised address stands for it
	Name      string   // what its machine calls itself, for people
	Rack      string   // of its machine; empty: as the master's map says
	Labels    string
	Version   string        // of the program
	Backend   string        // auto, uring or posix
	DiskKind  string        // auto, hdd or ssd
	Limit     uint64        // bytes to use in each directory; 0: what is free less a reserve
	Share     int           // stores that share the file system of each directory; 0: 1
	NoLending bool          // do not let mounts on this host read the disks themselves
	Scrub     time.Duration // in which all that is stored is read and checked, again and again; 0: never
	Lanes     int           // connections to the next server of chains, each the work of one core; 0: 1
	Memory    func() int64  // bytes that what is read for others may have at a time; nil: any number
	StartWait time.Duration // longest wait of Start for other disks when one serves; they follow one by one. 0: for all
	Metrics   *metrics.Set
	Log       *slog.Logger

	// IndexCache is the bytes that all stores together may cache of their indexes at a time, see segment.Config; nil:
	// each has its default.
	IndexCache func() int64

	// ReadCache is shared by the stores of all hard disks; nil: each has a small one of its own.
	ReadCache *blockcache.Cache

	// SSD is an existing directory, or a device, for the log and the second-level read cache of the hard disks; empty:
	// none. SSDSize is the bytes to use there; 0: four fifths of the room.
	SSD     string
	SSDSize uint64
	// SSDWrites is the bytes that the cache may write there in a day; 0: the size of the whole SSD.
	SSDWrites uint64
	// SSDIndex is the memory for the index of that cache, which limits its size; 0: as much as it needs.
	SSDIndex int64

	// State is a directory outside the disks, in which the server notes their mount points; empty: it does not.
	State string

	// Encrypt says which connections with mounts and other chunkservers are encrypted, beside those that they ask for.
	Encrypt link.Encryption
	// ZeroCopy passes large writes on to the next chunkserver without a copy.
	ZeroCopy bool

	// Addresses are announced beside the primary one, as host:port. Without them and without Advertise, the server
	// announces all on which it listens.
	Addresses []string
	// ClusterNetwork has the subnets in which other chunkservers are called while that works.
	ClusterNetwork []netip.Prefix

	// Rebalance is the percentage of their time for which disks move chunks to even out; 0: they do not.
	Rebalance int

	// For tests and for small machines; 0 means the default.
	SegmentSize       uint32        // bytes, see segment.Config
	ContainerSegments uint32        // see segment.Config
	IdleTimeout       time.Duration // of connections, see link.Config; default 5 s
	HopTimeout        time.Duration // longest wait for the next server of a chain; default 10 s
	DialTimeout       time.Duration // to other servers; default 2 s
	Beat              time.Duration // overrides what the master says
	SlowAfter         time.Duration // see segment.Config
	StopTimeout       time.Duration // longest wait for requests under way at Close; default 3 s

	opening      func(dir string) // for tests: called before a store is opened
	strangerTime time.Duration    // for which a connection lives whose credential shows no token; default 10 s
	logFinder    *wal.Finder      // for tests: takes the place of the one that looks at the paths of SSDs
	ssdAt        ssd.Location     // for tests: takes the place of the path SSD
	ssdWait      time.Duration    // longest wait of Start for a mistake in the SSD's settings to show; default 1 s

	// openDisk opens one of Dirs; tests replace it.
	openDisk func(dir, backend string, log *slog.Logger) (engine.Disk, error)

	// Keys takes the place of Key, and follows a change of the cluster key.
	Keys *auth.Keyring
}

const (
	readLane      = 64  // reads under way on one disk
	shallowLane   = 3   // instead on a hard disk, while a mount waits there for one small read after the other
	writeLane     = 2   // large writes that wait in the store of a hard disk, where nothing takes turns
	orderLane     = 64  // deletions and version changes under way
	digestLane    = 16  // checksums of whole chunks being computed
	replicateLane = 256 // orders for copies under way; the master limits them further
	reportBatch   = 16384
	copyBlock     = 1 << 20 // bytes of one read while a copy is made
	copyDepth     = 8       // such reads under way for one copy: what a hard disk reads with one seek
	copyWidth     = 32      // chunks of one order that are fetched at the same time
)

// maxHost is the length of the longest domain name.
const maxHost = 255

// checkHost refuses what is no name, and could not be shown in a table or as the label of a metric.
func checkHost(name string) error {
	odd := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && !unicode.IsSpace(r) &&
			!strings.ContainsRune(".-_:/[]", r)
	}
	if len(name) > maxHost || strings.ContainsFunc(name, odd) {
		return fmt.Errorf("chunkd.host %q: a name has up to %d bytes of letters, digits, spaces and . - _ : / [ ]",
			name, maxHost)
	}
	return nil
}

// Check returns the error for which Start would refuse the configuration before it looks at any disk.
func (c Config) Check() error {
	_, _, err := c.parse()
	return err
}

// parse checks the configuration, and returns it with its defaults and with plain paths in Dirs.
func (c Config) parse() (Config, dirList, error) {
	dirs, err := parseDirs(c.Dirs)
	if err == nil {
		c.Dirs = dirs.paths()
		c, err = c.withDefaults()
	}
	if err == nil {
		err = c.checkSSD(dirs)
	}
	return c, dirs, err
}

func (c Config) withDefaults() (Config, error) {
	if err := checkHost(c.Host); err != nil {
		return c, err
	}
	if err := checkRack(c.Rack); err != nil {
		return c, err
	}
	if err := checkAddresses(c.Addresses); err != nil {
		return c, err
	}
	if len(c.Key) == 0 && c.Keys == nil {
		return c, errors.New("no cluster key")
	}
	c.Keys = auth.KeyringOf(c.Keys, c.Key)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewSet()
	}
	c.Lanes, c.Rebalance = max(c.Lanes, 1), min(c.Rebalance, 100)
	if c.openDisk == nil {
		c.openDisk = open.Open
	}
	if c.Backend == "" {
		c.Backend = "auto"
	}
	def := func(d *time.Duration, v time.Duration) {
		if *d <= 0 {
			*d = v
		}
	}
	def(&c.IdleTimeout, 5*time.Second)
	def(&c.HopTimeout, 10*time.Second)
	def(&c.DialTimeout, 2*time.Second)
	def(&c.StopTimeout, 3*time.Second)
	def(&c.strangerTime, 10*time.Second)
	def(&c.ssdWait, time.Second)
	return c, nil
}

// diskBuffers is the memory for each of so many hard disks, see segment.Config.Buffers. All of them together get twice
// what is read for others may have.
func (c *Config) diskBuffers(disks int) int64 {
	if c.Memory == nil {
		return 0
	}
	return max(1, 2*c.Memory()/int64(max(disks, 1)))
}

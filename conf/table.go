package conf

// File is the whole configuration: a section for each role.
type File struct {
	Cluster Cluster `toml:"cluster" help:"What all roles of one cluster share."`
	Master  Master  `toml:"master" help:"The master: holds the tree and the changelog."`
	Metalog Metalog `toml:"metalogger" help:"The metalogger: holds the changelog, votes, and never serves."`
	Chunkd  Chunkd  `toml:"chunkd" help:"The chunkserver: stores chunks."`
	Mount   Mount   `toml:"mount" help:"The mount."`
	Changes Changes `toml:"changes" help:"The recorder of a feed of changes."`
}

// Cluster is read by every role and by the tools.
type Cluster struct {
	Masters []string `toml:"masters" default:"127.0.0.1:9421" check:"addrs 9421" help:"addresses of the masters' client port, HOST:PORT"`
	KeyFile string   `toml:"key-file" default:"/etc/varve/cluster.key" help:"file with the cluster key, made by 'varve init'"`
	Voters  []string `toml:"voters" default:"" check:"voters" help:"all masters and metaloggers as NUMBER=HOST:PORT of their port for each other (9419); empty: one master alone"`
	Name    string   `toml:"cluster-name" default:"varve" help:"name of the cluster, the same on all nodes; keeps the gossip of several clusters apart"`
	Seeds   []string `toml:"seeds" default:"" check:"addrs 9426" help:"nodes by which to find the others, HOST:PORT of their gossip port (9426); empty: the hosts of cluster.voters"`
	Log     string   `toml:"log" default:"info" check:"debug|info|warn|error" help:"least important messages to log"`
}

// Master is the section of 'varve master'.
type Master struct {
	Dir           string   `toml:"dir" default:"/var/lib/varve/master" help:"directory for changelog and images"`
	State         string   `toml:"state" default:"/var/lib/varve/master-state" help:"directory on the system's disk in which the mount point of master.dir is noted, so that the master does not start while it is not mounted; empty: only /etc/fstab counts"`
	Name          string   `toml:"name" default:"" help:"name in 'varve status'; empty: the host's name"`
	Clients       Addr     `toml:"clients" default:"0.0.0.0:9421" help:"listen for mounts and tools here"`
	Chunkservers  Addr     `toml:"chunkservers" default:"0.0.0.0:9420" help:"listen for chunkservers here"`
	HTTP          Addr     `toml:"http" default:"127.0.0.1:9425" help:"web page, /metrics, /healthz, /readyz; 0.0.0.0:9425 for other hosts too; empty: none"`
	HTTPTokenFile string   `toml:"http-token-file" default:"" help:"file with the token that the web page and /api ask for, made by 'varve init --http-token'; empty: they ask for none"`
	ID            int      `toml:"id" default:"0" check:"0..1000000" help:"this master's number in cluster.voters; 0: the one whose host is this one; without voters, that of its directory"`
	Raft          Addr     `toml:"raft" default:"" help:"listen for other voters here; empty: every address, at the port that cluster.voters says"`
	Gossip        Addr     `toml:"gossip" default:"0.0.0.0:9426" help:"listen for gossip here, TCP and UDP, if there are several voters; empty: none"`
	VIP           []string `toml:"vip" default:"" check:"prefixes" help:"virtual addresses that the leading master has, as ADDRESS/BITS, e.g. 10.0.0.10/32"`
	VIPInterface  string   `toml:"vip-interface" default:"" help:"network interface for the virtual addresses; empty: the one in the network of the first"`
	User          string   `toml:"user" default:"" help:"user to run as under its supervisor, which keeps the rights it was started with; empty: the same"`
	Sync          string   `toml:"sync" default:"fsync" check:"fsync|quorum" help:"acknowledge a change when a majority has it on disk (fsync), or when a majority has it written and the disk follows within 50 ms (quorum)"`
	ImageEvery    Duration `toml:"image-every" default:"1h" check:"0,1s.." help:"time between two images of the tree; 0: 1h"`
	ImagesKept    int      `toml:"images-kept" default:"3" check:"1..100" help:"images to keep"`
	SessionLease  Duration `toml:"session-lease" default:"10s" check:"0,100ms..24h" help:"how long a silent mount keeps capabilities that others want; locks six times as long; 0: 10s"`
	SessionKeep   Duration `toml:"session-keep" default:"1h" check:"0,100ms.." help:"how long a silent mount keeps its session, and all that no other mount wants; at least six leases"`
	MemoryLimit   Size     `toml:"memory-limit" default:"0" check:"0,1MiB.." help:"memory that the metadata may need, with room for images and a failover; at the smallest limit of all masters, new files fail with ENOSPC; 0: the host's or the cgroup's memory, less 2GiB and a 64th, or less a quarter if that is smaller"`
	Capabilities  int      `toml:"capabilities" default:"4000000" check:"1000..1000000000" help:"most inodes that all mounts together may cache, each counted once for every mount; one costs about 120 bytes of memory"`
	RepairDelay   Duration `toml:"repair-delay" default:"10s" check:"0,1ms.." help:"how long a lost chunkserver may come back before its chunks are copied anew; chunks with one copy left wait 1s; 0: 10s"`
	StripeDelay   Duration `toml:"stripe-delay" default:"5m" check:"0,1ms.." help:"how long a chunk of a class with an erasure code rests after a write before it is coded; 0: 5m"`
	RepairPerHost int      `toml:"repair-per-server" default:"4" check:"1..1000" help:"repair orders in flight to a chunkserver, and from it, for each of its disks"`
	MinCopies     int      `toml:"min-copies" default:"1" check:"1..9" help:"fewest copies with which a chunk is made or opened for writing; one that is being written goes on with those that are left"`
	Topology      string   `toml:"topology" default:"" help:"an mfstopology.cfg: it is loaded if the cluster has never had a map of racks; later 'varve status' reports a difference"`
	TrashTime     Duration `toml:"trash-time" default:"24h" check:"0,1s..1000000h" help:"how long removed files are kept in a cluster that is made now; 0: not at all. Later it is set for each directory"`
	TrashTimeMax  Duration `toml:"trash-time-max" default:"720h" check:"1s..1000000h" help:"longest trash time that users other than root may set"`
	TrashMemory   Size     `toml:"trash-memory" default:"0" check:"0,1MiB.." help:"memory for the names, inodes and attributes in the trash, beyond which it is given up early, 1MiB at least; 0: a quarter of the host's or the cgroup's memory, and at most a third of memory-limit"`
	TrashYields   bool     `toml:"trash-yields" default:"true" help:"when writes fill the disks, removed files are given up before their time"`
}

// Metalog is the section of 'varve metalogger'.
type Metalog struct {
	Dir    string   `toml:"dir" default:"/var/lib/varve/metalogger" help:"directory for changelog and images"`
	State  string   `toml:"state" default:"/var/lib/varve/metalogger-state" help:"directory on the system's disk in which the mount point of metalogger.dir is noted, so that the metalogger does not start while it is not mounted; empty: only /etc/fstab counts"`
	Name   string   `toml:"name" default:"" help:"name in 'varve status'; empty: the host's name"`
	ID     int      `toml:"id" default:"0" check:"0..1000000" help:"this metalogger's number in cluster.voters; 0: the one whose host is this one"`
	Raft   Addr     `toml:"raft" default:"" help:"listen for other voters here; empty: every address, at the port that cluster.voters says"`
	HTTP   Addr     `toml:"http" default:"127.0.0.1:9427" help:"/metrics, /healthz, /readyz; 0.0.0.0:9427 for other hosts too; port 0: any; empty: none"`
	Gossip Addr     `toml:"gossip" default:"0.0.0.0:9426" help:"listen for gossip here, TCP and UDP; empty: none"`
	Keep   Duration `toml:"keep" default:"24h" check:"0,1s.." help:"how long changelog and images are kept while the disk has room; 0: 24h"`
	Sync   string   `toml:"sync" default:"fsync" check:"fsync|quorum" help:"as of the master; the same on all voters"`
}

// Chunkd is the section of 'varve chunkd'.
type Chunkd struct {
	Dirs        []string `toml:"dirs" default:"/var/lib/varve/chunks" help:"directories or block devices (/dev/...), one for each disk, to store chunks in; a device is used whole, without a file system; labels follow in brackets, as in '/srv/a [fast]'; * before one drains it"`
	DirsFile    string   `toml:"dirs-file" default:"" help:"file with more entries of dirs, one a line, such as mfshdd.cfg; they replace its default"`
	Listen      Addr     `toml:"listen" default:"0.0.0.0:9422" help:"listen for data here"`
	Advertise   Addr     `toml:"advertise" default:"" help:"primary address, which mounts and other chunkservers try first; empty: that of its connection to the master, or the host's own if that is a loopback address"`
	Masters     []string `toml:"masters" default:"127.0.0.1:9420" check:"addrs 9420" help:"addresses of the masters' chunkserver port, HOST:PORT"`
	HTTP        Addr     `toml:"http" default:"127.0.0.1:9428" help:"/metrics, /healthz, /readyz; 0.0.0.0:9428 for other hosts too; port 0: any; empty: none"`
	Gossip      Addr     `toml:"gossip" default:"" help:"listen for gossip here (usually 0.0.0.0:9426), TCP and UDP; empty: none"`
	Backend     string   `toml:"backend" default:"auto" check:"auto|uring|posix" help:"how disks are driven"`
	DiskKind    string   `toml:"disk-kind" default:"auto" check:"auto|hdd|ssd" help:"what the disks are; auto: as the kernel says of each, but virtual disks and ZFS count as ssd"`
	Limit       Size     `toml:"limit" default:"0" check:"0,64MiB.." help:"bytes to use in each directory; 0: what the file system has, less a reserve"`
	Share       int      `toml:"share" default:"1" check:"1..1000" help:"stores on the file system of each directory: each counts its part of what is free as its own"`
	IndexCache  Size     `toml:"index-cache" default:"0" check:"0,4KiB.." help:"memory for the extent maps and checksums of all disks, of which a TiB of large files has a GiB; the others are read when needed; 0: an eighth of the host's or the cgroup's memory"`
	ReadCache   Size     `toml:"read-cache" default:"0" check:"0,16MiB.." help:"memory for data that was read from hard disks, and for read-ahead; it shrinks while memory is short; 0: a quarter of the host's or the cgroup's memory, or an eighth if that is below 2GiB"`
	SSD         string   `toml:"ssd" default:"" help:"existing directory on an SSD, or a whole device by its name in /dev/disk/by-id, that serves all hard disks as a log for small synced writes and as a second read cache; empty: none"`
	SSDSize     Size     `toml:"ssd-size" default:"0" check:"0,64MiB.." help:"bytes to use there, of which the logs get 32MiB for each disk and four more, but at most a quarter and 1GiB; 0: four fifths of the room"`
	SSDWrites   Size     `toml:"ssd-writes" default:"0" check:"0,64MiB.." help:"bytes that the read cache may write there in a day, which bounds the wear; 0: the size of the SSD's file system or device"`
	SegmentSize Size     `toml:"segment-size" default:"0" check:"0,4MiB..64MiB" help:"size of the segments of new stores, from 4MiB to 64MiB and rounded down to MiB; a store needs room for 16 of them; 0: about 16MiB, less under a limit below 4GiB"`
	Scrub       Duration `toml:"scrub" default:"168h" check:"0,1s.." help:"time in which everything stored is read and checked, again and again; 0s: never"`
	Rebalance   int      `toml:"rebalance" default:"20" check:"0..100" help:"percent of their time for which disks with equal labels move chunks to even out; 0: never"`
	State       string   `toml:"state" default:"/var/lib/varve/chunkd" help:"directory in which the mount points of the disks are noted, so that none is filled while its disk is not mounted; empty: none"`
	AwaitDisks  bool     `toml:"await-disks" default:"false" help:"wait for a disk instead of exiting when none can be used; the systemd unit sets it"`
	Lend        bool     `toml:"lend" default:"true" help:"let mounts on this host read the disks themselves: they get descriptors for reading"`
	EncryptData string   `toml:"encrypt-data" default:"off" check:"off|remote|all" help:"encrypt chunk data for mounts and other chunkservers: on other hosts (remote), on this one too (all), or only for those that ask (off)"`
	ZeroCopy    bool     `toml:"zero-copy" default:"false" help:"pass large writes on to the next chunkserver without a copy, unless they are encrypted; compare the processor time on your network"`
	Host        string   `toml:"host" default:"" help:"name of this machine: copies of a chunk go to different hosts; empty: the advertised IP address"`
	Rack        string   `toml:"rack" default:"" help:"rack of this machine, as in r7 or dc1|row2|r7; empty: as 'varve topology' says"`
	Labels      string   `toml:"labels" default:"" help:"labels of this server for storage classes: words or letters A to Z, separated by commas"`

	Addresses      []string `toml:"addresses" default:"" check:"addrs 9422" help:"further addresses, HOST:PORT (9422), for peers that do not reach the primary one; empty: all on which it listens, or none if advertise is set"`
	ClusterNetwork []string `toml:"cluster-network" default:"" check:"networks" help:"subnets for the traffic between chunkservers, as in 10.1.0.0/16; while they fail it takes the other addresses; empty: the primary addresses"`
}

// Mount is the section of 'varve mount'.
type Mount struct {
	HTTP        Addr     `toml:"http" default:"" help:"/metrics, /healthz, /readyz; empty: none"`
	WriteBuffer Size     `toml:"write-buffer" default:"0" check:"0,8MiB.." help:"memory for data not yet written, at most; less where memory is short; 0: 128MiB for each core, from 512MiB to 8GiB"`
	ReadAhead   Size     `toml:"read-ahead" default:"0" check:"0,4KiB.." help:"largest read-ahead of one file; less where memory is short; 0: 1MiB for each core, from 16MiB to 64MiB, and on hard disks three quarters of the cache, up to 1GiB"`
	Cache       Size     `toml:"cache" default:"0" check:"0,64KiB.." help:"memory for data read, at most; less where memory is short; 0: a 128th of the host's memory, from 256MiB to 8GiB"`
	MaxDirty    Duration `toml:"max-dirty" default:"1s" check:"0,1ms..1h" help:"how long written data may wait, ten times as long in a stream that is erasure-coded; 0: 1s"`
	Timeout     Duration `toml:"timeout" default:"0s" check:"0,10ms.." help:"give up an operation after this time with an error; 0: wait as long as it takes"`
	EncryptData string   `toml:"encrypt-data" default:"off" check:"off|all" help:"encrypt chunk data on all connections (all), or only where the chunkserver or the credential asks for it (off)"`
	ZeroCopy    bool     `toml:"zero-copy" default:"false" help:"send large writes without a copy, unless they are encrypted; compare the processor time on your network"`
	Options     string   `toml:"options" default:"" help:"mount options, as with -o"`
	Credential  string   `toml:"credential" default:"" help:"file of 'varve client add' to mount with, in place of the cluster key and the masters; empty: client.credential in the directory of cluster.key-file, if only that is there"`
	State       string   `toml:"state" default:"/var/lib/varve/mount" help:"directory for what must survive a killed mount process; empty: changes of names wait for the master"`
}

// Changes is the section of 'varve changes record'.
type Changes struct {
	To   string   `toml:"to" default:"" help:"directory in the file system that the feed of changes is written to, such as /audit; it is made if it is missing"`
	Of   string   `toml:"of" default:"/" help:"directory in the file system whose changes are recorded"`
	Keep Duration `toml:"keep" default:"720h" check:"1s.." help:"how long records are kept"`
	Dir  string   `toml:"dir" default:"" help:"directory of a metalogger or master on this host, whose changelog is read; empty: metalogger.dir if that has one, else master.dir"`
}

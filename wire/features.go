package wire

import "github.com/varvefs/varve/codec"

// Features are parts of the protocol and of the stored formats that not every released version has. The two ends of a
// connection agree on those that both have in the handshake; link.Conn.Has reports them, and a Fields method sees them
// through its codec. CONTRIBUTING.md shows how a message gets a new field.
type Features uint64

// The features. The numbers are on the wire: append only.
const (
	Trash             Features = 1 << iota // removed files are kept for a while
	FileFlags                              // immutable, append-only and the like
	Quotas                                 // limits for directories, users and groups
	Snapshots                              // chunks that several files have
	Punches                                // lost chunks are taken from files
	Maintenance                            // chunkservers may be away for a while
	Disks                                  // the changelog has the disks of chunkservers
	CheckedCopies                          // snapshots follow all rules of cp -a
	ExactQuotas                            // quotas count the filled pages of files, and open files without a name
	TrashV2                                // the trash records which process removed a file
	BindRoots                              // the master confines tools below Asker.Root
	PeerNames                              // the called side gives its name in the handshake
	Holes                                  // images have the filled pages of sparse chunks
	Notes                                  // chunkservers store a Note with a write
	CreateCaps                             // the master grants W on every new inode for which Make.Want asks
	Negotiation                            // the handshake carries features, and messages can grow
	DiskStates                             // Disk says that it is being opened, and how late its scrubber is
	BatchedRepair                          // chunkservers take ReplicateMany, and a Read can be background work
	Hosts                                  // Register names the host of a chunkserver
	Drains                                 // the changelog has the disks and chunkservers that are drained
	Events                                 // the changelog has a log of events, and Admin names who asks
	Topology                               // racks and labels by command; Register and Beat name the rack; ChunkLoc has distances
	DiskPlacement                          // copies name their disks, and the master chooses, drains and moves between disks
	CopyLimits                             // the changelog has limits for repair and moves
	Classes                                // the changelog has storage classes, and StatDir goes by them
	FaultAddresses                         // a Fault says at which address it was measured
	ReadOnlyDisks                          // Disk says that it is only read
	ClassSpace                             // Attr names its class, PingReply has room by class, and the disks of a lease can be binding
	Credentials                            // mounts can come with a credential in place of the cluster key, and are confined by its rule
	TLS                                    // connections can be encrypted
	Stripes                                // chunks can be erasure-coded
	Reassignment                           // the changelog says when the notes of a dead writer have been read
	Substitutes                            // a lost chunk is salvaged for one of the files that share it
	Marks                                  // chunkservers keep how far the changelog has come, and the changelog has the terms of leaders
	Healing                                // stripes are verified on request, and copies are compared and healed block by block
	Reclaim                                // work that frees space may fill a disk beyond its size
	Trims                                  // chunkservers take TrimMany, and copy no bytes behind Valid
	Origins                                // copies say which chunk they replace, and a recovered master adopts them
	Families                               // chunks that share bytes go on sharing them when they are copied
	ClockSteps                             // the changelog has the steps of the leader's clock
	TenantTrash                            // the trash keeps the tenants of directories apart
	HealthChecks                           // heartbeats have the health checks that fail
	LongSessions                           // the changelog has the roots of sessions, and which of them have expired
	Footprints                             // mounts acknowledge no link or extended attribute that a limit can refuse
	ReadOnlySnapshots                      // the changelog has read-only snapshots, and mounts take the numbers of the inodes in them
	Mirrors                                // snapshots can be sent and received
	Successors                             // another process of a mount can go on with its session

	// From here on each release has one feature for all that it adds, since the bits are few.

	Release5 // what came with 0.5.0
	Release6 // what came with 0.6.0
	Release7 // what came with 0.7.0

	endOfFeatures
)

// Supported are the features of this version.
const Supported = endOfFeatures - 1

// Has reports whether all of want are there.
func (f Features) Has(want Features) bool { return f&want == want }

// has reports whether a message that goes through c has the fields that came with a feature.
func has(c *codec.Codec, f Features) bool { return c.Has(uint64(f)) }

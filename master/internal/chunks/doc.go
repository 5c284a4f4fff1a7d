// Package chunks is the master's manager of chunks and chunkservers. It is the only caller of package placement.
//
// The master's loop owns a Manager and calls it; there are no locks. The Manager sees the loop through Host, and a
// chunkserver through Conn. It lives for one term as standby or leader: Lead and StepDown return its successor. Nothing
// here is stored: chunkservers report their copies again to every master.
//
// # Parts
//
// Each part owns its state, and knows only parts that stand above it in this list.
//
//	Servers       the chunkservers: connection, address, last heartbeat, load of the disks
//	Rollback      whether this master's changelog is older than what chunkservers have seen
//	orders        requests to chunkservers, with their time limits
//	Tokens        signs chunk tokens, and voids those of credentials when a lease ends or a file leaves their root
//	Replicas      where the copies of each chunk are, and in which state
//	locator       the host, rack and labels of each chunkserver, and how far it is from a mount
//	Disks         the inventory of disks, and those that are away
//	Topology      racks, labels and names of hosts in the changelog, and the commands that set them
//	Health        chunkservers and paths that are sick but not dead
//	Capacity      whether a class can be met, and how much fits under it
//	Freeing       the space of deleted chunks that no heartbeat has reported yet
//	Coding        whether the cluster can make stripes
//	finder        the chunks whose form is not that of their class, in a bounded backlog
//	reclassifier  the chunks whose goal or rule has changed, on their way to placement and the finder
//	Placer        the choice of chunkservers for a new chunk
//	reservations  the numbers under which parts of stripes are being written
//	origins       has copies say which chunk they replace, and gives rebuilt parts the numbers of the lost ones
//	recoder       has a chunkserver make new parts or copies, and enters them in the changelog
//	Verifier      has stripes read whose parts may not fit to each other
//	comparer      has the digests of chunks at rest taken
//	Audits        disks that were set back, and their copies that lack writes
//	trimmer       frees what truncations have cut off chunks
//	Replicator    copies that are made, verified and deleted in the background, and parts that are rebuilt
//	Recovery      lease recovery: ends the leases of dead writers
//	clones        copy-on-write of chunks that files share
//	renumberer    the same for a chunk that files have shared, or whose versions run out
//	versions      replica recovery: a new version for the copies of a lease, after one has failed
//	absences      the leases that may depend on a chunkserver that is down, for the next leader
//	Converter     codes chunks, folds overlays, and makes copies of stripes again
//	Streams       the parts that mounts write themselves
//	Leases        grants, renews and ends leases
//	Limits        how fast chunks are repaired and moved
//	Reserve       the space that a repair leaves free if it cannot fit
//	Maintenance   chunkservers whose absence starts no repair
//	Revocations   tells chunkservers which credentials are revoked or changed
//	Registry      registration, reports and heartbeats, and their takeover by a new leader
//	Census        counts and descriptions for the status
//	Drains        chunkservers and disks that are emptied, and when they can be removed
//	Decommission  chunkservers and disks that leave for good
//	Adopter       after a recovery: the chunks that the lost history has made of those that files lack
//	Unknown       what else that has left, until the operator has it deleted
//	Salvage       files with chunks that have no valid copy
//	ClassCensus   counts of chunks by class, and what each class survives
//
// What a chunk should have is decided by package class, where it goes by Placer, and when it is copied by Replicator.
//
// # A repair
//
// Registry.Disconnected marks a chunkserver as down in placement. When the repair delay is over, Manager.Tick gets an
// order from placement for each chunk that is short of a copy, as far as the chunkservers have capacity. Replicator
// sends it to the target, those for small chunks in batches. The target reads from a chunkserver with a valid copy.
// Replicator hands each result back to placement, and asks it for more orders. Before it sends one it asks the source
// whether the chunk shares bytes with others, and has placement decide again if so.
//
// # A conversion
//
// Leases.Ended puts a chunk whose class has a code into the backlog. When it has rested, Converter gets its targets
// from placement, and the recoder logs ReserveParts, sends Recode to one chunkserver, checks that all targets still
// have their parts, and logs SetStripe. That frees the chunk's number, so its copies are deleted. A failure, or a
// lease, ends with DropParts instead; after the end of the term the next leader logs that.
package chunks

// Package client is the library through which a host uses a Varve file system:
// POSIX-like calls on inodes in front, the protocol of package wire behind.
// Package fuse serves the kernel's requests with it, and keeps the kernel's caches coherent; package fsys adds paths and
// permissions for other programs (docs/reference/library.md).
//
// # Files
//
//	the client        api.go client.go session.go background.go waits.go ask.go memory.go metrics.go activity.go
//	access control    credential.go keys.go exports.go rule.go extra.go throttle.go
//	inodes            node.go cond.go table.go host.go owner.go attrs.go sets.go atime.go xattr*.go
//	                  resized.go filedata.go
//	capabilities      rights.go recall.go glimpse.go notify.go pages.go idle.go cached.go shed.go
//	                  revalidate.go
//	names             names.go dir.go dircache.go prefetch*.go packed.go make.go changes.go snapdir.go
//	async operations  async.go await.go numbers.go intentfile.go resume.go
//	open files        file.go hold.go failure.go lock.go lostlock.go allocate.go copyrange.go share.go
//	successors        save.go suspend.go successor.go inherit.go losses.go lossreport.go lostnames.go
//	reading           reading.go ranges.go layout.go nextchunk.go seek.go
//	writing           writeback.go buffers.go pacing.go send.go parts.go small.go newfiles.go readback.go
//	                  splitwrite.go epoch.go
//	chunkservers      health.go routes.go
//	fsync and close   syncorders.go syncmany.go mountloss.go deliver.go receive.go shutdown.go
//	space and quotas  space.go reserve.go statfs.go holes.go quota.go accounts.go bill.go pagemap.go
//
// # What is kept here, and by what right
//
// The master lends capabilities on inodes (inode.Rights): under R attributes,
// extended attributes, symlink targets, chunk locations and blocks of data are
// kept, under D the names in a directory and their absence, under W the size,
// the times and unwritten bytes are this client's alone, and under a shared W the bytes of the chunks that it has
// acquired. Everything hangs at a
// node of the table. A capability is good while the session's lease lasts (package
// client/session); it goes when the master revokes it (package client/caps).
//
// Grants and revocations are noted in the order in which the master sent them. For each
// revocation a goroutine then waits for the uses that have begun, sends and commits what was written under W,
// makes the kernel forget, and answers. These sequences, and those of acquiring, committing, fsync and truncation, stand
// in package internal/mount/fileproto, and those that change names and release inodes in internal/mount/nameproto. The
// simulation runs both; host.go and owner.go connect them.
//
// What the kernel keeps is taken back through Notifier. The kernel may want a request
// answered first that waits for a capability, and so for another mount, which may wait for our
// answer to its revocation: so a Notifier waits for the kernel only for a limited time.
//
// A client with a credential refuses what its rule forbids before it answers anything (rule.go).
//
// # Written data
//
// A write is copied into dirty extents. They are sent when they are full, when they are Config.MaxDirty
// old, when memory is short, and by Flush, Sync and recalls. What is sent when, under which lease, and once
// more when a replica fails, is decided by package writeback; writeback.go carries that out, on the
// goroutine of whoever waits for it where there is one. Small files that are closed within a moment leave together (small.go).
// Streams share the memory for written data (buffers.go), and the master is told when new files tend to be small (newfiles.go).
// Size, mtime and the end of leases are told by Commits, many files in one. Deliver has
// all of this done at once for files that are closed. Where space is short, a write reserves
// its space on the chunkservers before it is answered (reserve.go).
//
// # Reading
//
// Bytes that are not written here come through package reader, which keeps some of them as long as
// R is held. reading.go tells it what it must know of a file, and what to drop.
//
// # Memory
//
// Each purpose has its share of what the process may use (package limits): writes wait when theirs is
// full, a block that does not fit is not made, names and inodes are forgotten. What is in work
// is never waited for by the very work that would free it: a write waits before it holds anything.
//
// # Locks
//
// Order: cachePager.mu and Client.shedding; the locks of names in package nameproto, which last for a call; mountLosses.mu.
// Then the lock of a File's stream.
// Then node.mu, then one of table.mu, budget.mu, newFiles.mu, Client.taskMu, nameproto.Mount.mu, smallFiles.mu, prefetcher.mu,
// inactive.mu, Client.runMu and the locks of packages session, reader and servers, none of which is held while another of them is taken, but
// for table.mu before activeSet.mu, prefetcher.mu and cache.mu of reader, and what the comment of reader says: lenders.mu before the lock of
// servers, and lender.mu before Client.runMu. No two nodes' mu are held together.
// From node.mu on, none is held while waiting for the network, for memory or for the
// kernel; node.await releases node.mu. Read goroutines of connections take them.
//
// Releasing node.mu starts the effects that package writeback has asked for meanwhile (nodeLock).
package client

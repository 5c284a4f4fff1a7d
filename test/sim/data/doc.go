// Package data runs whole clusters with user data from a seed: mounts whose programs write,
// truncate, punch holes, sync and read the same files, masters and chunkservers, joined by
// a network, on disks, all of which fail. Everything happens in one goroutine at a time and in an
// order drawn from the seed, so that a failure happens again.
//
//	make sim FROM=1 TO=2000
//	VARVE_SIM_FROM=1234 VARVE_SIM_TO=1234 VARVE_SIM_TRACE=1 go test ./test/sim/data -run 'TestSeeds$' -v
//
// What is real: the loop of package master with all that it knows (master.Manual) on a real
// changelog (journal.Manual), the segment stores (segment.Manual) on engine/sim, connections but
// for sockets (link.Manual), the chunkserver's rules and orders (internal/chunkd/replica), and of the mount the
// packages that decide about written data, capabilities and locations (client/writeback, client/caps, internal/mount/layout),
// and about reconnection (internal/mount/reconnect), and the protocol of a file (internal/mount/fileproto, internal/mount/revoke),
// and that of names and open files (internal/mount/nameproto, internal/mount/lifecycle).
//
// What is modelled is the code around those that consists of goroutines, locks, timers and sockets:
//   - Of package chunkd: dispatching requests, joining the answers of disk and chain to a write, the hop timeout,
//     connections to peers, the loop that registers and beats, and the reads behind a copy or a digest. A server has
//     one disk, so failing, arriving and duplicate disks are left to the tests of chunkd, as are space reservations,
//     the write backlog, short-circuit reads and the expiry of notes.
//   - Of package client: dialing and pings, the book of locks, reads, and the sending of writes and syncs.
//   - Of the kernel and package fuse: cached and mapped pages, sizes, and their invalidation (pagecache.go).
//
// Elections, virtual addresses and images are the business of package sim; here a master that dies is replaced by
// itself, or by the vote of the others.
//
// The goroutines of a process are fibers (seed.Life): each runs until it waits. So the models
// read like the code that they follow.
//
// Beside parts that die there are parts that are sick (sick.go); health.go is what mounts do about them.
//
// Chunkservers may share a machine; machines.go says where copies must lie then.
//
// In half of the runs an operator drains, removes and adds chunkservers, changes labels, racks and classes, and has the
// master rebalance (operator.go). placed.go says what must be true of copies meanwhile, and where they must end up.
//
// In worlds of every kind, mounts and masters may disable optimisations (disabled.go).
//
// TestSeeds/credentials has worlds of a second kind (access.go). All mounts but one have credentials, which an operator
// narrows and revokes while directories and files are moved out of their roots, often together with a failover or a new
// connection or session. These mounts also take locks, and make async metadata operations (maker.go).
// The master's gate and the rules of tokens and mappings are real. Modelled are what package client does
// around them (guest.go, locks.go) and the chunkserver's table of revocations; a key is believed without a
// handshake, and no process finishes the intent log of a killed one. confined.go says what must be true.
//
// TestSeeds/stripes has worlds of a third kind (coding.go), whose classes have small erasure codes and code chunks soon
// after each write. Programs write streams and punch whole units (visits.go), the operator changes between codes and
// copies, and faults strike between the steps that make a stripe. Chunkservers are destroyed and parity is spoiled, as
// far as the codes must survive that (losses.go). Packages recode and readplan and the coding in client/writeback are
// real; serverrecode.go, readstripe.go and writestripe.go model what surrounds them. No stream fills a whole chunk.
// striped.go says what must be true of parts.
//
// In these three kinds truth.go says what must be true of every byte, size and time of writing, and when.
//
// TestSeeds/disasters has worlds of a fourth kind (disasters.go): small ones, in three racks, with stripes and snapshots.
// In place of the nemesis and the programs, one fiber plays the user (user.go), the operator and one or two disasters:
//   - setbacks.go: all machines lose power, and some may stay off; masters or a chunkserver start from earlier copies
//     of their disks; the metadata is restored from a backup.
//   - wrecks.go: blocks decay in all copies; hosts and racks are lost; a part comes back that was rebuilt.
//   - space.go: files are truncated, snapshots are moved, and small disks are filled.
//
// ledger.go says what files must contain afterwards, and which may be lost. promises.go says what the disks must have
// when status is good, and all that they may have at rest.
//
// TestSeeds/snapshots has worlds of the first, third and fourth kind under read-only snapshots (snaps.go, snapsite.go).
//
// TestSeeds/sharing has worlds without faults in which mounts contend all the time (sharing.go). Each call must end within
// a bounded number of hand-overs.
//
// TestSeeds/parallel has worlds of the first three kinds, also under snapshots, in which mounts mostly write the same files
// and so share W (parallel.go).
//
// TestSeeds/warm has worlds of the first two kinds in which programs rest with full caches, leaders fail often, and mounts
// are lost or delayed with them (warm.go).
//
// TestSeeds/kept has sites in which a second mount keeps cached bytes without a capability, while files change in ways
// that their attributes do not show, and masters fail or are set back (kept.go).
//
// TestSeeds/ssds has worlds of the first and fourth kind whose chunkservers acknowledge writes from a log on an SSD, which
// ssd.go models. SSDs fail, or are missing or outdated after a crash, or all are late after a power cut (ssdwait.go).
// ssdsite.go says which files may be lost, and how.
//
// TestSeeds/names has worlds without chunkservers, in which programs look up, list and change the same few names, with and
// without waiting for the master (naming.go). Mounts return and regain their capabilities, and live through failovers and
// restored backups. The cache of names is real (internal/mount/dircache); names.go models the calls that read it, and nametruth.go
// says what it must answer.
//
// TestSeeds/lives has worlds of the first kind whose programs remove and replace files that are open, dirty or hard-linked,
// with and without a trash (lives.go). lifetruth.go says what must be true of open files, and of names and their bytes.
//
// Situations that few seeds reach have scripted scenarios (scenario_test.go, disasters_test.go, names_test.go,
// lives_test.go, ssd_test.go, marks.go).
package data

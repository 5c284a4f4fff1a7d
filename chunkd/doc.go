// Package chunkd is the chunkserver: it keeps copies of chunks on its disks,
// serves their bytes to mounts and to other chunkservers, and carries out the
// masters' orders.
//
// cmd starts it with [Start]. It calls link for all connections, one
// segment.Store for each disk for all storage, and nothing of the master: what
// it may serve is decided by signed tokens, versions and epochs. Those rules, and
// the steps of each order, are package replica; host.go connects it to the disks.
//
// The rooms of the package:
//
//   - shelf: the disks; which one has a chunk, what happens when one fails, is slow, or comes back.
//     Its placer draws the disk for a new chunk.
//     Its roles say which disks drain, and what labels each has.
//   - ssdPath: where package ssd finds the SSD that serves the hard disks as log and cache.
//   - transfer: copies chunks from one disk to another, for a master's order or for the rebalancer.
//   - recoder: gives package recode the disks and the other chunkservers, for one order. The buffers of all such orders
//     share a budget.
//   - comparer: does the same for package changes, for one request of a sender of snapshots.
//   - intake: disks on their way to serving, at the start, after a reload, or when they are put back.
//   - logWait: a disk that waits after a crash for the log on its SSD, or for the master's order to discard that.
//   - fence: the locks around the fencing of package replica, and the persisted epoch.
//   - guests: the mounts that have come with a credential instead of the cluster key, and which of them are revoked.
//   - throttle: the limits of credentials, for which it pays the leader.
//   - gate: requests of mounts and of other chunkservers, and which of them guests may make. A write is handed to
//     the store on the connection's read goroutine, so that writes of one
//     connection keep their order; everything that waits for a disk runs in a
//     lane, a bounded crew of goroutines, at which mounts take turns.
//   - backlog: a queue for each chunk with large writes, which keeps their order without holding up the connection.
//   - reservations: space for what mounts have accepted and not yet sent, where a disk is
//     nearly full.
//   - lending: for mounts on this host: where bytes lie, and descriptors of the disks' files
//     for reading, which they are handed through package handover.
//   - peers: connections to the next servers of chains. They are apart for each
//     address and each length of the remaining chain, so that back-pressure only
//     ever waits for a shorter chain and never in a circle.
//   - probes: timed writes for mounts that compare disks, and for the return of one that was slow.
//   - agents: one for each master: register, report, beat, serve orders.
//
// Writes. A write is forwarded first and stored second. It is answered when the
// store has accepted it and the next server has answered; with Sync when the
// store has it on disk. A next server that fails or is silent for
// Config.HopTimeout is named in the reply and never holds it longer.
//
// Lock order: a chunk that a write holds, or a shard of the fence before reservations.mu or placer.mu before the store; peer.mu before link. All
// other locks are leaves. No lock is held while a network answer is waited for.
package chunkd

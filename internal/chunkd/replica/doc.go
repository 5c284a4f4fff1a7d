// Package replica holds a chunkserver's rules: which reads and writes a replica admits, how the master's orders change
// it, and what the master is to learn. Package chunkd runs them on real disks and connections, and test/sim/data runs
// the same ones in simulated clusters.
//
// The package is pure: it has no clock, lock or goroutine, and reaches disks only through [Host] and [Disk].
//
// # Writes
//
// The chunkserver drives a write, which must neither allocate nor wait here. It asks in this order:
//
//  1. [CheckWrite]: the message is well-formed.
//  2. [CheckToken], [AdmitWrite]: a master has granted the lease. A newer epoch in the token is stored. For a mount
//     with a credential, [CheckBinding] and [ConfineWrite] come between them.
//  3. [NextHop]: the write is forwarded down its chain; [HopFailure] names a server that does not take it.
//  4. [Fence.Writable]: no order is changing the replica, and its lease has not been closed.
//  5. [PlanWrite], [Change.CheckEpoch]: the replica has a version of the lease, or may be created.
//
// # Orders
//
// [Execute] carries out one order from the epoch check to the reply. [Changes] collects the results for the masters.
//
// # Stripes
//
// A [RecodeHost] runs package recode. Its own targets go through [BeginPart] and [CommitPart]; those of other
// chunkservers arrive as writes with a [PartToken]. [SparseSpan] is the rule for reads of an overlay.
//
// # Disks that were rolled back
//
// An [Auditor] for each disk has the leader judge the replicas that were being written when the disk was last in use.
//
// # Moves
//
// [Move] takes replicas to another disk of the chunkserver, on a master's order or as a [Rebalancer] plans.
//
// # Fencing
//
// An order of an epoch below the highest one seen is refused. A write of such an epoch is refused if it would create a
// replica or raise its version: that is the effect of a lease of which the new master may not know. A write to a
// replica that has the lease's version goes on, since granted I/O does not wait for a master; the version fences it.
// After a Digest or a ReadNote, writes at the replica's version are refused for good: the master considers the writer
// dead, and what it has compared must not change.
package replica

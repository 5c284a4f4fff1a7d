// Package writeback decides what becomes of the written bytes of one file until every replica has
// them on disk and the master knows of them. It is a pure machine: package client tells it what has
// happened, gives it the time, and carries out what it asks for. It has no clock, no socket, no
// goroutine and no lock; whoever calls it holds the lock of the file's node.
//
// A File has Chunks. A write is copied into dirty extents of a chunk. An extent that is ready is sent
// under a write lease; from then on its bytes do not change. It stays here, in flight, accepted or
// durable, until all replicas have it on disk and nothing older lies under it, so that replica recovery
// can send it again.
//
// What is to be done comes out in two ways:
//   - Effects (File.Take) are begun before the lock is let go: somebody has to work on a chunk, the
//     background has something to do, whoever waits has to look again, bytes are lost.
//   - Steps (Chunk.Next) are what the one who works on a chunk does next, without the lock: ask for a
//     lease, send, pause, find out which replicas answer, have the master drop some. The outcome is
//     told (Granted, Connected, Answered, Probed, Dropped), and Next says what follows from all that is
//     known by then. So nothing that has changed during a step is missed.
//
// Under a lease that allows it, a stream is coded here: its extents are held back until the chunk is full
// (holdback.go), and then go into the parts of a stripe instead of to replicas (coding.go, Encoder). All other writes
// to a coded chunk go to its replicas, which are an overlay over the stripe; only holes need care there (punch.go).
//
// The master learns of size, times and ended leases by Commits (Compose, Committed). A Commit and a
// truncation keep each other out (Claim).
//
// When the capability W is lost the leases go with it, and what is not told is stranded: it is written
// after all if W comes back before anybody else has changed the file (LostW, RegainedW). For that,
// durable bytes that no Commit has covered are retained (retain.go). A file whose changes were all synced loses
// nothing if another mount has changed it (secured.go).
package writeback

// Package transport mounts, reads the kernel's requests from /dev/fuse and writes the answers. Package fuse is its
// Handler.
//
// A loop reads requests (loop.go), one goroutine at a time (leader.go). That waits awake for a moment when it has just
// answered (spin.go), or stays on the processor of a caller that calls again and again (affinity.go). When requests of
// several callers wait it takes them all, and one system call sends their answers and reads what READs want from disks
// of this host (batch.go, aio.go). What they have to ask the master leaves together, too. A small READ that goes to a
// chunkserver is answered by the goroutine that reads the connection (remote.go). When one loop falls behind, further
// ones join it (spares.go). A program that waits is let go when it is killed (calls.go).
//
// Reading can stop (pause.go), and another process can go on with the requests that are not answered (standby.go).
//
// leader.mu and callShard.mu may be taken under locks of the client.
package transport

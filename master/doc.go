// Package master is the metadata master: it holds the tree, decides which mount may cache and change what, grants
// leases on chunks and keeps every chunk at its goal. cmd/varve starts it; mounts, tools and chunkservers reach it over
// link.
//
// # Ownership
//
// One goroutine, the loop (loop.go), owns everything that changes. This package keeps the pipeline of changes and the
// sessions with their locks. Capabilities, access control, chunks, quotas, snapshots, the trash, status and history
// are packages below internal, which run on the loop and see it through pipeline.Host (host.go). Goroutines beside the
// loop, such as the one that writes an image, work on a frozen view and post their result to its inbox. Nothing is
// called while the inbox's mutex is held. The only others are those of each session's queue of replies (replies.go).
//
// # A request
//
// The gate (gate.go) decodes a request on its connection's goroutine, and checks it on the loop against its row in the
// table of requests (requests.go). The row's handler replies, or names the condition that the request waits for
// (package wait), or makes a change of it.
//
// A change (change.go) locks its names, has the capabilities of other mounts in its way revoked (package grants), and joins
// the batch (batch.go). A batch is one entry of the changelog (package journal). Only when the log has committed it are
// its operations applied to the tree, and each request answered from the tree as it is right after its own. What was
// answered is therefore never lost, and nothing needs to be undone.
//
// # Several masters
//
// The changelog may be shared (quorum.go). A standby applies what the leader has logged and keeps lists of all copies.
// Replies of the leader leave only under its lease (reads.go). When leadership ends, everything volatile is dropped and
// all connections are closed.
//
// # What is not in the changelog
//
// Capabilities, locks and the places of copies are volatile: mounts and chunkservers report what they hold when they
// return (grace.go, unlisted.go). Of a mount that does not, the changelog has an upper bound (summaries.go), and what falls
// under that waits for as long as the mount could rely on it. Each master keeps the time series in a file of its own
// (package history).
package master

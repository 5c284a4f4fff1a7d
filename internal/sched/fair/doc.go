// Package fair divides the work of servers among flows, such as mounts, and holds it to a rate. A [Queue] takes turns,
// and a [Lane] also bounds what is under way. A [Bucket] is a limit, and an [Account] one server's part of it. Packages
// chunkd and master/internal/throttle call it.
//
// It is pure: times come in as arguments, from any beginning, and the caller holds the lock.
package fair

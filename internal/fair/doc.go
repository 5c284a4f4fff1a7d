// Package fair divides the work of a server among flows, such as mounts: a [Queue] takes turns, and a [Lane] also
// bounds what is under way. Package chunkd calls it.
//
// It is pure: times come in as arguments, and the caller holds the lock.
package fair

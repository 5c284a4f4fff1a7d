// Package state has what the kernel believes of a mount: what was agreed at INIT, its handles and node ids, where it has
// the dentry of each directory, who holds locks, and which requests wait for an answer. A Store keeps all of that for
// the next process; FORMAT.md has its records.
//
// Packages fuse, cache and transport use it. Each table has a lock of its own, taken before those of package memtable.
package state

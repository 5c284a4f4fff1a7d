// Package state has what the kernel believes of a mount: its node ids, where it has the dentry of each directory, and
// who holds locks. Packages fuse and cache use it. Each table has a lock of its own.
package state

// Package access decides permissions wherever no kernel does: in the master for the requests of tools and of mounts
// with a credential, in a mount for mapped users, and in package fsys. The rules are those of Linux: modes, access
// lists, the sticky bit and the capabilities of the superuser. Quotas are not among them.
//
// An Actor is checked against the attributes of inodes: actor.go defines its identity, and calls.go which system calls
// it may make. A Caller is an Actor on a mount, and adds the path to an inode, the inode's flags and the read-only
// option (caller.go, paths.go). Methods that return an error return nil, or the status.Code that the system call would
// fail with.
//
// The package is pure and owns no state. Package state calls it while it applies snapshots: for the rules that it
// uses there, a change needs a switch in the changelog.
package access

// Package fuse translates between the kernel's file system protocol and the client library: it mounts, answers every
// request of the kernel from a client.Client, and tells the kernel what to forget when the client says so.
//
// This package has the handlers (ops_*.go) and the life of a mount (server.go). Its parts are below internal:
//
//	transport  /dev/fuse, the loops that read it, and requests that wait
//	state      what the kernel believes: handles, node ids, dentries, views of snapshots, lock owners, requests
//	cache      what the kernel has cached, and its invalidation
//	notify     notifications, and whether the kernel is asleep with one
//	options    the words behind -o
//	metafs     the virtual directories of the mount of removed files
//	abi        the kernel's numbers and layouts
//	proc       what /proc tells of a calling thread
//	retry      which threads repeat a system call after ESTALE
//	rights     which modes and owners the kernel may have, and a second check by the current ones
//	removers   which process removes a name, for the trash
//
// It keeps no truth of its own. A node id is an inode number (the mount's root is node 1 whatever directory it shows),
// so that a file which was merely looked up costs nothing here. Directories that another mount moves (moved.go) and
// those of snapshots (snapdir.go) are special, and so is an inode that has lost its last name (removed.go).
//
// Requests that programs make by the thousand are taken apart in hot.go, the others by go-fuse; both call the methods
// of fileSystem. What the kernel announces decides what it is given to keep (kernel.go). The rule of a credential may
// map callers to another user, whom the mount then checks itself (mapping.go). Tools ask a mount by an ioctl (ioctl.go).
//
// Another process can take a mount over, at an upgrade (suspend.go) or after a crash (resume.go).
//
// A handler that waits for something says so before (client.Waits, or Calls.Yield): the kernel's next request may be
// what ends the waiting. One whose request may have changed something asks at its end whether anybody hears its answer
// (Request.Killed). No lock is held during a call of the client or a notification.
package fuse

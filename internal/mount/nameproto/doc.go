// Package nameproto is a mount's side of the protocol of names: the sequences that create, link, remove and rename, that
// open and close an inode, and that release it at the master. Package lifecycle decides whether an inode exists, dircache
// what is known of names, and client/meta the order of requests.
//
// A mount that holds W on a directory is the only one that knows its names. It changes them at once, and queues an async
// operation that tells the master a moment later. Any other change waits for the master, behind the queued ones.
//
// Like package fileproto, which it extends, it has no goroutine, timer or connection of its own. A Host and an Owner
// supply those, in package client and in test/sim/data.
//
// Methods of Inode are called, and return, with the Owner's lock held, unless they say otherwise; they release it while
// they wait. Methods of Mount take the locks themselves, and their inodes are pinned by the caller. The order of locks
// is: names, Mount.removals, the Owner of a directory, the Owner of an inode that is being created, Mount.mu.
package nameproto

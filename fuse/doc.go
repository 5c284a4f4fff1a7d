// Package fuse translates between the kernel's file system protocol and the
// client library: it mounts, answers every request of the kernel from a
// client.Client, and tells the kernel what to forget when the client says so.
// The mount command uses it; nobody else imports it.
//
// It keeps no truth of its own. A node id is an inode number (the mount's root
// is node 1 whatever directory of the file system it shows), so that a file
// which was merely looked up costs nothing here. State exists only for what is
// open (handles.go, inodes.go), for directories with a request in work
// (dirs.go), and for where the kernel has each directory, which another mount may move (aliases.go, moved.go).
// A directory of a snapshot has a node for each path to it (views.go); snapdir.go has what else is special there.
//
// The mount itself is made here with mount(2) on an own /dev/fuse descriptor
// (device.go). A loop reads requests from it (loop.go), one goroutine at a time
// (turns.go), which waits awake for the next one for a moment when it has just
// answered (spin.go), or stays on the processor of a caller that calls again and again
// (follow.go). When requests of several callers wait it takes them all, and one system call
// sends their answers and reads what READs want from disks of this host (tray.go, aio.go). What they
// have to ask the master leaves together, too. A small READ that goes to a chunkserver is answered by the goroutine
// that reads the connection (remote.go); a large one straight from the client's cache. When one loop falls
// behind, further ones join it (spares.go).
// Those that programs make by the thousand are taken apart and answered in hot.go,
// the others by go-fuse; both call the methods of fileSystem. A duplicate of the descriptor carries notifications that
// go-fuse cannot send (notify.go).
//
// What the kernel announces decides what it is given to keep (kernel.go).
//
// The rule of a credential may map callers to another user, whom the mount then checks itself (mapping.go).
//
// Tools ask a mount by an ioctl (ioctl.go).
//
// The mount of removed files is a file system of its own (meta.go), to which none of this applies.
//
// Whoever waits here for something, in a handler, says so before (client.Waits, or
// turns.yield): the kernel's next request may be what ends the waiting, and others' requests and answers
// may be on the tray. Another goroutine takes it over.
//
// A program that waits is let go when it is killed (waits.go). A handler whose request may have changed
// something asks at its end whether anybody hears its answer (request.killed).
//
// # Notifications
//
// To carry out a notification the kernel takes locks, which it may hold for a request that
// it has sent us, or is about to send:
//
//	to forget attributes  nothing, but for an inode that it is about to drop itself
//	to forget a name      the directory's lock
//	to drop pages         each page's lock and the end of its write-back; a page that was
//	                      changed through a mapping it writes first, with a WRITE
//
// And this it holds:
//
//	READ for the page cache       the locks of the pages
//	WRITE with WRITE_CACHE        the pages under write-back: they were changed through a
//	                              mapping, of whatever file the request names
//	other WRITEs                  the file's lock, perhaps that of the last page
//	SETATTR of the size           the file's lock; WRITEs with WRITE_CACHE wait behind it
//	requests with or for a name,  the directory's lock
//	READDIR
//
// The rule that follows: nobody waits without a limit for a notification with which the kernel is
// asleep, neither a handler nor a recall; for one that is merely slow everybody waits (carrier.go).
// Only the Notifier sends any, and sees to that (notify.go); it knows which pages are held for what
// is with us, and drops the others first. A WRITE that a drop has caused is answered before it is
// carried out (late.go). The pages of a WRITE that is refused are dropped before its answer (refused.go).
//
// A rename moves the kernel's entry with its TTL, so that the new name may have to be expired (rename.go).
//
// A notification about an open inode is sent only when the kernel has something to forget: one that comes
// while the kernel asks for the size has a read go by an old one (loans.go). That a file has become shorter
// the kernel learns from READs, of which the right one has to be answered first (shortened.go). That it has become longer
// the kernel may not know when it writes (lengthened.go).
//
// Locks, in the order in which they may be taken: inode.mu, dirs.mu or aliases.mu, then
// nothing; client locks, then turns.mu or waits.mu. None is held during a call of the client or
// a notification.
package fuse

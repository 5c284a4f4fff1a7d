// Package cache tracks what the kernel has cached of names, attributes and pages, and invalidates it. The handlers of
// package fuse report their requests to Dirs and Inodes; the client's recalls reach the Invalidator.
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
// asleep, neither a handler nor a recall; for one that is merely slow everybody waits (package notify).
// Only the Invalidator sends any, and sees to that; it knows which pages are held for what
// is with us, and drops the others first. A WRITE that a drop has caused is answered before it is
// carried out (late.go). The pages of a WRITE that is refused are dropped before its answer (refused.go).
//
// Pages behind one that is held for a request which the kernel has not sent yet stay for longer. Until they are gone, the
// programs that ask for the file's attributes wait; they hold nothing that the drop needs.
//
// An expiry first waits for the answers that the kernel has yet to apply (answers.go).
// A rename moves the kernel's entry with its TTL, so that the new name may have to be expired (rename.go).
//
// The kernel keeps a size and a mode of its own for each file. Package isize says what to do about them; size.go,
// refresh.go and readers.go do it. A notification about an open inode is sent only when the kernel has something to
// forget (grants.go).
//
// Locks: inodeShard.mu, then Inode.mu, then those of package state; or dirShard.mu, then answerShard.mu. None is held
// during a notification.
package cache

// Package fsys lets Go programs use a Varve file system by paths, without FUSE and without root. It is shaped like
// [os.Root]: connect with [client.Connect], and call [New] for each user for whom the program acts.
//
// # Paths
//
// A path is relative to its [Root]. Symbolic links are followed, at most 40 in one path. A path or link that is
// absolute, or leads above the Root, fails with [ErrEscapes]. No path leads into the trash.
//
// # Permissions
//
// A call is allowed if Linux would allow it to the user in a mount, with fs.protected_hardlinks set. Where the client's
// credential maps the user, he counts as the mapped one. The program chooses its users freely: only its credential
// confines the program itself. The umask of the process is not applied.
//
// Calls are checked first and made then, as if each user had a mount of his own. So a user who removes or replaces his
// file in a sticky directory can hit that of another user, if it has taken the same name in between.
//
// # Errors
//
// Errors are of type [*fs.PathError], or [*os.LinkError] for calls with two names. [errors.Is] finds the
// [syscall.Errno] that a mount would give, and thereby [fs.ErrNotExist] and its like. It also finds [status.LockedOut]
// and [client.ErrLockLost]. Calls wait while servers are away; when their context ends they fail with its error, and a
// change may have been made, or may still be made.
//
// # Concurrency
//
// All methods may be called from any goroutine. A Root never changes, and all caches are the client's. A File owns its
// position; File.life is locked before File.mu.
package fsys

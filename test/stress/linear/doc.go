// Package linear makes calls on one file and a few names through several mounts at once, and checks that
// the history is linearizable. The calls on the file are rows of test/stress/calls. Tests of real mounts call it. It has no
// state but that of a history, with one lock.
//
// # The model
//
// A file is a list of records, each inside one page. The model promises what a local ext4 does: a read is not atomic
// against writes and truncations, only each of its records is. So of a read the check takes its last record and the
// end of the file, separately if it was cached and as one if it was direct. A cached record that is torn counts as unread.
//
// The kernel answers from its caches without asking the mount. It changes them before it sends a write, or after the
// answer. So while a change is under way, a cached call on the same mount may see the state from before it or after it.
//
// A call for which the kernel does not ask for the size counts as one operation with the fstat before it, so it may end at
// any size of that time. A call with 512 buffers is two operations, but the halves of an append must be adjacent. A store
// into a mapping runs beside reads only. Whether another user may open the file is a register.
//
// The model has the exceptions of docs/reference/guarantees.md. Where several mounts truncate, a read is repeated after
// EINTR, and a mapping may fault. Once the file was shortened, calls that do not ask for the size may find zeros behind
// the end. A size that is asked for during several writes may be the end of one that another has passed.
//
// A mount of 0.4.0 may go by a smaller size, behind which its kernel clears the page, and after a truncation by a larger
// one. It gets a single program and the common calls, since otherwise it has further faults.
package linear

// Package linear makes calls on one file and a few names through several mounts at once, and checks that the history is
// linearizable. The calls on the file are rows of test/stress/calls. Tests of real mounts call it. Its only state is
// that of a history, which has one lock.
//
// # The model
//
// A file is a list of records, each inside one page. The model promises what a local ext4 does: a read is not atomic
// against writes and truncations, only each of its records is. So the check uses only a read's last record and the end
// of the file: as two observations for a cached read, and as one for a direct read. A cached record that is torn counts
// as unread.
//
// The kernel answers from its caches without asking the mount. It updates them before it sends a write to the mount, or
// after the answer. So while a change is under way, a cached call on the same mount may see the state from before it or
// after it.
//
// A call for which the kernel does not ask for the size counts as one operation with the fstat before it, so it may see
// any size that the file had meanwhile. A call with 512 buffers is two operations, but the halves of an append must be
// adjacent. A store into a mapping runs beside reads only. Whether another user may open the file is a register.
//
// The model has the exceptions of docs/reference/guarantees.md. Where several mounts truncate, a read is repeated after
// EINTR, and a mapping may fault. Once the file was shortened, calls that do not ask for the size may find zeros beyond
// the end. A stat during several writes may return the end of one write, although another has already gone further.
//
// A mount of 0.4.0 may use too small a size, beyond which its kernel clears the page, and after a truncation too large
// a size. It runs only one program and the common calls, since it has further faults otherwise.
package linear

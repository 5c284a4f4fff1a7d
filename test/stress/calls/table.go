package calls

import (
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

var (
	byName       = descriptor{}
	plain        = descriptor{name: "O_RDWR", flags: unix.O_RDWR}
	readOnly     = descriptor{name: "O_RDONLY"}
	briefReader  = descriptor{name: "reopened", brief: true}
	briefWriter  = descriptor{name: "reopened", flags: unix.O_WRONLY, brief: true}
	direct       = descriptor{name: "O_DIRECT", flags: unix.O_RDWR | unix.O_DIRECT}
	directWriter = descriptor{name: "O_WRONLY,O_DIRECT", flags: unix.O_WRONLY | unix.O_DIRECT}
	setDirect    = descriptor{name: "F_SETFL=O_DIRECT", flags: unix.O_RDWR, toggle: unix.O_DIRECT}
	wasDirect    = descriptor{name: "O_DIRECT,F_SETFL=0", flags: direct.flags, toggle: unix.O_DIRECT}
	synced       = descriptor{name: "O_SYNC", flags: unix.O_RDWR | unix.O_SYNC}
	dataSynced   = descriptor{name: "O_DSYNC", flags: unix.O_RDWR | unix.O_DSYNC}
	appender     = descriptor{name: "O_APPEND", flags: unix.O_WRONLY | unix.O_APPEND}
	readAppender = descriptor{name: "O_RDWR,O_APPEND", flags: unix.O_RDWR | unix.O_APPEND}
	directAppend = descriptor{name: "O_APPEND,O_DIRECT", flags: appender.flags | unix.O_DIRECT}
	syncedAppend = descriptor{name: "O_APPEND,O_SYNC", flags: appender.flags | unix.O_SYNC}
	briefAppend  = descriptor{name: "reopened", flags: appender.flags, brief: true}
	setAppend    = descriptor{name: "F_SETFL=O_APPEND", flags: unix.O_RDWR, toggle: unix.O_APPEND}
	wasAppender  = descriptor{name: "O_APPEND,F_SETFL=0", flags: appender.flags, toggle: unix.O_APPEND}

	readers   = []descriptor{plain, readOnly, direct, setDirect}
	writers   = []descriptor{plain, direct, directWriter, setDirect, wasAppender}
	appenders = []descriptor{appender, readAppender, directAppend, setAppend}
	refused   = []descriptor{plain, direct, directWriter, setDirect}
)

const (
	keepSize  = unix.FALLOC_FL_KEEP_SIZE
	punchHole = unix.FALLOC_FL_PUNCH_HOLE
	zeroRange = unix.FALLOC_FL_ZERO_RANGE
)

// table has all rows. The first of each effect is the most common one.
var table = slices.Concat(
	rows(Read, "pread", 0, reads(pread, 1), append(readers, briefReader, wasDirect, readAppender)...),
	rows(Read, "read", 0, reads(seeking(read), 1), readers...),
	rows(Read, "readv", 0, reads(seeking(readv), 3), readers...),
	rows(Read, "preadv-512", Halves, reads(unix.Preadv, 512), readers...),
	rows(Read, "aio", OldSize|useAIO, reads(aioRead, 1), readers...),
	rows(Read, "aio-512", OldSize|useAIO|Halves, reads(aioRead, 512), plain, direct),
	rows(Read, "io_uring", OldSize|useRing, reads(ringRead, 1), readers...),
	rows(Read, "io_uring-512", OldSize|useRing|Halves, reads(ringRead, 512), plain, direct),
	rows(Read, "splice", OldSize, reads(spliceOut, 1), readers...),
	rows(Read, "sendfile", OldSize, reads(sendOut, 1), readers...),
	rows(Read, "copy_file_range", OldSize|makesSibling, copyOut, plain, readOnly, direct),
	rows(Load, "mmap", OldSize|mapsShared, loads(mapAnew(unix.MAP_SHARED)), plain, readOnly, briefReader, direct, readAppender),
	rows(Load, "MAP_PRIVATE", OldSize, loads(mapAnew(unix.MAP_PRIVATE)), readOnly, direct),
	rows(Load, "kept-mapping", OldSize|mapsShared, loads(mapOnce), plain),
	rows(Stat, "fstat", 0, fstat, plain, direct, appender),
	rows(Stat, "stat", 0, stat, byName),
	rows(Stat, "statx", 0, statx, byName),
	rows(SeekEnd, "lseek", 0, seekEnd, plain, direct, appender),

	rows(Write, "pwrite", 0, writes(pwrite, 1), append(writers, briefWriter, wasDirect, synced, dataSynced)...),
	rows(Write, "write", 0, writes(seeking(write), 1), plain, direct, wasAppender),
	rows(Write, "pwritev", 0, writes(unix.Pwritev, 3), writers...),
	rows(Write, "pwritev-512", Halves, writes(unix.Pwritev, 512), writers...),
	rows(Write, "RWF_SYNC", Durable, writes(pwritev2(unix.RWF_SYNC), 1), plain, direct),
	rows(Write, "RWF_DSYNC", Durable, writes(pwritev2(unix.RWF_DSYNC), 1), plain, direct),
	rows(Write, "RWF_NOAPPEND", noAppend|placedByFlag, writes(pwritev2(unix.RWF_NOAPPEND), 1), appenders...),
	rows(Write, "aio", useAIO, writes(aioWrite, 1), append(writers, dataSynced)...),
	rows(Write, "aio-512", useAIO|Halves, writes(aioWrite, 512), plain, direct),
	rows(Write, "io_uring", useRing, writes(ringWrite, 1), append(writers, dataSynced)...),
	rows(Write, "io_uring-512", useRing|Halves, writes(ringWrite, 512), plain, direct),
	rows(Write, "splice", 0, writes(spliceIn, 1), plain, direct),
	rows(Write, "sendfile", 0, writes(seeking(sendIn), 1), plain, direct),
	rows(Write, "copy_file_range", 0, copyIn, plain, direct),
	rows(Store, "mmap", OldSize|mapsShared, stores(mapAnew(unix.MAP_SHARED)), plain, direct, readAppender),
	rows(Store, "kept-mapping", OldSize|mapsShared, stores(mapOnce), plain),
	rows(Copy, "copy_file_range", OldSize, copyWithin, plain, direct),
	rows(Copy, "sendfile", OldSize, sendWithin, plain),

	rows(Append, "write", 0, withPosition(writes(write, 1)), append(appenders, briefAppend, syncedAppend)...),
	rows(Append, "pwrite", 0, writes(pwrite, 1), appender, setAppend),
	rows(Append, "writev", 0, withPosition(writes(writev, 3)), appenders...),
	rows(Append, "writev-512", Halves, withPosition(writes(writev, 512)), appenders...),
	rows(Append, "RWF_APPEND", placedByFlag, writes(pwritev2(unix.RWF_APPEND), 1), plain, direct, setDirect),
	rows(Append, "RWF_APPEND", 0, writes(pwritev2(unix.RWF_APPEND), 1), appender),
	rows(Append, "RWF_APPEND-512", Halves|placedByFlag, writes(pwritev2(unix.RWF_APPEND), 512), plain, direct),
	rows(Append, "aio", useAIO, writes(aioWrite, 1), appenders...),
	rows(Append, "aio-512", useAIO|Halves, writes(aioWrite, 512), appender, directAppend),
	rows(Append, "io_uring", useRing, writes(ringWrite, 1), appenders...),
	rows(Append, "io_uring-512", useRing|Halves, writes(ringWrite, 512), appender, directAppend),

	rows(Truncate, "ftruncate", 0, ftruncate, plain, direct, setDirect, appender),
	rows(Truncate, "truncate", 0, truncate, byName),
	rows(Empty, "O_TRUNC", 0, openTruncating, byName),
	rows(Allocate, "fallocate", 0, fallocate(0), plain, direct, appender),
	rows(Allocate, "io_uring", useRing, ringAllocate, plain),
	rows(Punch, "PUNCH_HOLE", 0, fallocate(punchHole|keepSize), plain, direct),
	rows(Punch, "ZERO_RANGE,KEEP_SIZE", 0, fallocate(zeroRange|keepSize), plain, direct),
	rows(Zero, "ZERO_RANGE", 0, fallocate(zeroRange), plain, direct),

	rows(Keep, "fsync", 0, simple(unix.Fsync), plain, readOnly),
	rows(Keep, "fdatasync", 0, simple(unix.Fdatasync), plain),
	rows(Keep, "sync_file_range", 0, syncRange, plain),
	rows(Keep, "KEEP_SIZE", 0, fallocate(keepSize), plain, direct),
	rows(Keep, "DONTNEED", 0, fadvise(unix.FADV_DONTNEED), plain),
	rows(Keep, "WILLNEED", OldSize, fadvise(unix.FADV_WILLNEED), plain),
	rows(Keep, "utimes", 0, touch, byName),
	rows(Keep, "fsetxattr", 0, setAttribute, plain),

	rows(Fail, "pwrite,EBADF", 0, fails(writesJunk(pwrite, 0), unix.EBADF), readOnly),
	rows(Fail, "pwrite,EFAULT", BadBuffer, fails(badBuffer(pwrite), unix.EFAULT), append(refused, appender, setAppend)...),
	rows(Fail, "aio,EFAULT", BadBuffer|useAIO, fails(badBuffer(aioWrite), unix.EFAULT), append(refused, appender, directAppend)...),
	rows(Fail, "io_uring,EFAULT", BadBuffer|useRing, fails(badBuffer(ringWrite), unix.EFAULT), append(refused, appender, directAppend)...),
	rows(Fail, "pwrite,EDQUOT", Quota, fails(writesJunk(pwrite, 2*QuotaLength), unix.EDQUOT), refused...),
	rows(Fail, "aio,EDQUOT", Quota|useAIO, fails(writesJunk(aioWrite, 2*QuotaLength), unix.EDQUOT), refused...),
	rows(Fail, "io_uring,EDQUOT", Quota|useRing, fails(writesJunk(ringWrite, 2*QuotaLength), unix.EDQUOT), refused...),
	rows(Fail, "ftruncate,EINVAL", 0, fails(ftruncate, unix.EINVAL), readOnly),
	rows(Fail, "COLLAPSE_RANGE", 0, refusedMode(unix.FALLOC_FL_COLLAPSE_RANGE), plain),
	rows(Fail, "INSERT_RANGE", 0, refusedMode(unix.FALLOC_FL_INSERT_RANGE), plain),
	rows(Fail, "UNSHARE_RANGE", 0, refusedMode(unix.FALLOC_FL_UNSHARE_RANGE), plain),

	rows(Lock, "flock", 0, flock, plain),
	rows(Lock, "F_OFD_SETLKW", 0, lockRange, plain),
	rows(Permit, "chmod", asRoot, chmod, byName),
	rows(Permit, "fchmod", asRoot, fchmod, plain),
	rows(Permit, "ACL", asRoot, setACL, byName),
	rows(Own, "chown", asRoot, chown, byName),
	rows(Access, "open", asRoot, openAsOther, byName),
	rows(Replace, "rename", 0, replaces(unix.Rename), byName),
	rows(Replace, "RENAME_EXCHANGE", 0, replaces(exchange), byName),
	rows(Replace, "link,rename", 0, replaces(linkAndRename), byName),
)

// rows makes a row for each descriptor.
func rows(e Effect, name string, t Trait, c call, vias ...descriptor) (list []*Row) {
	for _, via := range vias {
		list = append(list, &Row{path.Join(string(e), name, via.name), e, t | via.traits(), via, c})
	}
	return list
}

// Common is the most common row with an effect.
func Common(e Effect) *Row {
	return table[slices.IndexFunc(table, func(r *Row) bool { return r.Effect == e })]
}

// Named returns the row with the given name, which must exist.
func Named(name string) *Row {
	return table[slices.IndexFunc(table, func(r *Row) bool { return r.Name == name })]
}

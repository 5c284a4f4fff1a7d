package calls

import "golang.org/x/sys/unix"

// Effect is what a call does, whichever way it takes through the kernel.
type Effect string

// The effects. Capitalised words in their comments, such as Off and Data, are fields of Args and Result.
const (
	Read     Effect = "read"       // returns the Data of N bytes at Off
	Load     Effect = "load"       // like Read, through a mapping
	Stat     Effect = "stat"       // returns the Size
	SeekEnd  Effect = "seek-end"   // returns the Size, by seeking to the end
	Write    Effect = "write"      // puts Data at Off
	Store    Effect = "store"      // like Write, through a mapping; stops at the end of the file
	Append   Effect = "append"     // puts Data at the end
	Copy     Effect = "copy"       // copies N bytes, which must exist, from From to Off
	Truncate Effect = "truncate"   // sets the size to Off
	Empty    Effect = "empty"      // sets the size to 0
	Allocate Effect = "allocate"   // makes the size at least Off+N
	Punch    Effect = "punch-hole" // clears N bytes at Off, and keeps the size
	Zero     Effect = "zero-range" // clears N bytes at Off, and makes the size at least Off+N
	Keep     Effect = "keep"       // succeeds, and changes no byte, size or permission
	Fail     Effect = "fail"       // tries N bytes at Off, must fail, and changes nothing
	Lock     Effect = "lock"       // locks the whole file if On, and else unlocks it
	Permit   Effect = "permit"     // lets another user read if On, and else only the owner
	Own      Effect = "own"        // makes otherUser the owner if On, and else root
	Access   Effect = "access"     // returns whether otherUser is Allowed to read
	Replace  Effect = "replace"    // replaces the file by a new one with Data, without fsync
)

// TakesData reports whether a call needs Args.Data.
func (e Effect) TakesData() bool { return e == Write || e == Store || e == Append || e == Replace }

// Args are the arguments of a call.
type Args struct {
	Off, N, From int64 // N is len(Data) where there is Data
	Data         []byte
	On           bool
	NoMsync      bool // leaves out the msync after a Store
	// SizeKnown leaves out the fstat before a row with the trait OldSize, such as when the caller holds a lock. All
	// bytes of a Load or Store must then lie inside the file.
	SizeKnown bool
}

// Result is what a call has returned.
type Result struct {
	Data    []byte
	N       int64 // bytes that were written
	Size    int64 // the file's size; after an Append the file position, or 0 if the call does not move it
	Allowed bool
}

// Trait is a set of properties of a row.
type Trait uint

const (
	// OldSize marks a call for which the kernel uses its cached size without asking the mount. File.Do calls fstat
	// first, and the call may see any size that the file has had since.
	OldSize Trait = 1 << iota
	// Halves marks a call with 512 buffers. FUSE has up to 256 in a request, so each half may be seen on its own.
	Halves
	Direct  // the descriptor has O_DIRECT
	Durable // the written bytes are synced when the call returns
	Quota   // the file must be below a directory with a quota of QuotaLength
	ByFcntl // the descriptor's flags were changed by fcntl after open
	// BadBuffer marks a write from memory that cannot be read. On ext4 since Linux 6.18 it can extend the file, or make
	// a later direct read fail.
	BadBuffer
	mapsShared
	placedByFlag // RWF_APPEND or RWF_NOAPPEND overrides O_APPEND; FUSE does not pass these flags on
	makesSibling // the call creates a second file on the mount

	// Features and privileges that a row needs, and that not every kernel or user has.
	useAIO
	useRing
	noAppend
	asRoot
)

// QuotaLength is the quota on total file length that rows with the trait Quota try to exceed.
const QuotaLength = 1 << 40

// Row is one way to make a call.
type Row struct {
	Name   string
	Effect Effect
	traits Trait
	via    descriptor
	call   call
}

// call makes the system calls of a row.
type call func(f *File, fd int, a Args) (Result, error)

// Has reports whether the row has any of the traits.
func (r *Row) Has(t Trait) bool { return r.traits&t != 0 }

// descriptor is a way to open the file. The zero value opens nothing.
type descriptor struct {
	name   string
	flags  int  // of open
	toggle int  // flags that fcntl then inverts
	brief  bool // it is opened and closed for each call
}

func (d descriptor) traits() (t Trait) {
	if (d.flags^d.toggle)&unix.O_DIRECT != 0 {
		t |= Direct
	}
	if d.flags&unix.O_DSYNC != 0 {
		t |= Durable
	}
	if d.toggle != 0 {
		t |= ByFcntl
	}
	return t
}

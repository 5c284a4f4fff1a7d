package calls

import "golang.org/x/sys/unix"

// Effect is what a call does, whichever way it takes through the kernel.
type Effect string

// The comments name fields of Args and Result.
const (
	Read     Effect = "read"       // gives the Data in N bytes at Off
	Load     Effect = "load"       // the same from a mapping
	Stat     Effect = "stat"       // gives the Size
	SeekEnd  Effect = "seek-end"   // the same as a position
	Write    Effect = "write"      // puts Data at Off
	Store    Effect = "store"      // the same into a mapping, as far as the file reaches
	Append   Effect = "append"     // puts Data at the end
	Copy     Effect = "copy"       // copies N bytes, which must exist, from From to Off
	Truncate Effect = "truncate"   // sets the size to Off
	Empty    Effect = "empty"      // sets the size to 0
	Allocate Effect = "allocate"   // makes the size at least Off+N
	Punch    Effect = "punch-hole" // clears N bytes at Off, and keeps the size
	Zero     Effect = "zero-range" // Punch and Allocate
	Keep     Effect = "keep"       // succeeds, and changes no byte, size or right
	Fail     Effect = "fail"       // tries N bytes at Off, must fail, and changes nothing
	Lock     Effect = "lock"       // locks the whole file if On, and else unlocks it
	Permit   Effect = "permit"     // lets another user read if On, and else only the owner
	Own      Effect = "own"        // gives the file to that user if On, and else to root
	Access   Effect = "access"     // gives whether that user is Allowed to read
	Replace  Effect = "replace"    // gives the name to a new file with Data, without fsync
)

// TakesData reports whether a call needs Args.Data.
func (e Effect) TakesData() bool { return e == Write || e == Store || e == Append || e == Replace }

// Args are the arguments of a call.
type Args struct {
	Off, N, From int64 // N is len(Data) where there is Data
	Data         []byte
	On           bool
	NoMsync      bool // after a Store
	// SizeKnown leaves out the fstat before a row with OldSize, such as under a lock. Mapped bytes must then exist.
	SizeKnown bool
}

// Result is what a call has given.
type Result struct {
	Data    []byte
	N       int64 // bytes that were written
	Size    int64 // after an Append the position, or 0 if the call does not move that
	Allowed bool
}

// Trait is a set of properties of a row.
type Trait uint

const (
	// OldSize marks a call for which the kernel does not ask for the size. File.Do calls fstat first, and the call may end
	// at any size that the file has had since.
	OldSize Trait = 1 << iota
	// Halves marks a call with 512 buffers. FUSE has up to 256 in a request, so each half may be seen on its own.
	Halves
	Direct  // it has O_DIRECT
	Durable // its bytes are synced when it returns
	Quota   // it needs a file below a directory with a quota of QuotaLength
	ByFcntl // its flags were changed after open
	// BadBuffer marks a write from memory that cannot be read. On ext4 of Linux 6.18 it can extend the file, or make a
	// later direct read fail.
	BadBuffer
	mapsShared
	placedByFlag // a flag of the call, which FUSE does not pass on, says the opposite of O_APPEND
	makesSibling // it needs a further file on the mount

	// What not every kernel or user has.
	useAIO
	useRing
	noAppend
	asRoot
)

// QuotaLength is the limit on the sum of lengths that rows with Quota exceed.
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

package isize

// The world of the model: one file of at most two pages, one kernel with its mount, and what must not happen.

const (
	pageSize = 4
	pages    = 2
	fileMax  = pages * pageSize
)

type world struct {
	file    file
	kernel  kernel
	mount   mount
	threads [7]vars // three programs, then the mount's own calls

	shown  [fileMax]uint8 // a bit for each value that programs have read there
	faults fault
}

// file is the truth. Each program writes a value of its own.
type file struct {
	bytes [fileMax]uint8
	ever  [fileMax]uint8 // a bit for each value that it has had there
	size  int8
	done  int8 // up to there the calls that have written it have returned
	mode  uint8
}

// vars are the variables of a thread, and of the handler of its request.
type vars struct {
	at *place
	id uint8 // 1 + its index

	least, most int8 // of the file's size since the call began
	oldMode     uint8

	overtaken bool // attr_version has grown since the request was made
	pos       int8
	holds     holding
	bytes     [pageSize]uint8 // of a READ, or of a dropped page that it holds

	request  Request
	size     int8 // as loaded
	mode     uint8
	placed   int8 // where a write has gone
	from, to int8 // of a drop
	refetch  bool // pages were dropped since the READ has loaded
	reread   bool // a READ has loaded since the write has copied its bytes
	dropped  uint8
	draining uint8 // a bit for each reader that is yet to go on
	call     uint8 // the thread of the mount's own call that it waits for
	revokes  bool
	answered bool
}

type holding uint8

const (
	noPage holding = iota
	cachedPage
	droppedPage
)

func (v *vars) attr() Attr { return Attr{int64(v.size), Access{Mode: uint32(v.mode)}} }

func (w *world) each(do func(v *vars)) {
	for i := range w.threads {
		if w.threads[i].at != nil {
			do(&w.threads[i])
		}
	}
}

func (w *world) resize(size int8) {
	f := &w.file
	for i := f.size; i < size; i++ {
		f.ever[i] |= 1 << f.bytes[i]
	}
	f.size, f.done = size, min(f.done, size)
	clear(f.bytes[size:])
	w.each(func(v *vars) {
		if v.most > 0 {
			v.least, v.most = min(v.least, size), max(v.most, size+1)
		}
	})
}

func (w *world) put(at int8, value uint8) {
	w.file.bytes[at] = value
	w.file.ever[at] |= 1 << value
	w.resize(max(w.file.size, at+1))
}

// begin begins a call whose result is checked.
func (w *world) begin(v *vars) { v.least, v.most, v.oldMode = w.file.done, w.file.size+1, w.file.mode }

// normalise makes states equal that differ only in the values of counters.
func (w *world) normalise() {
	s := &w.mount.state
	w.each(func(v *vars) {
		v.request.gen = pick[uint32](v.request.gen == s.gen, 1, 0)
		v.dropped = pick[uint8](v.dropped != 0 && uint32(v.dropped) == s.dropped, 1, 0)
	})
	s.gen, s.dropped = 1, min(s.dropped, 1)
}

// fault is a set of things that must not happen.
type fault uint8

const (
	zeros       fault = 1 << iota // a program has read zeros that the file never had there
	wrongRecord                   // likewise other bytes
	wrongSize                     // a call has gone by a size that the file has not had during it
	oldMode                       // likewise a mode
	stalePage                     // when all is over, a page that can be read differs from the file
	wrongStore                    // a write-back has changed other bytes than the stored one
	interrupted                   // a read has failed with EINTR
	deadlock
)

func (f fault) String() (s string) {
	for i, name := range []string{"zeros", "wrongRecord", "wrongSize", "oldMode", "stalePage", "wrongStore", "interrupted", "deadlock"} {
		if f&(1<<i) != 0 {
			s += " " + name
		}
	}
	return s
}

func (w *world) check(ok bool, otherwise fault) {
	if !ok {
		w.faults |= otherwise
	}
}

// verdict judges a world in which all threads have ended.
func (w *world) verdict() fault {
	for i := range int8(fileMax) {
		wrong := w.shown[i] &^ w.file.ever[i]
		w.check(wrong&1 == 0, zeros)
		w.check(wrong>>1 == 0, wrongRecord)
		if p := w.page(i); p.uptodate && i < max(w.kernel.size, w.file.size) {
			w.check(i < w.file.size && p.bytes[i%pageSize] == w.file.bytes[i], stalePage)
		}
	}
	low, high := w.mount.state.Bounds()
	w.check(w.mount.without != 0 || low <= int64(w.kernel.size) && int64(w.kernel.size) <= high, wrongSize)
	return w.faults
}

// Package readahead decides what a mount fetches before a program asks for it. It is pure: package reader owns each
// Detector, locks it, and carries its decisions out. Below, digits are reads in their order, and > is read ahead.
//
//	stream       11223344>>>>>>>>............  the window grows while the program has to wait
//	stride       1..2..3..4..5..>..>.........  only the next records: the gaps belong to other hosts
//	interleaved  113355>>>>....224466>>>>....  threads and nfsd: each sequence gets a Detector of its own
//	scatter      ..456....7>>.......123......  tensors, row groups: a range is as long as the last two
//	starts       445566>>112233>>>>..........  S3 gateways: a stream stops where another has begun
package readahead

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/readplan"
)

// Sizes are in bytes. Package reader shares the exported ones.
const (
	Page        = 4096
	Block       = 1 << 20
	FirstWindow = 2 * Block
	RunShort    = 8 * Block // a hard disk reads this in the time of five seeks
	RunLong     = 16 * Block

	seqSlack   = 4 * Block  // how far a read may be from where the last ended and still be sequential
	lateSlack  = 32 * Block // how far behind that a request of the kernel may be that others have overtaken
	lateFrom   = 8          // reads in sequence after which lateSlack counts
	largeRead  = 32 << 10   // a read of so much may begin a stream, or skip bytes in it
	headBytes  = 2 * Block  // the kernel asks for this when a program reads one MiB; the window grows after it
	hddGain    = 40         // bytes by which the window grows for each that was waited for; on SSDs one
	linkTime   = 500e6      // nanoseconds that the network may need for a window; other reads wait behind it
	recordMost = Block / 4  // larger records of a stride are worth their wait
	strideFrom = 4          // strides in a row that make a pattern
	strideMost = 32         // records that are read ahead
	tracksMost = 8          // interleaved sequences that are remembered
	ownAfter   = 3          // times that a sequence goes on after reads elsewhere until it gets a Detector
	rangeSlack = Block / 2  // between the requests for one range, which may overtake each other
	probesMost = 2          // short sequences with which a range may begin: memcpy touches both ends first
	denseShare = 32         // a program that has read this fraction of a file in no order may read the rest
	unreadMost = 8          // of that rest, so many times what it has read may be unread
	notedMost  = 1 << 14    // blocks of scattered ranges that are remembered
)

// Range is the bytes From..To of a file.
type Range struct{ From, To int64 }

// Conditions are what a Decision depends on besides the reads. Amounts are in bytes. The zero value fetches nothing.
type Conditions struct {
	Size, Most, Spare int64 // the file's size; the largest window; the cache's room for unread blocks
	Waited, Awaited   int64 // what this sequence has had to wait for; what its reads wait for now
	Width, Transfer   int64 // data parts of the chunks, 0 for copies; nanoseconds that a block takes on the network
	HDD               bool  // the file is on hard disks

	// NextStart is told where a stream has begun, and returns the nearest later start of another, or math.MaxInt64.
	NextStart func(first int64) int64
}

// Decision says what to fetch for a read.
type Decision struct {
	Whole, Strided bool    // the read fetches whole blocks; it may lie in Records of an earlier read
	Ahead          Range   // of a stream
	Run, Reach     int64   // the length of the runs in Ahead; its end before other patterns have cut it
	Records        []Range // of a stride
	Blocks         []int64 // offsets, for a scattered range that begins
	Done           Range   // blocks of the range before it, which the kernel has now
}

// Detector watches the reads through one open file, or one of the interleaved sequences among them.
type Detector[S any] struct {
	Owner   *S // what the caller keeps for these reads
	stream  stream
	stride  stride
	scatter scatter
	tracks  []track[S] // the latest first
}

// track is where one of several interleaved sequences has ended.
type track[S any] struct {
	next, resumed int64
	own           *Detector[S] // nil until it has gone on ownAfter times
}

// Pick returns the Detector that is to see a read: d, or that of an interleaved sequence. It may Forget an old one.
func (d *Detector[S]) Pick(off, n int64, end func(*S)) *Detector[S] {
	if n < largeRead {
		return d
	}
	var k track[S]
	if i := slices.IndexFunc(d.tracks, func(k track[S]) bool {
		return near(off, k.next, rangeSlack) || k.own != nil && near(off, k.next, seqSlack)
	}); i >= 0 {
		k = d.tracks[i]
		k.resumed += int64(min(i, 1))
		d.tracks = slices.Delete(d.tracks, i, i+1)
	}
	d.Forget(tracksMost-1, end)
	if k.own == nil && k.resumed >= ownAfter && n < Block { // larger requests of one stream overtake each other
		k.own = &Detector[S]{Owner: new(S)}
	}
	k.next = max(k.next, off+n)
	d.tracks = slices.Insert(d.tracks, 0, k)
	return cmp.Or(k.own, d)
}

// Forget drops all interleaved sequences but the latest ones, and calls end for their owners.
func (d *Detector[S]) Forget(keep int, end func(*S)) {
	for ; len(d.tracks) > keep; d.tracks = d.tracks[:len(d.tracks)-1] {
		if own := d.tracks[len(d.tracks)-1].own; own != nil {
			end(own.Owner)
		}
	}
}

// Breaks reports whether See will end the stream at a read. The owner first frees that stream's share of the cache.
func (d *Detector[S]) Breaks(off, n, size int64) bool {
	return n < size && !d.stream.follows(off, n) && !d.stream.overtaken(off, n)
}

// See notes a read of n bytes at off, and decides what to fetch. Scatter overrides stream, which would take several
// round trips to notice each range, and then read past its end.
func (d *Detector[S]) See(off, n int64, c *Conditions) (fetch Decision) {
	if n < c.Size { // not the whole file in one go
		d.stream.see(off, n, c, &fetch)
	}
	if s, window := &d.scatter, min(c.Most, RunLong); window > 0 {
		if s.see(off, n) {
			fetch.Done = Range{max(nearestBlock(s.last.From), s.last.To-window), nearestBlock(s.last.To)}
			fetch.Blocks = s.plan(c.Size, window, c.Spare)
		}
		if k := s.length(); k > 0 && k <= window && s.got <= k+Block { // a range that outgrows either is a stream
			fetch.Whole, fetch.Ahead, d.stream.upto = s.noted[off-off%Block], Range{}, 0 // an evicted block is fetched again
		}
	}
	if records := d.stride.see(off, n, c.Most); !fetch.Whole { // whole blocks have the records, too
		fetch.Records = records
	}
	fetch.Strided = d.stride.count >= strideFrom
	return fetch
}

// near reports whether a and b differ by at most slack.
func near(a, b, slack int64) bool { return max(a-b, b-a) <= slack }

// stream watches for sequential reads. The kernel's requests come several at a time and out of order.
type stream struct {
	first, next int64 // where the sequence began; the end of what was read
	run, got    int64 // reads in sequence, and their bytes
	upto        int64 // end of what was asked for ahead
	late        int64 // bytes that were read far behind next since it moved
}

// follows reports whether a read continues the sequence, or is the first and begins the file.
func (s *stream) follows(off, n int64) bool {
	return s.next == 0 && off == 0 || near(off, s.next, seqSlack) && n >= Page && (off == s.next || n >= largeRead)
}

// overtaken reports whether a read is a request that later ones of the sequence have overtaken.
func (s *stream) overtaken(off, n int64) bool {
	return s.run >= lateFrom && n >= largeRead && off < s.next && off >= s.next-lateSlack && s.late < lateSlack
}

// see notes a read, and sets what a stream fetches for it.
func (s *stream) see(off, n int64, c *Conditions, fetch *Decision) {
	switch {
	case s.follows(off, n):
		if s.next > 0 || n >= largeRead { // a small first read may be all that the program wants
			s.run++
		}
	case s.overtaken(off, n):
		s.late, s.got, fetch.Whole = s.late+n, s.got+n, true
		return
	default:
		*s = stream{first: off}
	}
	end := off + n
	if s.got += n; end > s.next {
		s.next, s.late = end, 0
	}
	skips := s.run >= lateFrom && 3*s.got < s.next-s.first // most bytes belong to other hosts
	split := s.first > 0 && n >= Block/8 && s.got <= Block // the kernel may have split one random read
	if fetch.Whole = (s.run >= 3 || s.run > 0 && n >= largeRead) && !skips && !split; !fetch.Whole || s.run < 2 {
		return
	}
	from, to := max(end, s.upto), min(s.reach(end, c), c.Size)
	if from >= to {
		return
	}
	s.upto, fetch.Reach = to, to
	if stop := c.NextStart(s.first); s.next <= stop && stop < to { // a stream that reads on past it waits once
		to, s.upto = stop, max(from, stop)
	}
	fetch.Ahead, fetch.Run = Range{from, to}, RunShort
	if c.HDD && c.Width > 0 {
		fetch.Run = runLength(2*chunk.Size, c.Width) // reach has chosen where to stop
	} else if c.HDD {
		fetch.Run = runLength(to-s.next+RunLong, 0)
	}
}

// reach is where the window ends behind a read that ends at end.
func (s *stream) reach(end int64, c *Conditions) int64 {
	waited := max(c.Waited-headBytes, 0)
	window := min(FirstWindow+waited, c.Most)
	if c.HDD {
		// A program that never waits gets long runs, too: they save the disk's time.
		least := min(max(s.next-s.first-headBytes, FirstWindow), 2*RunShort*max(c.Width, 1))
		window = min(max(least, min(hddGain*waited, linkTime/max(c.Transfer, 1)*Block)), c.Most)
		left := min(window, c.Most-c.Awaited) // the blocks for which the kernel waits are part of the stream's memory
		if window >= RunShort {
			window = max(left, RunShort)
			return end + window - (end+window)%runLength(window, c.Width)
		} else if c.Most < RunShort { // many streams: those blocks would evict what is read ahead
			window = max(left, 0)
		}
	}
	to := end + window
	if c.Width > 0 && window >= 2*readplan.MaxLen {
		to -= to % readplan.MaxLen // a block alone makes short requests to the parts
	} else if c.Width > 0 && c.HDD && c.Most >= RunLong {
		to += -to & (readplan.MaxLen - 1) // and each of those may cost a seek
	}
	return to
}

// runLength is the length of runs on hard disks. Of copies (width 0), a window holds several. A coded run keeps all its
// disks busy, so two will do. Each disk gets at most RunShort of it: the more chunks a window reaches, the more disks work.
func runLength(window, width int64) int64 {
	if width == 0 && window >= 6*RunLong {
		return RunLong
	}
	length := int64(RunShort)
	for 2*length <= min(window/2, width*RunShort, chunk.Size) {
		length *= 2
	}
	return length
}

// stride watches for reads of one length at one distance. The kernel rounds them to pages, so the distance is a mean.
type stride struct {
	first, last, end int64 // where the first read began; where the latest began and ended
	count, asked     int64 // strides between those two; records behind the first that were read, or read ahead
}

// see notes a read, and returns what is worth reading ahead, of most bytes in all.
func (s *stride) see(off, n, most int64) (ahead []Range) {
	if n > recordMost || off-s.last < 3*n || !near(n, s.end-s.last, 2*Page) || s.count > 0 && !near(off, s.last+s.times(1), 2*Page) {
		*s = stride{first: off, last: off, end: off + n}
		return nil
	}
	s.last, s.end, s.count = off, off+n, s.count+1
	s.asked = max(s.asked, s.count)
	depth := min(s.count/2, strideMost, most/n)
	if s.count < strideFrom || s.asked-s.count > depth/2 {
		return nil
	}
	for ; s.asked < s.count+depth; s.asked++ {
		steps := s.asked + 1 - s.count
		by, doubt := s.times(steps), Page*steps/s.count+1
		ahead = append(ahead, Range{(s.last + by - doubt) &^ (Page - 1), (s.end + by + doubt + Page - 1) &^ (Page - 1)})
	}
	return ahead
}

// times is the length of n strides.
func (s *stride) times(n int64) int64 {
	all := s.last - s.first
	return all/s.count*n + all%s.count*n/s.count
}

// scatter watches for ranges of at least a block that come in smaller requests: the kernel's read-ahead is small.
type scatter struct {
	seq, last Range    // the current sequence, and the last long one
	probes    int      // short sequences between them
	got       int64    // bytes of the current range
	lengths   [2]int64 // of the ranges before it
	read      int64    // bytes of all ranges
	unordered bool     // one has begun before its predecessor

	noted  map[int64]bool // the blocks that were fetched, by offset. True: the program has not come to it
	unread int64          // bytes of those
	swept  int64          // all blocks before this offset were fetched
}

// see notes a read, and reports whether it begins a range behind a complete one.
func (s *scatter) see(off, n int64) (begins bool) {
	if off < max(s.seq.From-rangeSlack, s.seq.To-seqSlack) || off > s.seq.To+rangeSlack {
		if s.probes++; s.seq.To-s.seq.From >= Block && s.got >= Block {
			s.lengths, s.read = [2]int64{s.got, s.lengths[0]}, s.read+s.got
			if s.seq.From >= s.last.From && s.seq.From < s.last.To+Block { // ranges that adjoin are a stream
				s.lengths[0] = 0
			}
			s.unordered = s.unordered || s.seq.From < s.last.From
			s.last, s.probes, s.got, begins = s.seq, 0, 0, true
		}
		s.seq = Range{off, off}
	}
	if n >= Block || s.probes > probesMost {
		s.lengths, s.got, s.probes = [2]int64{}, 0, 0
	}
	s.seq.To, s.got = max(s.seq.To, off+n), s.got+n
	if at := nearestBlock(off); at < nearestBlock(off+n) && s.noted[at] {
		s.noted[at], s.unread = false, s.unread-Block
	}
	return begins && s.length() > 0
}

// length is how long the current range is likely to be; 0: there is no pattern.
func (s *scatter) length() int64 { return min(s.lengths[0], s.lengths[1]) }

// plan returns the offsets of the blocks to fetch for a range that begins: up to window bytes of it. A program that
// reads most of the file also gets the rest of it in long runs, while less than spare bytes are unread.
func (s *scatter) plan(size, window, spare int64) []int64 {
	if s.noted == nil || s.read > size || len(s.noted) >= notedMost { // the kernel has dropped pages, or may have
		s.noted, s.read, s.unread, s.swept = map[int64]bool{}, 0, 0, 0
	}
	from, to := s.seq.From, s.seq.From+min(s.length(), window)
	var room int64
	if s.unordered && s.read >= size/denseShare {
		room = min(unreadMost*s.read, spare)
	}
	if s.unread+2*Block <= room { // the ends of the range would each take a request of their own
		from, to = from-from%Block, to+Block
	}
	blocks := s.note(nil, from, min(to, size))
	for ; s.swept < size && len(blocks) < RunShort/Block && s.unread+2*RunShort <= room; s.swept += RunShort {
		blocks = s.note(blocks, s.swept, min(s.swept+RunShort, size))
	}
	return blocks
}

// note appends the blocks that lie mostly in from..to, and were not fetched before.
func (s *scatter) note(blocks []int64, from, to int64) []int64 {
	for at := nearestBlock(from); at < nearestBlock(to); at += Block {
		if _, known := s.noted[at]; !known {
			s.noted[at], s.unread = true, s.unread+Block
			blocks = append(blocks, at)
		}
	}
	return blocks
}

// nearestBlock rounds an offset to the start of a block.
func nearestBlock(off int64) int64 { return (off + Block/2 - 1) / Block * Block }

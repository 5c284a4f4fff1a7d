package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// oracle knows what a reader may see, and what must have survived.
type oracle struct {
	model     [spans]byte      // what was written
	vague     uint32           // bit i: what was written at marks[i] was given up, and may be there or not
	survives  [spans][]version // what a loss of power may leave
	sizes     []version
	times     []version // of writing
	seq       int64
	value     byte
	bytes     [maxWrite]byte
	lost      bool
	elsewhere bool   // another mount has changed it, which is not known here
	why       string // bytes may be given up; empty: they may not
}

// maxWrite is the most that the user writes at a time, in bytes.
const maxWrite = 160 << 10

// version is what something was from a moment on.
type version struct{ seq, value int64 }

// since drops the versions that were replaced before seq.
func since(list []version, seq int64) []version {
	for len(list) > 1 && list[1].seq <= seq {
		list = list[1:]
	}
	return list
}

func one(list []version, value int64) bool {
	return slices.ContainsFunc(list, func(v version) bool { return v.value == value })
}

func (s *sim) begin() {
	for i := range 4 {
		s.servers = append(s.servers, &server{s: s, id: chunk.Server(i + 1), old: s.rnd.IntN(10) == 0, copies: make(map[chunk.ID]*copyOf)})
	}
	s.m = master{s: s, chunks: make(map[uint32]*leasedChunk), w: true}
	s.w, s.alive = true, true
	s.f = New(&Config{Memory: &s.mem, Patience: 1 << 62, MaxDirty: 1e9, Runs: FixedRun(fullEnough)}, 1, 0, 0)
	s.f.cfg.Retention = FixedRetention(2 * fullEnough)
	if s.coded {
		s.f.cfg.StripeMin = 4096
		s.m.stripes = stripes{data: make(map[chunk.ID][spans]byte), parts: make(map[chunk.ID]*part)}
	}
	s.sizes, s.times = []version{{}}, []version{{}}
	s.copies = 1 + s.rnd.IntN(2)
	for i := range s.survives {
		s.survives[i] = []version{{}}
	}
}

// wrote notes that spans from..to hold a value.
func (s *sim) wrote(from, to int, value byte) {
	s.seq++
	for i := from; i < to; i++ {
		s.model[i] = value
		s.vague &^= 1 << i
		s.survives[i] = append(s.survives[i], version{s.seq, int64(value)})
	}
}

func (s *sim) resized(size int64) {
	s.seq++
	s.size = size
	s.sizes = append(s.sizes, version{s.seq, size})
}

// dated notes a time of writing, which belongs to the last change.
func (s *sim) dated(mtime int64) {
	s.mtime = mtime
	s.times = append(s.times, version{s.seq, mtime})
}

// touched stamps the last change with the present time.
func (s *sim) touched() {
	s.clock = max(s.clock, s.f.NotedTime()) + 1
	s.dated(s.clock)
}

// kept notes that all from before seq is sure to survive; datasync: but for the time of writing.
func (s *sim) kept(seq int64, datasync bool) {
	if !datasync {
		s.times = since(s.times, seq)
	}
	s.sizes = since(s.sizes, seq)
	for i := range s.survives {
		if s.vague&(1<<i) == 0 {
			s.survives[i] = since(s.survives[i], seq)
		}
	}
}

// is notes what the file is for everybody.
func (s *sim) is(data [spans]byte, size int64) {
	s.seq++
	s.sizes, s.times = []version{{s.seq, size}}, []version{{s.seq, s.m.mtime}}
	for i := range data {
		s.survives[i] = []version{{s.seq, int64(data[i])}}
	}
}

// survived compares what is left with what must be.
func (s *sim) survived(why string) {
	got := s.m.read()
	partly := s.coded && s.sizes[0].value < s.m.size && s.m.size < s.sizes[len(s.sizes)-1].value // see durableSize
	if !one(s.sizes, s.m.size) && !partly {
		s.fail("%s: the file has %d bytes, not one of %v", why, s.m.size, s.sizes)
	}
	if !one(s.times, s.m.mtime) {
		s.fail("%s: the file is of %d, not one of %v", why, s.m.mtime, s.times)
	}
	for i, b := range got {
		if marks[i] < s.m.size && !one(s.survives[i], int64(b)) {
			s.fail("%s: %d is at %d, not one of %v", why, b, marks[i], s.survives[i])
		}
	}
}

// taken notes that the file is as the master says.
func (s *sim) taken() {
	s.survived("after the loss of W")
	s.model, s.vague, s.elsewhere = s.m.read(), 0, false
	s.size, s.mtime = s.m.size, s.m.mtime
	s.is(s.model, s.m.size)
}

// gaveUp notes that what was written to a chunk may be there or not.
func (s *sim) gaveUp(index uint32) {
	for i := range marks {
		if k, _ := at(i); k == index {
			s.vague |= 1 << i
		}
	}
}

// small checks the bytes of a whole small file that are offered for a cache.
func (s *sim) small(p []byte) {
	if int64(len(p)) != s.size || s.f.Covers(0, 0, uint32(len(p))) {
		return
	}
	for i := range marks {
		if marks[i] < s.size && s.vague&(1<<i) == 0 && p[marks[i]] != s.model[i] {
			s.fail("a small file is offered with %d at %d instead of %d", p[marks[i]], marks[i], s.model[i])
		}
	}
}

// read compares the file as it reads here with what was written.
func (s *sim) read() {
	for i := range marks {
		if marks[i] >= s.size || s.vague&(1<<i) != 0 {
			continue
		}
		got, ok := s.readOne(i)
		if ok && got != s.model[i] {
			s.fail("%d is read at %d instead of %d", got, marks[i], s.model[i])
		}
	}
}

func (s *sim) readOne(i int) (b byte, ok bool) {
	index, off := at(i)
	var p [1]byte
	if len(s.f.Overlay(index, off, p[:])) == 0 {
		return p[0], true
	}
	loc, known, exists := s.f.Where(index)
	if !known {
		loc = wire.ChunkLoc{Index: index}
		if k := s.m.chunks[index]; k != nil {
			loc = s.m.reply(k)[0]
		}
		s.f.Place(loc)
		exists = loc.Chunk != 0
	}
	if !exists || off >= loc.Valid {
		return 0, true
	}
	if !loc.Bare {
		v := s.m.server(loc.Replicas[s.rnd.IntN(len(loc.Replicas))].Server)
		c := v.copies[loc.Chunk]
		if v.down || c == nil || c.version < loc.Min || c.version > loc.Version {
			s.f.Misplaced(loc)
			return 0, false
		}
		if c.read().filled(i) {
			return c.read().data[i], true
		}
	}
	if b, ok = s.m.below(loc.Stripe, i); !ok {
		s.f.Misplaced(loc)
	}
	return b, ok
}

// enter waits until the file may be changed.
func (s *sim) enter() {
	for {
		switch {
		case !s.alive || s.revoked || s.frozen || s.f.Sealed():
			s.sleep(1e6)
		case s.w:
			s.closed = false
			return
		default:
			s.call()
			s.m.w = s.m.w || !s.revoked
			size, mtime := s.m.size, s.m.mtime
			s.reply()
			if s.m.w && !s.revoked {
				s.w = true
				s.learn(size, mtime)
			}
		}
	}
}

// user does n things to the file.
func (s *sim) user(n int) {
	for range n {
		s.enter()
		from := s.rnd.IntN(spans - 1)
		to := from + 1 + s.rnd.IntN(min(spans-1-from, 4))
		switch what := s.rnd.IntN(25); {
		case what < 9 && s.coded && s.rnd.IntN(3) > 0:
			s.streamOrPunch()
		case what < 9:
			s.write(from, to)
		case what < 10 && marks[to] <= s.size:
			s.zero(from, to)
		case what < 13:
			s.logf("truncate to %d", marks[from])
			s.truncate(from)
		case what < 16:
			s.syncNow(s.rnd.IntN(2) == 0)
		case what < 17:
			s.flush()
		case what < 18:
			s.logf("close")
			s.closed = true
			s.f.Closed(s.now)
			s.f.Push()
			s.sleep(s.rnd.Int64N(500e6))
		case what < 19:
			s.date(max(1, s.mtime-40+s.rnd.Int64N(50)))
		case what < 23: // as databases do
			s.write(from, from+1)
			s.syncNow(s.rnd.IntN(4) == 0)
		default:
			s.sleep(s.rnd.Int64N(200e6))
		}
		if s.w && s.alive && !s.revoked && !s.f.Stranded() {
			s.read()
		}
		s.others()
	}
	s.finished = true
}

// zero makes zeros of spans from..to.
func (s *sim) zero(from, to int) {
	s.logf("zeros at %d..%d", marks[from], marks[to])
	s.f.Zero(s.now, marks[from], marks[to]-marks[from], func(index uint32) bool { return s.m.chunks[index] != nil })
	s.wrote(from, to, 0)
	s.touched()
	s.f.Changed(s.now, false)
}

// write puts a new value into spans from..to, if that is not too much at a time.
func (s *sim) write(from, to int) {
	for marks[to]-marks[from] > int64(len(s.bytes)) {
		if from++; from == to {
			return
		}
	}
	s.value++
	p := s.bytes[:marks[to]-marks[from]]
	clear(p)
	for i := from; i < to; i++ {
		p[marks[i]-marks[from]] = s.value
	}
	s.logf("write %d at %d..%d", s.value, marks[from], marks[to])
	urgent := s.f.AwaitsSync(len(p))
	s.f.Write(s.now, marks[from], p, urgent)
	s.wrote(from, to, s.value)
	grown := marks[to] > s.size
	if grown {
		s.resized(marks[to])
	}
	s.touched()
	s.f.Changed(s.now, grown)
	if urgent {
		s.f.Note(s.news(), s.noteCopies())
	}
}

// cutAt notes a truncation to a mark, which the master logs.
func (s *sim) cutAt(to int) {
	s.wrote(to, spans, 0)
	s.sizes, s.times = []version{{s.seq, marks[to]}}, []version{{s.seq, s.mtime}}
	for i := to; i < spans; i++ {
		s.survives[i] = since(s.survives[i], s.seq)
	}
}

// syncNow syncs and notes what that promises.
func (s *sim) syncNow(datasync bool) {
	seq, errs := s.seq, s.f.errs
	s.logf("sync")
	if err := s.sync(datasync); err != nil {
		s.fail("sync: %v", err)
	}
	s.logf("synced")
	if s.f.errs == errs {
		s.kept(seq, datasync)
	}
}

// syncs is another program that syncs the file.
func (s *sim) syncs() {
	for !s.finished {
		s.sleep(s.rnd.Int64N(1e9))
		if s.alive && s.w {
			s.syncNow(s.rnd.IntN(2) == 0)
		}
	}
}

// faults lets servers fail, and other mounts come.
func (s *sim) faults() {
	loses := s.rnd.IntN(3) == 0
	for !s.calm {
		s.sleep(s.rnd.Int64N(400e6))
		v := s.servers[s.rnd.IntN(len(s.servers))]
		switch what := s.rnd.IntN(10); {
		case s.calm:
		case what < 2 && v.conn != nil:
			s.logf("the connection to %v is cut", v.id)
			v.conn.cut()
		case what < 5:
			up := s.rnd.IntN(2) == 0
			s.logf("%v restarts, at once %v", v.id, up)
			v.restart(up)
			s.sleep(s.rnd.Int64N(300e6))
			v.down = false
		case what < 7:
			s.revoke()
		case what < 8 && loses:
			s.cutOff()
		case s.coded:
			s.m.convert()
		}
	}
}

// revoke is another mount that asks for the file, and may change it.
func (s *sim) revoke() {
	s.logf("W is revoked")
	s.revoked = true
	for s.frozen {
		s.sleep(1e6)
	}
	s.giveBack()
	stranded := s.f.Stranded()
	if s.m.w {
		s.m.dropW()
	}
	s.w = false
	s.f.ForgetLayout()
	if !stranded && !s.elsewhere {
		if s.m.size != s.size {
			s.fail("another mount finds %d bytes instead of %d", s.m.size, s.size)
		}
		for i, b := range s.m.read() {
			if marks[i] < s.size && s.vague&(1<<i) == 0 && b != s.model[i] {
				s.fail("another mount reads %d at %d instead of %d", b, marks[i], s.model[i])
			}
		}
	}
	if s.rnd.IntN(2) == 0 {
		s.changedElsewhere()
	}
	s.logf("W is given back")
	s.revoked = false
}

// changedElsewhere is a truncation by another mount.
func (s *sim) changedElsewhere() {
	to := s.rnd.IntN(spans)
	s.logf("another mount truncates to %d", marks[to])
	s.m.truncate(marks[to], s.m.mtime+1000)
	s.is(s.m.read(), s.m.size)
	s.elsewhere = true
}

// cutOff parts the mount from the master, which may take it for dead.
func (s *sim) cutOff() {
	s.logf("the session is lost")
	s.alive = false
	s.sleep(s.rnd.Int64N(300e6))
	dead := s.rnd.IntN(3) > 0 && s.m.w
	if dead {
		s.why = "W was lost"
		s.m.takeNotes()
		s.m.dropW()
		s.survived("a mount is taken for dead")
		if s.coded {
			s.m.convert()
		}
	}
	if dead && !s.frozen && s.rnd.IntN(3) == 0 { // what comes before a truncation that is on its way cannot be told from it
		s.changedElsewhere()
	}
	s.sleep(s.rnd.Int64N(300e6))
	if dead {
		s.w = false
		s.f.LostW()
		s.f.ForgetLayout()
	}
	s.logf("the session is here again, W lost %v, stranded %v", dead, s.f.Stranded())
	s.alive = true
}

// powerCut ends everything at once.
func (s *sim) powerCut() {
	for _, v := range s.servers {
		v.restart(true)
	}
	if s.m.w {
		s.m.takeNotes()
		s.m.dropW()
	}
	s.survived("after a power cut")
}

// comeToRest sees that everything is written in the end, and nothing kept.
func (s *sim) comeToRest() {
	s.calm = true
	for _, v := range s.servers {
		v.down = false
	}
	s.run(func() bool { return s.alive && !s.revoked })
	s.closed = true
	s.f.Closed(s.now)
	s.f.Push()
	s.run(func() bool { return !s.f.Pending() && !s.queued })
	s.learn(s.m.size, s.m.mtime)
	if s.mem.lent != 0 {
		s.fail("%d buffers are not given back", s.mem.lent)
	}
	if s.m.size != s.size {
		s.fail("the master has %d bytes instead of %d", s.m.size, s.size)
	}
	for i, b := range s.m.read() {
		if marks[i] < s.size && s.vague&(1<<i) == 0 && b != s.model[i] {
			s.fail("in the end %d is at %d instead of %d", b, marks[i], s.model[i])
		}
	}
}

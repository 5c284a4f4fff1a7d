package data

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// open is a file that one program has open.
type open struct {
	*file
	seen uint64 // failures of writes that the program was told of
	late bool   // see lifecycle.Inode.Open
}

// program does one thing after the other to the files of all.
func (m *mount) program() {
	w := m.w
	opened := map[inode.Ino]*open{}
	m.busy++
	defer func() {
		m.busy--
		for _, ino := range w.files {
			if f := opened[ino]; f != nil {
				f.close()
			}
		}
	}()
	for !w.Calm {
		w.Sleep(w.Between(0, 2*w.plan.think))
		if len(w.files) == 0 {
			continue
		}
		if w.plan.rests > 0 && w.One(w.plan.rests) {
			m.restProgram(opened)
			continue
		}
		if len(w.cold) > 0 && w.One(coldOdds) {
			m.useCold(pick(w, w.cold), w.One(2))
			continue
		}
		ino := w.files[w.Rng.IntN(len(w.files))]
		f := opened[ino]
		if f == nil {
			f = m.openFile(ino)
			opened[ino] = f
		}
		w.stats.Ops++
		if w.plan.others > 0 && !w.One(w.plan.others) && !f.life.Freed() {
			if err := f.workInParallel(); err != nil {
				w.stats.Errors++
				w.Notef("%s: file %d: %v", m.host, f.ino, err)
			}
			continue
		}
		if w.One(w.plan.copy) {
			if err := m.copyWork(ino); err != nil {
				w.Notef("%s: %v", m.host, err)
			}
			continue
		}
		if w.plan.rests > 0 && m.guest == nil && w.One(6) {
			_ = m.chmod(ino) // it may fail with its session
		}
		what := w.Rng.IntN(100)
		err := f.work(what)
		w.checkCaches(ino)
		if what >= 87 && what < 92 || f.life.Freed() {
			f.close()
			delete(opened, ino)
		}
		if err != nil {
			w.stats.Errors++
			w.Notef("%s: file %d: %v", m.host, f.ino, err)
		}
	}
}

// openFile opens a file that the program has found by other means than a name. One that was taken for gone may be back.
func (m *mount) openFile(ino inode.Ino) *open {
	f := m.file(ino)
	for f.life.Closing() {
		f.cond.Wait(m.w.Run)
	}
	f.life.Found(&inode.Attr{Nlink: 1})
	return f.open()
}

func (f *file) open() *open { return f.openAs(f.life.Unheld()) }

func (f *file) openAs(late bool) *open {
	o := &open{file: f, late: late}
	f.life.Open(o.late)
	f.m.w.Notef("%s: opens file %d", f.m.host, f.ino)
	_, o.seen = f.data.Failure()
	return o
}

// close ends the use of an open file.
func (f *open) close() {
	if f.m.Dead() { // the fiber is being unwound
		return
	}
	f.proto.EndHold()
	f.flushed = f.data.Stamp() // close(2) does not wait for a few bytes
	f.proto.Close(f.late)
	f.m.w.Notef("%s: closes file %d: %+v", f.m.host, f.ino, f.life)
	f.setAside()
	f.unlock()
}

// releaser tells the master of closed files.
func (m *mount) releaser() {
	for {
		m.w.Sleep(100 * seed.Ms)
		_ = m.proto.Release(false) // it fails only with the session, which ends all holds
	}
}

// work is one system call, whichever.
func (f *open) work(what int) error {
	w := f.m.w
	switch {
	case what < 35:
		if what < 12 {
			f.lookUp()
		} else if what < 20 {
			f.stat()
		}
		return f.look(f.place(), w.size())
	case what < 60:
		return f.write(f.place(), w.size(), false)
	case what < 68:
		return f.write(0, w.size(), true)
	case what < 74:
		return f.store()
	case what < 79:
		return f.punch(f.place(), w.size())
	case what < 87:
		size := f.place()
		if w.One(4) {
			size = 0
		}
		w.Notef("%s: truncates file %d to %d", f.m.host, f.ino, size)
		return f.set(wire.SetAttr{Valid: wire.SetSize, Size: size})
	}
	switch {
	case what < 92: // close(2)
		_ = f.proto.Flush(forever) // it fails only with its context
		return f.complaint()
	case what < 94:
		at := w.wall().Add(time.Duration(w.Between(-3000*seed.Ms, 3000*seed.Ms))).UnixNano()
		w.Notef("%s: sets the time of file %d to %d", f.m.host, f.ino, at)
		return f.set(wire.SetAttr{Valid: wire.SetMtime, Mtime: at})
	case what < 97: // as databases do
		if err := f.write(f.place(), 1+w.Rng.IntN(2*pageSize), false); err != nil {
			return err
		}
	}
	return f.fsync(w.One(3))
}

// window is how much of a file is used at its start and on both sides of the end of its
// first chunk, in bytes.
const window = 192 << 10

// place draws an offset: of the start, or near the end of the first chunk.
func (f *file) place() uint64 {
	w := f.m.w
	off := uint64(w.Rng.IntN(window))
	if w.One(3) {
		off &^= pageSize - 1
	}
	if w.plan.far && w.One(3) {
		off += chunk.Size - window/2
	}
	return off
}

// size draws how much is read or written at once, in bytes.
func (w *world) size() int {
	switch w.Rng.IntN(8) {
	case 0:
		return 1 + w.Rng.IntN(16)
	case 1, 2:
		return pageSize * (1 + w.Rng.IntN(4))
	case 3:
		return 1 + w.Rng.IntN(window/2)
	}
	return 1 + w.Rng.IntN(3*pageSize)
}

// bytes makes contents that are like no others.
func (w *world) bytes(n int) []byte {
	b := make([]byte, n+7)
	src := rand.NewPCG(w.Rng.Uint64(), 0)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], src.Uint64()|0x0101010101010101) // never zero: a hole is seen
	}
	return b[:n:n]
}

// write is write(2); with end, to a file that is open for appending.
func (f *open) write(off uint64, n int, end bool) error {
	if !end {
		return f.writeAt(off, f.m.w.bytes(n))
	}
	if err := f.enterToWrite(); err != nil {
		return err
	}
	defer f.leaveWritten()
	f.check()
	if off = f.attr.Size; off > chunk.Size+window {
		return nil
	}
	f.write1(off, f.m.w.bytes(n))
	return f.complaint()
}

// enterToWrite is enter for a change that the rule of the mount has to allow; leaveWritten ends it.
func (f *file) enterToWrite() error {
	if !f.m.admit(nil) {
		return status.ReadOnly
	}
	err := f.enter(inode.W)
	if err != nil {
		f.m.endChange()
	}
	return err
}

func (f *file) leaveWritten() {
	f.proto.Leave(inode.W)
	f.m.endChange()
}

// check compares size and mtime, which every write goes by.
func (f *file) check() {
	if !f.data.Stranded() {
		a := f.shown()
		f.m.w.truth.seen(f.m, &a, 0, nil)
	}
}

// write1 writes under W at this moment.
func (f *file) write1(off uint64, p []byte) {
	f.m.w.Notef("%s: writes %d bytes at %d of file %d", f.m.host, len(p), off, f.ino)
	if c := f.m.w.coding; c != nil {
		c.blanks(p)
	}
	f.put(off, uint64(len(p)), p)
	f.wrote(off, p)
}

// wrote tells the kernel and the truth of a write.
func (f *file) wrote(off uint64, p []byte) {
	if f.shared = f.caps.Shared(); f.shared {
		f.cache.write(off, p, inode.SizeMax) // the kernel fills no page with zeros behind the end
		f.cache.shared = true
		f.m.w.truth.wroteShared(f.m, f.ino, off)
	} else {
		f.cache.write(off, p, f.attr.Size)
	}
	f.m.w.truth.wrote(f.m, f.ino, off, p, f.attr.Mtime)
	f.m.w.checkCaches(f.ino)
}

// punch is fallocate(2) that makes a hole.
func (f *open) punch(off uint64, n int) error {
	if err := f.enterToWrite(); err != nil {
		return err
	}
	defer f.leaveWritten()
	f.check()
	if off >= f.attr.Size {
		return nil
	}
	n = int(min(uint64(n), f.attr.Size-off))
	f.m.w.Notef("%s: punches %d bytes at %d of file %d", f.m.host, n, off, f.ino)
	f.put(off, uint64(n), nil)
	f.wrote(off, make([]byte, n))
	return f.complaint()
}

// complaint is the error of an earlier write, told once to each who has the file open.
func (f *open) complaint() error {
	err, count := f.data.Failure()
	if count == f.seen {
		return nil
	}
	f.seen = count
	return err
}

// fsync is fsync(2), or fdatasync(2).
func (f *open) fsync(datasync bool) error {
	w := f.m.w
	changes := w.truth.files[f.ino].changes
	if err := f.sync(datasync); err != nil {
		return err
	}
	shared := f.caps.Shared()
	if shared {
		w.stats.Shared.Syncs++
		if err := f.proto.SyncOthers(forever); err != nil {
			return err
		}
	}
	if err := f.complaint(); err != nil {
		return err
	}
	if f.life.Freed() {
		return status.Stale
	}
	w.Notef("%s: file %d is synced", f.m.host, f.ino)
	if shared {
		w.truth.files[f.ino].settle(func(c *change) bool { return c.shared && c.serial <= changes && !c.doubtful() })
	}
	w.truth.synced(f.m, f.ino, changes, datasync)
	w.moment()
	return nil
}

// look is fstat(2) and pread(2).
func (f *file) look(off uint64, n int) error {
	if err := f.enter(inode.R); err != nil {
		return err
	}
	defer f.proto.Leave(inode.R)
	w, a, version := f.m.w, f.shown(), f.cache.version
	changes, losses, own := w.truth.files[f.ino].changes, f.data.Losses(), f.data.Stranded()
	p := borrow(int(min(uint64(n), max(a.Size, off)-off)))
	defer buffer.Put(p)
	if err := f.read(off, p); err != nil {
		return err
	}
	if f.cache.version == version {
		f.cacheRead(off, p, a.Size)
	}
	if own || w.truth.files[f.ino].changes != changes || f.data.Stranded() || f.data.Losses() != losses {
		return nil // a program on this mount has written, or its view was its own at some time during the read
	}
	w.stats.Reads++
	w.Notef("%s: reads %d bytes at %d of file %d, whose size is %d", f.m.host, len(p), off, f.ino, a.Size)
	w.truth.seen(f.m, &a, off, p)
	return nil
}

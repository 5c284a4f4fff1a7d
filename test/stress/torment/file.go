package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// file is one file under test. Its own goroutine executes the steps. A goroutine that has locked arena.gate for writing
// may use the file, too.
type file struct {
	a       *arena
	seed    uint64
	name    string
	born    time.Time
	began   atomic.Int64 // start of the current step in Unix nanoseconds; 0 between steps
	plan    *model.Planner
	history *model.History
	rows    calls.Selection
	random  *rand.Rand // draws rows
	on      []*handles // by mount
	made    []done     // the steps so far, for reports
	failure error      // an error that arena.each has found while the steps were paused
	over    bool       // the file has been removed
	unsure  bool       // an append may have landed at an offset that a killed mount's lost changes had used
	warned  bool       // a step has failed on a mount that was being killed, and may have reported a loss
}

// done is a step that was made.
type done struct {
	at     time.Duration
	what   string
	before model.Image
}

func (a *arena) newFile(seed uint64) (*file, error) {
	f := &file{a: a, seed: seed, name: fmt.Sprintf("torment-%d", seed), born: time.Now(),
		plan: model.NewPlanner(seed, a.writers(), a.only), history: model.NewHistory(len(a.mounts))}
	f.plan.AddReaders(a.readers)
	f.random = rand.New(rand.NewPCG(seed, 0))
	f.rows = a.rows.Without(calls.Quota).Sample(f.random)
	if a.long {
		f.plan.Lengthen()
	}
	a.names.RLock()
	defer a.names.RUnlock()
	a.gate.RLock()
	defer a.gate.RUnlock()
	for on := range a.mounts {
		f.on = append(f.on, f.newHandles(on))
	}
	a.mu.Lock()
	a.files[f] = true
	a.mu.Unlock()
	return f, errors.Join(createSynced(f.on[0].Path, nil), syncDir(a.mounts[0].dir))
}

// newHandles returns the file's handles for mount on. They are valid until that mount changes its setting.
func (f *file) newHandles(on int) *handles {
	m := f.a.mounts[on]
	return &handles{File: f.rows.For(m.limits()).File(filepath.Join(m.dir, f.name))}
}

// next plans and executes the file's next step.
func (f *file) next() error {
	s := f.choose()
	if s.Op == model.Pause {
		time.Sleep(s.Pause)
		return nil
	}
	if s.Renames() {
		f.a.names.RLock()
		defer f.a.names.RUnlock()
	}
	f.a.gate.RLock()
	defer f.a.gate.RUnlock()
	if f.failure != nil {
		return f.failure
	}
	s = f.withRow(s)
	f.a.mounts[s.On].count("steps")
	return f.timed(func() error {
		err, d := f.do(s), new(difference)
		differs := errors.As(err, &d)
		switch {
		case f.losing(s.On):
			f.unsure = f.unsure || s.Op == model.Append
			if differs { // survive checks the file's contents once the killed mount is back
				f.note("the other mount was killed meanwhile: " + err.Error())
				return nil
			}
		case err != nil && f.a.mounts[s.On].dying.Load() && !(differs && d.off >= 0):
			f.note("the mount was killed meanwhile: " + err.Error())
			f.history.Cut(s)
			f.warned = true
			return nil
		}
		return err
	})
}

// losing reports whether a mount other than on is being killed while it has unsynced changes of the file.
func (f *file) losing(on int) bool {
	for i, m := range f.a.mounts {
		if i != on && m.dying.Load() && f.history.MayLose(i) {
			return true
		}
	}
	return false
}

func (f *file) choose() model.Step {
	f.a.gate.RLock()
	defer f.a.gate.RUnlock()
	s := f.plan.Next(f.history.Now().Size())
	if s.Op == model.Pause {
		f.note(s.String())
	}
	return s
}

// withRow draws a row of test/stress/calls for the step, among those that the mount's current setting allows.
func (f *file) withRow(s model.Step) model.Step {
	rows := f.rows
	if s.Via == model.Direct {
		rows = f.a.rows.Where(func(r *calls.Row) bool { return r.Has(calls.Direct) })
	}
	s.Row = rows.For(f.a.mounts[s.On].limits()).Draw(f.random, calls.Effect(s.Op))
	// Without a row these steps become a stat, which is safe because no later step depends on them.
	if s.Row == nil && (s.Op == model.Store || s.Op == model.Load || s.Op == model.Fail || s.Op == model.ZeroRange) {
		return model.Step{Op: model.Stat, On: s.On}
	}
	return s
}

// timed runs do, and publishes its start and duration, so that the arena can detect hangs and report the slowest step.
func (f *file) timed(do func() error) error {
	f.began.Store(time.Now().UnixNano())
	defer func() {
		took := time.Now().UnixNano() - f.began.Swap(0)
		for most := f.a.slowest.Load(); took > most && !f.a.slowest.CompareAndSwap(most, took); {
			most = f.a.slowest.Load()
		}
	}()
	return do()
}

func (f *file) note(what string) {
	f.made = append(f.made, done{time.Since(f.born), what, f.history.Now()})
}

func (f *file) do(s model.Step) (err error) {
	f.note(s.String())
	h := f.on[s.On]
	switch s.Op {
	case model.Read, model.Load:
		return f.read(s)
	case model.Stat, model.End:
		return f.compareSize(s)
	case model.Close:
		err = h.close()
	case model.List:
		err = h.list()
	case model.Syncfs:
		if err = h.syncfs(); err == unix.EIO && f.a.mounts[s.On].crashes.Load() > 0 {
			err = h.syncfs() // the kernel reports once that pages of any file could not be written
		}
	case model.Store, model.Copy:
		if err = f.stat(s.On); err == nil { // refresh the kernel's size first: these calls need their bytes to exist
			_, err = h.call(s)
		}
	case model.Holes:
		err = f.holes(s.On)
	case model.Replace, model.Recreate:
		err = h.replace(s, func() error { return f.wholeOpen(s.On, model.Plain) })
		for _, other := range f.on { // all mounts may still have the old file open
			err = errors.Join(err, other.close())
		}
	default:
		_, err = h.call(s)
	}
	if errors.Is(err, unix.EOPNOTSUPP) && s.Data == nil && f.a.mounts[s.On].c == nil {
		return nil // a foreign file system may lack some modes of fallocate
	}
	if err == nil {
		f.history.Do(s)
	}
	return err
}

func (f *file) read(s model.Step) error {
	got, err := f.on[s.On].read(s)
	if err != nil {
		return err
	}
	return f.compare(s, got)
}

func (f *file) stat(on int) error {
	s := model.Step{Op: model.Stat, On: on}
	if len(f.made)%2 == 0 {
		s.Row = calls.Named("stat/stat")
	}
	return f.compareSize(s)
}

func (f *file) compareSize(s model.Step) error {
	got, err := f.on[s.On].call(s)
	if want := f.history.Now().Size(); err == nil && got.Size != want {
		return &difference{fmt.Sprintf("%v: size %#x instead of %#x", s, got.Size, want), s.On, -1, 0}
	}
	return err
}

// holes looks for bytes that are not zero in what SEEK_DATA and SEEK_HOLE call holes.
func (f *file) holes(on int) error {
	fd, err := f.on[on].Fd()
	if err != nil {
		return err
	}
	now := f.history.Now()
	for at := int64(0); at < now.Size(); {
		data, err := unix.Seek(fd, at, unix.SEEK_DATA)
		if err == unix.ENXIO {
			data, err = now.Size(), nil
		}
		if err != nil {
			return fmt.Errorf("SEEK_DATA from %#x: %w", at, err)
		}
		if data < at || data > now.Size() {
			return &difference{fmt.Sprintf("SEEK_DATA from %#x on mount %d: %#x in a file of %#x bytes", at, on+1, data, now.Size()), on, -1, 0}
		}
		if off, found := now.Data(at, data); found {
			return &difference{fmt.Sprintf("SEEK_DATA from %#x on mount %d: %#x, but there is data at %#x", at, on+1, data, off), on, off, 1}
		}
		if data == now.Size() {
			return nil
		}
		if at, err = unix.Seek(fd, data, unix.SEEK_HOLE); err != nil {
			return fmt.Errorf("SEEK_HOLE from %#x: %w", data, err)
		}
		if at <= data || at > now.Size() {
			return &difference{fmt.Sprintf("SEEK_HOLE from %#x on mount %d: %#x in a file of %#x bytes", data, on+1, at, now.Size()), on, -1, 0}
		}
	}
	return nil
}

// settle syncs another mount's unsynced stores into a mapping, so that an unplanned read on mount on sees them.
func (f *file) settle(on int) error {
	if loose := f.history.Loose(); loose >= 0 && loose != on {
		return f.do(model.Step{Op: model.Fsync, On: loose})
	}
	return nil
}

// whole compares the file's size and contents on one mount with the model. It skips a long leading hole.
func (f *file) whole(on int, via model.Via) error {
	if err := f.stat(on); err != nil {
		return err
	}
	return f.wholeOpen(on, via)
}

// wholeOpen compares the file's contents with the model through open descriptors only, so the file may be unlinked.
func (f *file) wholeOpen(on int, via model.Via) error {
	for _, s := range f.plan.Whole(f.history.Now().Size()) {
		s.On, s.Via = on, via
		f.note(s.String())
		if err := f.read(s); err != nil {
			return err
		}
	}
	return nil
}

// every compares each byte of the file with the model, holes included. It is one step of the report, however long the
// file.
func (f *file) every(on int) error {
	f.note(fmt.Sprintf("read all of the file on mount %d", on+1))
	for _, s := range model.Every(f.history.Now().Size()) {
		s.On, s.Via = on, model.Direct
		if err := f.read(s); err != nil {
			return err
		}
	}
	return nil
}

// finish compares the file with the model on all mounts, and removes it.
func (f *file) finish() error {
	f.a.names.RLock()
	defer f.a.names.RUnlock()
	f.a.gate.RLock()
	defer f.a.gate.RUnlock()
	if f.failure != nil {
		return f.failure
	}
	return f.timed(f.last)
}

func (f *file) last() error {
	for on := range f.on {
		if err := f.do(model.Step{Op: model.Fsync, On: on}); err != nil {
			return err
		}
	}
	for on := range f.on {
		if err := f.whole(on, model.Plain); err != nil {
			return err
		}
		if err := f.whole(on, model.Direct); err != nil {
			return err
		}
	}
	if err := f.every(int(f.seed % uint64(len(f.on)))); err != nil {
		return err
	}
	return f.remove()
}

func (f *file) remove() error {
	f.over = true
	var errs []error
	for _, h := range f.on {
		errs = append(errs, h.close())
	}
	return errors.Join(append(errs, unix.Unlink(f.on[0].Path))...)
}

// reportsLoss reports whether fsync on a new descriptor fails with EIO. The kernel reports lost pages once without
// asking the worker, and the worker reports a loss once, too. So the third fsync must succeed.
func (f *file) reportsLoss(on int) (bool, error) {
	fd, err := calls.Open(f.on[on].Path, unix.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	for failures := 0; ; failures++ {
		if err := unix.Fsync(fd); err != unix.EIO || failures == 2 {
			return failures > 0, os.NewSyscallError("fsync after the death of the mount", err)
		}
	}
}

// survive checks the file after the process of mount on was killed. If the contents are allowed, the model adopts them.
// Unless a call has reported a loss, nothing may be missing but mapped pages that the kernel dropped at a remount.
func (f *file) survive(on int, remounted bool) error {
	unsure, excused := f.unsure, f.unsure || f.warned || remounted && f.history.Stored(on)
	f.unsure, f.warned = false, false
	if err := f.on[on].close(); err != nil && f.history.Stored(on) {
		excused = true // the kernel has reported lost pages
	}
	reported, err := f.reportsLoss(on)
	if err != nil {
		return err
	}
	f.note(fmt.Sprintf("fsync has reported a loss: %v", reported))
	if err := f.settle(on); err != nil {
		return err
	}
	size := f.history.Now().Size()
	if !f.history.MayLose(on) {
		return f.whole(on, model.Plain)
	}
	if !reported && !excused {
		f.history.Do(model.Step{Op: model.Fsync, On: on})
		return cmp.Or(f.stat(on), f.every(on))
	}
	var st unix.Stat_t
	if err := unix.Stat(f.on[on].Path, &st); err != nil {
		return err
	}
	if least, most := f.history.Sizes(); !unsure && (st.Size < least || st.Size > most) {
		return &difference{fmt.Sprintf("size %#x after the death of mount %d, instead of %#x to %#x", st.Size, on+1, least, most), on, -1, 0}
	}
	found := f.history.Now().Resize(st.Size)
	for _, s := range model.Every(st.Size) {
		s.On = on
		got, err := f.on[on].read(s)
		if err != nil {
			return err
		}
		if n, first := f.history.Unexplained(s.Off, got); n > 0 && !unsure {
			return &difference{fmt.Sprintf("%v after the death of the mount: %d bytes from %#x on are neither old nor new", s, n, first), on, first, 1}
		}
		if !bytes.Equal(got, found.Read(s.Off, s.N)) { // so that a hole takes no memory
			found = found.Write(s.Off, got)
		}
	}
	f.history.Adopt(on, found)
	// Restore the planned size, so that the seed goes on with the same steps.
	return f.do(model.Step{Op: model.Resize, On: on, Off: size})
}

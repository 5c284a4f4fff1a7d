package fdcache

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/varvefs/varve/engine"
)

// File is an [engine.File] that has a descriptor only while the cache keeps one for it. It takes 24 bytes.
type File struct {
	set  *Set
	open atomic.Pointer[handle] // nil: it is not open
	n    uint32
}

var (
	_ engine.File      = (*File)(nil)
	_ engine.Lender    = (*File)(nil)
	_ engine.Discarder = (*File)(nil)
)

// Name is the file's name on its disk.
func (f *File) Name() string { return f.set.cfg.Name(f.n) }

// Size is the length that the file must have; it is checked when the file is opened.
func (f *File) Size() int64 { return f.set.cfg.Size }

// cached returns the entered handle; nil if the file is not open.
func (f *File) cached() *handle {
	if h := f.open.Load(); h != nil && h.enter() {
		return h
	}
	return nil
}

// with calls do with the open file. kind, off and n describe the operation in an error of the opening.
func (f *File) with(kind engine.Kind, off int64, n int, do func(engine.File) error) error {
	err := engine.ErrClosed
	if f.set.calls.Enter(1) {
		defer f.set.calls.Leave()
		var h *handle
		if h, err = f.set.acquire(f); err == nil {
			defer h.leave()
			if err = f.admit(h, kind); err == nil {
				return do(h.File)
			}
		}
	}
	return &engine.IOError{Kind: kind, Name: f.Name(), Off: off, Len: n, Err: err}
}

// admit notes a write, or says why it is refused.
func (f *File) admit(h *handle, kind engine.Kind) error {
	if kind == engine.Read {
		return nil
	}
	f.set.wrote(h)
	return f.set.Err()
}

// ReadAt fills buf from off.
func (f *File) ReadAt(buf []byte, off int64) error {
	return f.with(engine.Read, off, len(buf), func(o engine.File) error { return o.ReadAt(buf, off) })
}

// Zero writes zeros; see [engine.File].
func (f *File) Zero(off, n int64) error {
	return f.with(engine.Write, off, int(n), func(o engine.File) error { return o.Zero(off, n) })
}

// Discard gives space back; see [engine.Discarder].
func (f *File) Discard(off, n int64) error {
	return f.with(engine.Write, off, int(n), func(o engine.File) error {
		if d, ok := o.(engine.Discarder); ok {
			return d.Discard(off, n)
		}
		return errors.ErrUnsupported
	})
}

// Trim passes a range on to the device; see [engine.Trimmer].
func (f *File) Trim(off, n int64) error {
	return f.with(engine.Write, off, int(n), func(o engine.File) error {
		if t, ok := o.(engine.Trimmer); ok {
			return t.Trim(off, n)
		}
		return errors.ErrUnsupported
	})
}

// Lend opens the file once more; see [engine.Lender].
func (f *File) Lend() (fd int, base int64, err error) {
	fd = -1
	err = f.with(engine.Read, 0, 0, func(o engine.File) (err error) {
		l, ok := o.(engine.Lender)
		if !ok {
			return errors.ErrUnsupported
		}
		fd, base, err = l.Lend()
		return err
	})
	return fd, base, err
}

// Submit starts ops; see [engine.File]. It does not wait for the file to be opened, since its caller may be the
// completion of another op.
func (f *File) Submit(ops ...*engine.Op) {
	s := f.set
	if !s.calls.Enter(1) {
		go f.refuse(slices.Clone(ops), engine.ErrClosed)
		return
	}
	if s.Err() == nil {
		if h := f.cached(); h != nil {
			f.submit(h, ops)
			s.calls.Leave()
			return
		}
	}
	go f.submitLater(slices.Clone(ops))
}

// submit passes ops on and leaves h.
func (f *File) submit(h *handle, ops []*engine.Op) {
	if slices.ContainsFunc(ops, writes) {
		f.set.wrote(h)
	}
	h.Submit(ops...)
	h.leave()
}

// submitLater opens the file for ops, and ends the call that Submit has begun.
func (f *File) submitLater(ops []*engine.Op) {
	defer f.set.calls.Leave()
	if err := f.set.Err(); err != nil && slices.ContainsFunc(ops, writes) {
		f.refuse(ops, err)
	} else if h, err := f.set.acquire(f); err != nil {
		f.refuse(ops, err)
	} else {
		f.submit(h, ops)
	}
}

func writes(op *engine.Op) bool { return op.Kind != engine.Read }

func (f *File) refuse(ops []*engine.Op, err error) {
	for _, op := range ops {
		op.Finish(f.Name(), err)
	}
}

// Close gives the file's descriptor up, if it is idle. The file stays usable until its Set is closed.
func (f *File) Close() error {
	if f.open.Load() != nil {
		f.set.cache.drop(func(o *File) bool { return o == f })
	}
	return nil
}

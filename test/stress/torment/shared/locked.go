package shared

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// locked is the workload in which programs use the file only under a file lock. Each call must then see the exact size
// and contents, without an fstat before it.
type locked struct {
	lock *calls.Row

	mu    sync.RWMutex // detects a broken file lock: it is never contended if that lock works
	image model.Image
}

func newLocked(f *file, random *rand.Rand) workload {
	return &locked{lock: cmp.Or(f.rows.Draw(random, calls.Lock), calls.Common(calls.Lock))}
}

func (l *locked) step(p *program) error {
	if _, err := p.do(l.lock, calls.Args{On: true}); err != nil {
		return err
	}
	err := errors.New("another program has the lock")
	try, unlock := l.mu.TryLock, l.mu.Unlock
	if p.readOnly() {
		try, unlock = l.mu.TryRLock, l.mu.RUnlock
	}
	if try() {
		for err = l.call(p); err == nil && p.random.IntN(2) == 0; {
			err = l.call(p)
		}
		unlock()
	}
	_, unlockErr := p.handles.Do(l.lock, calls.Args{})
	return errors.Join(err, unlockErr)
}

func (l *locked) call(p *program) error {
	r := p.draw(calls.Write, calls.Write, calls.Append, calls.Append, calls.Store, calls.Store, calls.Copy, calls.Truncate, calls.Allocate,
		calls.Zero, calls.Punch, calls.Read, calls.Read, calls.Read, calls.Load, calls.Stat, calls.SeekEnd, calls.Keep, calls.Fail)
	size, scale := l.image.Size(), []int64{100, 10_000}[p.random.IntN(2)]
	off, n := max(size+scale/4-p.random.Int64N(scale), 0), 1+p.random.Int64N(scale)
	if r.Effect == calls.Store || r.Effect == calls.Load || r.Effect == calls.Copy {
		if n = min(n, size-off); n <= 0 {
			return nil
		}
	}
	a := p.args(r, off, n)
	if a.SizeKnown = true; r.Effect == calls.Append || r.Effect == calls.Copy {
		a.From, a.Off = off, size
	}
	got, err := p.do(r, a)
	if err != nil {
		return err
	}
	if s := (model.Step{Op: model.Op(r.Effect), Off: a.Off, N: n, From: a.From, Data: a.Data}); s.Changes() {
		l.image = s.Apply(l.image)
	}
	if r.Effect == calls.Append && got.Size != 0 && got.Size != size+n {
		return fmt.Errorf("the position is %#x instead of %#x", got.Size, size+n)
	}
	return cmp.Or(checkSize(r, a, got, size, size), compare(off, got.Data, l.image.Read(off, int64(len(got.Data)))))
}

func (l *locked) check(content []byte) error {
	return compare(0, content, l.image.Read(0, l.image.Size()))
}

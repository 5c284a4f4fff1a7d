package shared

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/varvefs/varve/test/stress/calls"
)

// log is the workload in which all programs append to one file. In the end the file must have each record once and
// whole, and agree with every read.
type log struct {
	growth
	longest int64 // upper limit on a record's length, without its ID

	mu             sync.Mutex
	records, reads []extent
}

// extent is the bytes that one call has appended or read.
type extent struct {
	call string
	off  int64 // offset of a read; for an append, the lowest offset at which it may land
	data []byte
}

const (
	idSize   = 8 // the first idSize bytes of a record identify it
	longLog  = 8 << 20
	readMost = 20_000
)

func newLog(_ *file, random *rand.Rand) workload {
	return &log{longest: []int64{100, 100, 3000, 3000, 3000, 10_000, 200_000, 3 << 20}[random.IntN(8)]}
}

func (l *log) step(p *program) error {
	r := p.draw(calls.Append, calls.Append, calls.Append, calls.Append, calls.Append, calls.Append,
		calls.Read, calls.Read, calls.Read, calls.Load, calls.Stat, calls.SeekEnd, calls.Keep, calls.Fail)
	least := l.least.Load()
	if r.Effect != calls.Append {
		a := p.args(r, max(least-p.random.Int64N(readMost/4), 0), 1+p.random.Int64N(readMost))
		got, err := l.do(p, r, a)
		l.note(&l.reads, extent{p.last, a.Off, got.Data})
		return err
	}
	if l.most.Load() > longLog {
		return nil
	}
	a := p.args(r, 0, idSize+p.random.Int64N(l.longest))
	l.most.Add(a.N)
	_, err := p.do(r, a)
	l.least.Add(a.N)
	l.note(&l.records, extent{p.last, least, a.Data})
	return err
}

func (l *log) note(list *[]extent, e extent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = append(*list, e)
}

func (l *log) check(content []byte) error {
	at := func(off int64, n int) []byte {
		return content[min(int(off), len(content)):min(int(off)+n, len(content))]
	}
	left := slices.Clone(l.records)
	for off := int64(0); off < int64(len(content)); {
		i := slices.IndexFunc(left, func(e extent) bool { return bytes.Equal(e.data[:idSize], at(off, idSize)) })
		if i < 0 {
			return fmt.Errorf("no record begins with %x at %#x", at(off, idSize), off)
		}
		e := left[i]
		if err := compare(off, at(off, len(e.data)), e.data); err != nil {
			return fmt.Errorf("the record at %#x of %s is torn: %w", off, e.call, err)
		}
		if off < e.off {
			return fmt.Errorf("the record of %s is at %#x, although the file had %#x bytes", e.call, off, e.off)
		}
		off, left = off+int64(len(e.data)), slices.Delete(left, i, i+1)
	}
	if len(left) > 0 {
		return fmt.Errorf("the record of %s is missing", left[0].call)
	}
	for _, e := range l.reads {
		if err := compare(e.off, e.data, at(e.off, len(e.data))); err != nil {
			return fmt.Errorf("the records are right, but %s has found %w", e.call, err)
		}
	}
	return nil
}

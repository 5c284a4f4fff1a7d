package linear

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
)

const (
	recordSize = 1024
	readMost   = 8 // the most records in one read
	chunkSize  = 64 << 20
)

// program makes calls on one mount, one after the other, and notes them.
type program struct {
	*scene
	Mount
	dir     string
	mount   int
	rows    calls.Selection
	file    *calls.File
	random  *rand.Rand
	marks   mark // the last mark that this program has used
	written int  // index of the record that it has written last
	size    int  // the last size seen, in records; it reads and writes near there

	since int64  // start of the current call, in ns since the history began
	row   string // name of the current call's row
	calls []call
}

func (p *program) run() error {
	effects, names := p.effects(), []func() error{p.rename, p.rename, p.rename, p.rename, p.lookup, p.lookup, p.list}
	if p.ReadOnly {
		names = []func() error{p.lookup, p.lookup, p.list}
	}
	for range callsEach {
		if p.random.IntN(3) == 0 {
			time.Sleep(time.Duration(p.random.IntN(3000)) * time.Microsecond) // lets another mount take its turn
		}
		step := names[p.random.IntN(len(names))]
		if r := p.rows.Draw(p.random, effects...); r != nil && (!p.Names || p.random.IntN(2) == 0) {
			step = func() error { return p.call(r) }
		}
		if err := p.do(step); err != nil {
			return err
		}
	}
	return nil
}

// lookAtAll reads all records and names, to find stale entries in a mount's caches. It asks for the size last, because
// that would refresh the caches.
func (p *program) lookAtAll() error {
	for at := 0; at <= p.size+readMost; at++ {
		if err := p.read(calls.Common(calls.Read), at, 1); err != nil {
			return err
		}
	}
	for at := range len(directory{}) {
		if err := p.do(func() error { return p.lookupAt(at) }); err != nil {
			return err
		}
	}
	return errors.Join(p.call(calls.Common(calls.SeekEnd)), p.call(calls.Common(calls.Stat)), p.do(p.list))
}

func (p *program) do(step func() error) error {
	p.row, p.since = "", int64(time.Since(p.begun))
	return step()
}

// doRow notes the start time, and makes the call of row r on the file.
func (p *program) doRow(r *calls.Row, a calls.Args) (calls.Result, error) {
	p.row, p.since = r.Name, int64(time.Since(p.begun))
	return p.file.Do(r, a)
}

// note adds c to the program's calls, with the start time of the current call and the present time as its end.
func (p *program) note(c call) {
	c.row, c.mount, c.released, c.begun, c.end = p.row, p.mount, p.Released, p.since, int64(time.Since(p.begun))
	p.calls = append(p.calls, c)
	if p.Progress != nil {
		p.Progress()
	}
}

// near returns the index of a random record near the end of the file.
func (p *program) near() int { return max(p.size+2-p.random.IntN(7), 0) }

// target returns the index of the record to change next.
func (p *program) target() int {
	if !p.Growing {
		return p.near()
	}
	p.size = int(p.reached.Add(1))
	return p.size
}

func (p *program) offset(record int) int64 { return p.base() + int64(record)*recordSize }

func (p *program) nextRecord() []byte {
	p.marks++
	return bytes.Repeat([]byte{byte(p.marks)}, recordSize)
}

// call makes the call of a row near the end of the file.
func (p *program) call(r *calls.Row) error {
	switch r.Effect {
	case calls.Read, calls.Load:
		at, records := p.near(), 1
		if p.Parallel && p.random.IntN(2) == 0 {
			at = p.written
		}
		if r.Has(calls.Halves) || p.random.IntN(2) == 0 {
			records = readMost
		}
		return p.read(r, at, records)
	case calls.Stat:
		return p.askSize(r, stat)
	case calls.SeekEnd:
		return p.askSize(r, seekEnd)
	case calls.Permit, calls.Own:
		on := p.random.IntN(2) == 0
		_, err := p.doRow(r, calls.Args{On: on})
		p.note(call{kind: permit, allowed: on})
		return err
	case calls.Access:
		got, err := p.doRow(r, calls.Args{})
		p.note(call{kind: access, allowed: got.Allowed})
		return err
	case calls.Store:
		p.changing.Lock()
		defer p.changing.Unlock()
		p.storing.Add(1)
		defer p.storing.Add(1)
		return p.write(r)
	}
	p.changing.RLock()
	defer p.changing.RUnlock()
	switch r.Effect {
	case calls.Write:
		return p.write(r)
	case calls.Append:
		return p.append(r)
	}
	return p.change(r)
}

// change makes and records a call that takes no data, such as truncate or fallocate.
func (p *program) change(r *calls.Row) error {
	c := call{kind: kind(r.Effect), at: p.target()}
	if r.Effect == calls.Empty {
		c = call{kind: truncate}
	}
	_, err := p.doRow(r, calls.Args{Off: p.offset(c.at), N: recordSize})
	if p.note(c); c.kind == truncate {
		p.size = c.at
	}
	return err
}

// append appends one record, or two if the row has the trait calls.Halves.
func (p *program) append(r *calls.Row) error {
	data := p.nextRecord()
	first := p.marks
	if r.Has(calls.Halves) {
		data = append(data, p.nextRecord()...)
	}
	_, err := p.doRow(r, calls.Args{N: int64(len(data)), Data: data})
	for m := first; m <= p.marks; m++ {
		p.note(call{kind: appendCall, mark: m, second: m > first})
		p.size++
	}
	return err
}

// write writes one record, two if the row has the trait calls.Halves, or sometimes a whole page, which the kernel then
// keeps in its cache.
func (p *program) write(r *calls.Row) error {
	const page = 4096 / recordSize
	at, parts, each := p.target(), 1, 1
	if r.Has(calls.Halves) {
		parts = 2
	} else if r.Effect == calls.Write && p.Parallel && p.random.IntN(3) == 0 {
		at, each = at/page*page, page
	}
	data := bytes.Repeat(p.nextRecord(), parts*each)
	got, err := p.doRow(r, calls.Args{Off: p.offset(at), N: int64(len(data)), Data: data})
	for i := 0; i < parts && got.N > 0; i++ { // a store beyond the end of the file writes nothing
		p.note(call{kind: write, at: at + i, more: each - 1, mark: p.marks})
	}
	p.written = at
	return err
}

func (p *program) read(r *calls.Row, at, records int) error {
	stores := p.storing.Load()
	got, err := p.doRow(r, calls.Args{Off: p.offset(at), N: int64(records) * recordSize})
	refusable := p.Truncations && !p.alone // then a read may fail with EINTR, and a mapping may fault
	if refusable && !p.Exact && errors.Is(err, syscall.EINTR) {
		return p.read(r, at, records)
	}
	n := len(got.Data)
	if r.Effect == calls.Load { // a truncation can take the page away at any byte
		n -= n % recordSize
	}
	if err != nil || n%recordSize != 0 {
		return errors.Join(fmt.Errorf("%s at record %d gives %d bytes", r.Name, at, n), err)
	}
	c, short := call{kind: read, at: at + n/recordSize, mark: behind, oldSize: r.Has(calls.OldSize)}, n < records*recordSize
	if (p.Exact || r.Has(calls.Direct) && !r.Has(calls.ByFcntl)) && !r.Has(calls.OldSize|calls.Halves) {
		c.kind = readDirect
	}
	if short && (n == 0 || c.kind == read) && !(refusable && r.Effect == calls.Load) {
		p.note(c)
	}
	if n == 0 {
		return nil
	}
	last := got.Data[n-recordSize : n]
	c.at, c.mark, c.last = c.at-1, mark(last[0]), short && c.kind == readDirect
	if bytes.Count(last, last[:1]) == recordSize {
		p.note(c)
	} else if c.kind == readDirect && p.storing.Load() == stores&^1 {
		return fmt.Errorf("%s finds record %d torn", r.Name, c.at)
	}
	return nil
}

func (p *program) askSize(r *calls.Row, k kind) error {
	got, err := p.doRow(r, calls.Args{})
	size := got.Size - p.base()
	if err != nil || size%recordSize != 0 {
		return errors.Join(fmt.Errorf("%s gives %d bytes", r.Name, size), err)
	}
	p.size = int(size / recordSize)
	p.note(call{kind: k, at: p.size})
	return nil
}

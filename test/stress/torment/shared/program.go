package shared

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
)

// program is one simulated user of the shared file. It makes one call at a time, on one mount.
type program struct {
	*file
	mount   int
	rows    calls.Selection // the file's rows that work on this mount
	handles *calls.File
	random  *rand.Rand
	last    string // its latest line of the trace
}

func (f *file) newProgram(on int, random *rand.Rand) *program {
	rows := f.rows.For(f.mounts[on].Limits)
	return &program{file: f, mount: on, rows: rows, handles: rows.File(f.mounts[on].Path), random: random}
}

func (p *program) readOnly() bool { return p.mounts[p.mount].ReadOnly }

// draw returns a random row with one of the effects, or fstat if none is selected.
func (p *program) draw(effects ...calls.Effect) *calls.Row {
	if r := p.rows.Draw(p.random, effects...); r != nil {
		return r
	}
	return calls.Common(calls.Stat)
}

// args returns the arguments for a row, with random data if the row needs some. No byte of the data is zero.
func (p *program) args(r *calls.Row, off, n int64) calls.Args {
	a := calls.Args{Off: off, N: n}
	if r.Effect.TakesData() {
		a.Data = make([]byte, n)
		for i := range a.Data {
			a.Data[i] = byte(p.random.Uint64()) | 1
		}
	}
	return a
}

// do makes a call, and adds it to the trace.
func (p *program) do(r *calls.Row, a calls.Args) (calls.Result, error) {
	begun := time.Since(p.born)
	got, err := p.handles.Do(r, a)
	what := fmt.Sprintf("%#x+%#x", a.Off, a.N)
	switch r.Effect {
	case calls.Stat, calls.SeekEnd:
		what = fmt.Sprintf("= %#x", got.Size)
	case calls.Append:
		what = fmt.Sprintf("+%#x", a.N)
	case calls.Lock, calls.Permit, calls.Own, calls.Access:
		what = fmt.Sprint(a.On || got.Allowed)
	}
	p.last = fmt.Sprintf("%.5f..%.5f mount %d: %s %s", begun.Seconds(), time.Since(p.born).Seconds(), p.mount+1, r.Name, what)
	p.progress()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trace = append(p.trace, "  "+p.last+"\n")
	return got, err
}

// growth bounds the size of a file that never shrinks: least by the calls that have returned, most by those that have
// begun.
type growth struct{ least, most atomic.Int64 }

// do makes a call, and checks that its result fits a file size within the bounds.
func (g *growth) do(p *program, r *calls.Row, a calls.Args) (calls.Result, error) {
	least := g.least.Load()
	got, err := p.do(r, a)
	if err == nil {
		err = checkSize(r, a, got, least, g.most.Load())
	}
	return got, err
}

// checkSize checks that the result of a call fits a file size from least to most.
func checkSize(r *calls.Row, a calls.Args, got calls.Result, least, most int64) error {
	n := got.Size
	switch r.Effect {
	case calls.Read, calls.Load, calls.Store:
		inside := func(size int64) int64 { return min(max(size-a.Off, 0), a.N) }
		n, least, most = got.N+int64(len(got.Data)), inside(least), inside(most)
	case calls.Stat, calls.SeekEnd:
	default:
		return nil
	}
	if n < least || n > most {
		return fmt.Errorf("%#x bytes instead of %#x to %#x", n, least, most)
	}
	return nil
}

// compare describes the first difference between got and want, which begin at the file offset off. It is nil if equal.
func compare(off int64, got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Errorf("%.8x instead of %.8x at %#x", got[i:], want[i:], off+int64(i))
		}
	}
	return fmt.Errorf("the end is at %#x instead of %#x", off+int64(len(got)), off+int64(len(want)))
}

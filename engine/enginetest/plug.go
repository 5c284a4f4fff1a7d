package enginetest

import (
	"bytes"
	"errors"
	"sync"
	"testing"

	"github.com/varvefs/varve/engine"
)

// testPlug has many callers read two files under plugs: more ops than a ring holds, a bad one, and one that comes late.
func testPlug(t *testing.T, p Place) {
	const size = 100 * engine.Align
	d := open(t, p)
	files := []engine.File{create(t, d, "a", size), create(t, d, "b", size)}
	for i, f := range files {
		must(t, engine.Do(f, engine.Write, pattern(size, 0, uint32(i)), 0))
	}
	var callers sync.WaitGroup
	for range 12 {
		callers.Go(func() {
			var fl flight
			var plug engine.Plug
			var ops []*engine.Op
			for off := int64(size); off >= 0; off -= engine.Align {
				if off == 0 {
					plug.Unplug()
				}
				op := fl.op(engine.Read, engine.Alloc(engine.Align), off)
				op.Plug = &plug
				files[len(ops)%2].Submit(op)
				ops = append(ops, op)
			}
			fl.wg.Wait()
			if !errors.Is(ops[0].Err, engine.ErrRange) {
				t.Errorf("behind the end: %v", ops[0].Err)
			}
			for i, op := range ops[1:] {
				if op.Err != nil || !bytes.Equal(op.Buf, pattern(engine.Align, op.Off, uint32(i+1)%2)) {
					t.Errorf("wrong bytes at %d: %v", op.Off, op.Err)
				}
			}
		})
	}
	callers.Wait()
}

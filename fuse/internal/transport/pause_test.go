package transport

import (
	"errors"
	"path/filepath"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/internal/security/auth"
)

func TestBlockers(t *testing.T) {
	var w Calls
	begin := func(request uint64, opcode uint32) {
		w.NewRequest(t.Context(), nil, &gofuse.InHeader{Unique: request, Opcode: opcode}, auth.User{}).Begin()
	}
	begin(2, abi.OpRead)
	begin(4, abi.OpSetLkw)
	remain := w.Blockers()
	if begin(6, abi.OpRead); !remain() {
		t.Error("a read that waits does not count")
	}
	if w.Over(2); remain() {
		t.Error("a wait for a lock or a later request counts")
	}
}

// TestPause: it waits for what was read, wakes a reader that sleeps, and leaves new requests to the kernel.
func TestPause(t *testing.T) {
	f, dir := mountFlatOn(t, 4*coresPerLoop, flatSpin)
	waiting, errs := f.waiting(t), make(chan error)
	look := func(name string) { errs <- fusetest.Stat(filepath.Join(dir, name)) }
	for round := range 3 {
		release := f.Block("lookup before")
		go look("before")
		f.AwaitHeld(t)
		pause := f.conn.NextPause()
		pause.Begin()
		fusetest.Eventually(t, "the reader rests", func() bool { return pause.Quiet() || pause.readerRests.Load() })
		if pause.Quiet() {
			t.Error("quiet with a request in work")
		}
		release()
		fusetest.Eventually(t, "it is quiet", pause.Quiet)
		before := f.Count("lookup during")
		go look("during")
		fusetest.Eventually(t, "a request waits", func() bool { return waiting() > 0 })
		if f.Count("lookup during") != before || !pause.Quiet() {
			t.Error("a request was read")
		}
		pause.End()
		if err := errors.Join(<-errs, <-errs); err != nil {
			t.Errorf("round %d: %v", round, err)
		}
	}
}

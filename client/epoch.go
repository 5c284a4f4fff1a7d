package client

import (
	"errors"
	"sync/atomic"
)

// ErrEpoch refuses a write with a WriteFlags.Epoch that is over. Nothing was written.
var ErrEpoch = errors.New("another client may have changed the file")

// Epoch changes when another client gets the chance to change the file. It is 1 if none has had one since this client
// has the file open.
func (f *File) Epoch() uint32 { return 1 + f.n.epoch.count.Load() }

// epoch counts how often a node has lost its attributes. Changed under node.mu.
type epoch struct {
	count atomic.Uint32
	early bool // the coming loss is counted
}

// opening starts the count at the first open. alone: no other client is writing the file.
func (e *epoch) opening(first, alone bool) {
	if e.early = false; !alone {
		e.count.Add(1)
	} else if first {
		e.count.Store(0)
	}
}

// revoking counts a loss at its beginning, so that a writer learns of it before it waits for its next turn.
func (e *epoch) revoking() {
	e.count.Add(1)
	e.early = true
}

// wrote notes a write, behind which a loss has to count again.
func (e *epoch) wrote() { e.early = false }

func (e *epoch) lost() {
	if !e.early {
		e.count.Add(1)
	}
	e.early = false
}

// outlived reports whether a write is for an epoch that is over.
func (f *File) outlived(flags WriteFlags) bool { return flags.Epoch != 0 && flags.Epoch != f.Epoch() }

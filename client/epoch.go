package client

import "errors"

// ErrEpoch refuses a write with a WriteFlags.Epoch that is over. Nothing was written.
var ErrEpoch = errors.New("another client may have changed the file")

// Epoch changes when another client gets the chance to change the file. It is 1 if none has had one since this client
// has the file open.
func (f *File) Epoch() uint32 { return 1 + f.n.epoch.Load() }

// opening starts the count of epochs at the first open. mu is held.
func (n *node) opening() {
	switch {
	case !n.known || n.caps.Shared():
		n.epoch.Add(1)
	case n.opens == 0:
		n.epoch.Store(0)
	}
}

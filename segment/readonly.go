package segment

import (
	"errors"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/status"
)

// readOnlyBackend is the Backend of a disk that OpenReadOnly has opened.
const readOnlyBackend = "read-only"

// readOnlyDisk is an overlay as a disk.
type readOnlyDisk struct {
	*overlay
	release func() error // of what lies below
}

// ReadOnlyView is OpenReadOnly for a disk that is open, and stays so when the result is closed. Nothing may change the disk
// meanwhile.
func ReadOnlyView(d engine.Disk) engine.Disk {
	return &readOnlyDisk{newOverlay(d), func() error { return nil }}
}

// OpenReadOnly opens a directory or device without the right to write. What is written to the result stays in memory.
//
// A store on it recovers as always, and serves reads. It is neither cleaned nor scrubbed, and takes no checkpoint.
// Writes, imports, clones and new versions fail with status.ReadOnly. A chunk that is deleted is gone, and a change of
// the identity or the epoch holds, only until the store is closed.
func OpenReadOnly(path string) (engine.Disk, error) {
	unlock, err := lockShared(path)
	if err != nil {
		return nil, err
	}
	src, err := openOrigin(path)
	if err != nil {
		return nil, errors.Join(err, unlock())
	}
	return &readOnlyDisk{newOverlay(src), func() error { return errors.Join(src.close(), unlock()) }}, nil
}

func (d *readOnlyDisk) Backend() string { return readOnlyBackend }

func (d *readOnlyDisk) Close() error { return errors.Join(d.overlay.Close(), d.release()) }

// errReadOnly refuses a change of a store that is only read.
var errReadOnly = status.Errorf(status.ReadOnly, "a disk that drains")

// hidden estimates the live bytes of the chunks that were deleted in a store that is only read.
type hidden int64

// from is what is left of the live bytes of an index.
func (h hidden) from(x *index) uint64 {
	if h > 0 && x.count == 0 {
		return 0
	}
	return uint64(max(0, x.live-int64(h)))
}

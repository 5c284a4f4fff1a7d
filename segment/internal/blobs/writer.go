package blobs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/varvefs/varve/engine"
)

const (
	fileMost  = 64 << 20 // bytes of a file, unless one blob needs more
	writeSize = 1 << 20  // bytes that are written together
)

// Do carries out one operation of a file and waits for it.
type Do func(f engine.File, kind engine.Kind, buf []byte, off int64) error

// Writer appends blobs. It never writes a block twice, and never to a file that it has not made itself: what a crash or
// a failed write has left cannot be taken for a later blob.
type Writer struct {
	files *Files
	do    Do
	least int64 // bytes of a file

	file    engine.File // nil: the next blob begins one
	number  uint32
	off     int64  // where pending belongs
	pending []byte // not written yet
	dirty   bool   // something was written since the last sync
}

// NewWriter returns the writer of a set. Its files have least bytes at first, and grow with the set.
func NewWriter(files *Files, least int64, do Do) *Writer {
	return &Writer{files: files, do: do, least: least}
}

// Append adds a blob. It can be read after Flush, and is durable after Sync. After an error all blobs since the last
// Sync are in doubt.
func (w *Writer) Append(key uint64, b []byte) (Place, error) {
	size := int64(sumSize + len(b))
	if size > math.MaxUint32-engine.Align {
		return Place{}, fmt.Errorf("blob of %d bytes", size)
	}
	at := w.off + int64(len(w.pending))
	if size >= largeBlob {
		at = roundUp(at)
	} else if (at+size-1)/windowSize != at/windowSize {
		at = (at + size - 1) / windowSize * windowSize
	}
	if w.file == nil || at+size > w.file.Size() {
		if err := w.nextFile(size); err != nil {
			return Place{}, err
		}
		at = 0
	}
	p := Place{w.number, uint32(at), uint32(size)}
	w.padTo(at)
	w.pending = append(binary.LittleEndian.AppendUint32(w.pending, w.files.sum(p, key, b)), b...)
	if size >= largeBlob {
		w.padTo(roundUp(at + size)) // so that no block is read for two
	}
	if len(w.pending) >= writeSize {
		return p, w.Flush()
	}
	return p, nil
}

func (w *Writer) padTo(at int64) {
	w.pending = append(w.pending, make([]byte, at-w.off-int64(len(w.pending)))...)
}

// nextFile ends the file that is written and begins one with room for need bytes.
func (w *Writer) nextFile(need int64) error {
	if err := errors.Join(w.Sync(), w.Close()); err != nil {
		return err
	}
	f := w.files
	size := roundUp(max(need, w.least, min(f.Size()/4, fileMost)))
	f.mu.Lock()
	f.last++
	w.number = f.last
	f.mu.Unlock()
	file, err := f.disk.Create(Name(w.number), size)
	if err != nil {
		return err
	}
	w.file = file
	f.mu.Lock()
	defer f.mu.Unlock()
	f.table[w.number], f.open, f.written = &usage{size: size}, w.number, 0
	return nil
}

// Flush writes what was appended.
func (w *Writer) Flush() error {
	for rest := w.pending; len(rest) > 0; {
		buf := engine.Alloc(int(roundUp(int64(min(len(rest), 2*writeSize)))))
		n := copy(buf, rest)
		clear(buf[n:])
		err := w.do(w.file, engine.Write, buf, w.off)
		w.off, rest, w.dirty = w.off+int64(len(buf)), rest[n:], true
		engine.Free(buf)
		if err != nil {
			return errors.Join(err, w.Close())
		}
	}
	w.pending = w.pending[:0]
	w.files.mu.Lock()
	defer w.files.mu.Unlock()
	w.files.written = uint32(w.off)
	return nil
}

// Sync makes what was appended durable.
func (w *Writer) Sync() error {
	if err := w.Flush(); err != nil || !w.dirty {
		return err
	}
	w.pending, w.dirty = nil, false
	if err := w.do(w.file, engine.Sync, nil, 0); err != nil {
		return errors.Join(err, w.Close())
	}
	return nil
}

// Close closes the file that is written, and drops what was not flushed. The next blob begins another file.
func (w *Writer) Close() error {
	file := w.file
	w.file, w.off, w.pending, w.dirty = nil, 0, nil, false
	if file == nil {
		return nil
	}
	w.files.mu.Lock()
	w.files.open = 0
	w.files.mu.Unlock()
	return file.Close()
}

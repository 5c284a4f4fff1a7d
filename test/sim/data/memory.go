package data

import "github.com/varvefs/varve/buffer"

// Bytes that live briefly come from package buffer: else a run spends a third of its time on fresh memory.

// appendPooled is append for a buffer of package buffer.
func appendPooled(to, b []byte) []byte {
	if n := len(to) + len(b); n > cap(to) {
		old := to
		to = append(buffer.Get(max(n, 2*cap(old)))[:0], old...)
		buffer.Put(old)
	}
	return append(to, b...)
}

// borrow returns n bytes that nobody may use before they are written.
func borrow(n int) []byte { return spoilt(buffer.Get(n)) }

// release ends the use of what was borrowed.
func release(p []byte) { buffer.Put(spoilt(p)) }
